/** One script runs on the model and on a real mount. Its calls must have the same results, and send the same requests. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, rmdirSync } from 'node:fs'
import type { Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import {
  Errno,
  errnoName,
  LockCommand,
  LockType,
  offlineNetwork,
  OpenFlag,
  silentLog,
  systemClock,
  systemRandom,
} from '@ashlar/core'
import {
  EXPIRE_ONLY,
  Fopen,
  FuseBridge,
  IN_HEADER,
  INVAL_ENTRY_OUT,
  INVAL_INODE_OUT,
  mountFuse,
  Notify,
  OPERATIONS,
  OUT_HEADER_BYTES,
  ROOT_NODEID,
} from '@ashlar/fuse'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import {
  programObstacle,
  removeScratchBricks,
  ScratchBrick,
  skipReason,
  TestVolume,
  until,
} from '../index.ts'
import { Kernel } from './kernel.ts'
import { encode, nameOf } from './messages.ts'
import { errnoOf } from './process.ts'
import { Task } from './task.ts'

afterAll(removeScratchBricks)

const obstacle =
  existsSync('/dev/fuse') && process.geteuid() === 0
    ? programObstacle('python3')
    : 'needs root and /dev/fuse'
skipReason("the comparison of the kernel's model", obstacle)

const { APPEND, CREAT, DSYNC, EXCL, RDWR, TRUNC } = OpenFlag
let writtenAt = 1_700_000_000
/** Equal mtimes and slow requests change what the kernel caches, so neither may depend on the machine's speed. */
const clock = { ...systemClock, monotonic: () => 1, wall: () => ({ sec: ++writtenAt, nsec: 0 }) }
const env = { clock, random: systemRandom(), log: silentLog, network: offlineNetwork }
const [A, B, C, CHILD] = [0, 1, 2, 3]
/** The bridge numbers the nodes in the order of their creation. */
const NODEIDS = { '/d': 2, '/d/f': 3 }

async function script({ call, start, hold, other, failing, invalidate, expire, raise, signal }) {
  const overwrite = async (path, text, offset) =>
    other.top.writev(other.ctx, {
      fd: await other.open(path),
      data: Buffer.from(text),
      offset,
      flags: 0,
    })
  await call(A, 'fork', B)
  await call(A, 'fork', C)

  // Entries and attributes.
  await call(A, 'mkdir', '/d')
  await call(A, 'mkdir', '/d')
  await call(A, 'stat', '/d/missing')
  await call(A, 'open', 'f', '/d/f', RDWR | CREAT | EXCL)
  await call(A, 'stat', '/d/f')
  await call(A, 'chmod', '/d/f', 0o600)
  await call(A, 'link', '/d/f', '/g')
  await call(A, 'rename', '/g', '/d/f')
  await call(A, 'rename', '/g', '/d/g')
  await call(A, 'unlink', '/d/g')
  await call(A, 'stat', 'f')
  await call(A, 'rmdir', '/d')
  await call(A, 'setxattr', '/d/f', 'user.a', 'value')
  await call(A, 'getxattr', 'f', 'user.a')
  await call(A, 'symlink', '/target', '/s')
  await call(A, 'readlink', '/s')
  await call(A, 'readlink', '/s')
  await call(A, 'readdir', '/d')
  await call(A, 'readdir', '/d')

  // Pages.
  await call(A, 'write', 'f', 'a'.repeat(6000), 100)
  await call(A, 'read', 'f')
  await call(A, 'read', 'f')
  await call(A, 'write', 'f', 'b'.repeat(5000), 200)
  await call(A, 'read', 'f')
  await call(A, 'truncate', 'f', 300)
  failing.set('readv', Errno.EIO)
  await call(A, 'read', 'f')
  failing.clear()
  await call(A, 'read', 'f')
  await call(B, 'open', 'log', '/log', RDWR | CREAT | EXCL | APPEND | DSYNC)
  await call(B, 'write', 'log', 'first', 0)
  await call(B, 'write', 'log', 'second', 0)
  await call(B, 'read', 'log')

  // Another client's changes, before and after their notifications.
  await overwrite('/d/f', 'ccc', 0)
  await call(A, 'read', 'f')
  await invalidate('/d/f', 'attributes')
  await call(A, 'read', 'f')
  await other.write('/d/new', 'new')
  await call(A, 'readdir', '/d')
  await invalidate('/d', 'pages')
  await call(A, 'readdir', '/d')
  await other.unlink('/d/new')
  await other.write('/d/new', 'newer')
  await call(C, 'open', 'new', '/d/new', RDWR | TRUNC)
  await call(C, 'read', 'new')
  await other.rename('/s', '/t')
  await call(A, 'readlink', '/s')
  await expire('s')
  await call(A, 'readlink', '/s')

  // Each close flushes, and the last one releases.
  await call(A, 'dup', 'copy', 'f')
  await call(A, 'close', 'copy')
  await call(A, 'fork', CHILD)
  await call(CHILD, 'close', 'f')
  await call(A, 'fsync', 'f')

  // A lookup holds up a change of its directory, but no other lookup.
  let waiting = await hold('lookup', A, 'stat', '/d/slow')
  await call(C, 'stat', '/d/missing')
  let behind = await start(B, 'mkdir', '/d/e')
  await call(C, 'fsync', 'new')
  await waiting.resume(behind)

  // A sync holds up a write of its file.
  waiting = await hold('fsync', C, 'fsync', 'new')
  await call(B, 'open', 'new', '/d/new', RDWR)
  behind = await start(B, 'write', 'new', 'd', 0)
  await call(A, 'fsync', 'f')
  await waiting.resume(behind)

  // A read takes the only background slot from another file.
  await invalidate('/d/f', 'pages')
  waiting = await hold('readv', A, 'read', 'f')
  behind = await start(B, 'read', 'new')
  await call(C, 'fsync', 'new')
  await waiting.resume(behind)

  // The kernel discards the size in a reply that an invalidation has overtaken.
  await overwrite('/d/f', 'longer', 300)
  await invalidate('/d/f', 'pages')
  waiting = await hold('fstat', A, 'read', 'f')
  await invalidate('/d/f', 'pages')
  await waiting.resume()
  await call(A, 'read', 'f')

  // A raised size outlasts such a reply, and changes no cached byte.
  await invalidate('/d/f', 'attributes')
  waiting = await hold('fstat', A, 'read', 'f')
  for (const size of [301, 320]) expect(await raise('/d/f', size)).toBe(0)
  await waiting.resume()

  // A signal becomes an INTERRUPT.
  waiting = await hold('lk', A, 'lock', 'f')
  signal(A)
  await waiting.end()
  await call(A, 'close', 'f')
}

/** Process n takes its calls on descriptor 3 + n, and reports the start and the result of each. */
const PROGRAM = `
import errno, fcntl, json, os, signal, sys
root, fds = sys.argv[1], {}
at = lambda place: root + place if place[0] == '/' else fds[place]
def interrupt(*_): raise OSError(errno.EINTR, '')
def fork(n):
    if os.fork() == 0: serve(n)
def status(place):
    s = os.stat(at(place))
    return [s.st_mode, s.st_nlink, s.st_size]
calls = dict(
    fork=fork, stat=status,
    open=lambda name, path, flags: fds.update({name: os.open(at(path), flags, 0o666)}),
    dup=lambda name, fd: fds.update({name: os.dup(at(fd))}),
    read=lambda fd: os.pread(at(fd), 65536, 0).decode(),
    write=lambda fd, text, offset: os.pwrite(at(fd), text.encode(), offset),
    readdir=lambda path: os.listdir(at(path)),
    link=lambda old, new: os.link(at(old), at(new)),
    rename=lambda old, new: os.rename(at(old), at(new)),
    symlink=lambda target, path: os.symlink(target, at(path)),
    setxattr=lambda place, name, text: os.setxattr(at(place), name, text.encode()),
    getxattr=lambda place, name: os.getxattr(at(place), name).decode(),
    lock=lambda fd: fcntl.lockf(at(fd), fcntl.LOCK_EX, 1))
def serve(n):
    for line in open(3 + n):
        name, *args = json.loads(line)
        os.write(3 + n, b'%d\\n' % os.getpid())
        try: result = calls[name](*args) if name in calls else getattr(os, name)(at(args[0]), *args[1:])
        except OSError as error: result = errno.errorcode[error.errno]
        os.write(3 + n, json.dumps(result).encode() + b'\\n')
    os._exit(0)
os.umask(0o022)
signal.signal(signal.SIGUSR1, interrupt)
serve(0)
`

async function realKernel() {
  const mountpoint = mkdtempSync(join(tmpdir(), 'ashlar-kernel-'))
  const program = spawn('python3', ['-c', PROGRAM, mountpoint], {
    stdio: ['ignore', 'inherit', 'inherit', 'pipe', 'pipe', 'pipe', 'pipe'],
  })
  const sockets = program.stdio.slice(3) as Socket[]
  const lines = sockets.map(input => createInterface({ input })[Symbol.asyncIterator]())
  const next = async n => JSON.parse((await lines[n].next()).value)
  const device = await mountFuse({
    source: 'here:/memory',
    mountpoint,
    log: silentLog,
  })
  onTestFinished(async () => {
    await device.unmount({ lazy: true })
    device.abort()
    for (const socket of sockets) socket.end()
    await once(program, 'close')
    rmdirSync(mountpoint)
  })
  const pids = []
  return {
    device,
    pids,
    signal: n => process.kill(pids[n], 'SIGUSR1'),
    async begin(n, words) {
      sockets[n].write(`${JSON.stringify(words)}\n`)
      pids[n] = await next(n)
      return { result: next(n) }
    },
  }
}

function modelKernel() {
  const kernel = new Kernel({ clock: systemClock, latency: () => 0, pageBytes: 4096 })
  const device = kernel.openDevice(systemClock)
  const processes = [{ task: new Task(kernel), fds: {} }]
  void kernel.mount()
  onTestFinished(() => device.abort())
  const run = async ({ task, fds }, [name, ...args]) => {
    const at = place => fds[place] ?? place
    const calls = {
      fork: n => void (processes[n] = { task: task.fork(), fds: { ...fds } }),
      stat: place => task.stat(at(place)).then(({ mode, nlink, size }) => [mode, nlink, size]),
      open: async (fd, path, flags) => void (fds[fd] = await task.open(path, flags)),
      dup: (copy, fd) => void (fds[copy] = task.dup(at(fd))),
      read: fd => task.read(at(fd), 65_536, 0).then(String),
      write: (fd, text, offset) => task.write(at(fd), Buffer.from(text), offset),
      lock: fd =>
        task.fcntl(at(fd), LockCommand.SETLKW, { type: LockType.WRLCK, start: 0n, len: 1n }),
    }
    return name in calls ? calls[name](...args) : task[name](at(args[0]), ...args.slice(1))
  }
  const pids = []
  return {
    device,
    pids,
    signal: n => processes[n].task.process.signal('handled'),
    async begin(n, words) {
      pids[n] = processes[n].task.process.pid
      return { result: run(processes[n], words).catch(error => errnoName(errnoOf(error))) }
    },
  }
}

/** Records the requests, and lets the kernel cache every listing. */
function watch(device) {
  const requests = []
  const [listen, reply] = [device.listen.bind(device), device.reply.bind(device)]
  device.listen = handler =>
    listen((message, length) => {
      const header = IN_HEADER.decode(message, 0)
      // Which of these the kernel reads depends on its security modules.
      if (!message.subarray(0, length).includes('security.'))
        requests.push({ ...header, name: OPERATIONS[header.opcode].name })
      handler(message, length)
    })
  device.reply = (unique, length) => {
    if (requests.some(each => each.unique === unique && each.name === 'OPENDIR'))
      device.scratch.writeUInt32LE(Fopen.CACHE_DIR | Fopen.KEEP_CACHE, OUT_HEADER_BYTES + 8)
    return reply(unique, length)
  }
  return requests
}

/** Kernels differ in the GETATTRs of their permission checks, and a release can follow its call. */
function significant(call, requests) {
  const isOfFile = ({ nodeid }) => nodeid !== ROOT_NODEID && nodeid !== NODEIDS['/d']
  const showsAttributes = at =>
    call === 'read' || (call === 'stat' && at === requests.length - 1 && isOfFile(requests[at]))
  return requests
    .map(({ name }) => name)
    .filter((name, at) => (name === 'GETATTR' ? showsAttributes(at) : !name.startsWith('RELEASE')))
}

/** Returns a line for each call of the script, with its result and its requests. */
async function transcriptOf({ device, pids, begin, signal }, timeout) {
  const [store, failing, lines] = [new ScratchBrick(env), new Map(), []]
  const graph = store.graph({ failing })
  const requests = watch(device)
  const options = {
    attributeTimeout: timeout,
    entryTimeout: timeout,
    backgroundQueueLength: 1,
    linger: false,
  }
  // The bridge's own invalidations would race with the next call.
  const notify = device.notify.bind(device)
  const raiseSize = device.raiseSize.bind(device)
  device.notify = device.raiseSize = async () => 0
  device.notifyNow = () => 0
  device.notifyEach = async () => []
  const bridge = new FuseBridge({ device, graph, env, options })
  await bridge.ready
  const start = async (n, ...words) => {
    const first = requests.length
    const { result } = await begin(n, words)
    const running = {
      hasEnded: false,
      async end() {
        const value = JSON.stringify((await result) ?? null)
        const sent = requests.slice(first).filter(({ pid }) => pid === pids[n])
        const line =
          `${words.join(' ')} = ${value}: ${significant(words[0], sent).join(' ')}`.replaceAll(
            '\\u0000',
            '_',
          )
        lines.push(line.replace(/(.)\1{9,}/g, (run, letter) => `${letter}*${run.length} `))
      },
    }
    void result.then(() => (running.hasEnded = true))
    return running
  }
  const hold = async (fop, n, ...words) => {
    const send = graph.top[fop]
    let proceed
    graph.top[fop] = async (ctx, args) => {
      if (fop !== 'lookup' || args.loc.name === 'slow') {
        graph.top[fop] = send
        await new Promise(resolve => (proceed = resolve))
      }
      return send(ctx, args)
    }
    const running = await start(n, ...words)
    await until(`the ${fop}`, 10_000, () => proceed !== undefined)
    const resume = async behind => {
      if (behind)
        lines.push(behind.hasEnded ? 'the second call has ended' : 'the second call waits')
      proceed()
      await running.end()
      await behind?.end()
    }
    return { end: () => running.end(), resume }
  }
  await script({
    ...{ start, hold, failing, signal },
    call: async (n, ...words) => (await start(n, ...words)).end(),
    other: new TestVolume({ graph: store.graph(), env }),
    invalidate: (path, what) =>
      notify(
        Notify.INVAL_INODE,
        encode(INVAL_INODE_OUT, { nodeid: NODEIDS[path], offset: what === 'pages' ? 0 : -1 }),
      ),
    raise: (path, size) => raiseSize(NODEIDS[path], size),
    expire: name =>
      notify(
        Notify.INVAL_ENTRY,
        Buffer.concat([
          encode(INVAL_ENTRY_OUT, {
            parent: ROOT_NODEID,
            namelen: name.length,
            flags: EXPIRE_ONLY,
          }),
          nameOf(name),
        ]),
      ),
  })
  await until('the release of the one closed file', 10_000, () => bridge.status().files === 3)
  return lines
}

test.skipIf(obstacle !== undefined).each([3600, 0])(
  'the model acts as the kernel does, with timeouts of %i s',
  async timeout => {
    const real = await transcriptOf(await realKernel(), timeout)
    expect(await transcriptOf(modelKernel(), timeout)).toEqual(real)
    expect(real.filter(line => line === 'the second call waits')).toHaveLength(3)
    expect(real.filter(line => line.includes('longer_*14'))).toHaveLength(1)
    expect(real).toContain('lock f = "EINTR": SETLKW')
  },
)
