// Two clients of one brick on a simulated clock and network. The reader is a bridge below a model of the
// kernel's dentry, attribute and page caches; the writer calls its graph directly.
import {
  AssertionError,
  Dict,
  type Env,
  Errno,
  failure,
  Graph,
  Iatt,
  LATE_WRITE_MS,
  OpenFlag,
  parseVolfile,
  QUIET_MS,
  ROOT_CTX,
  SetAttr,
  silentLog,
  SYNC_WHOLE_BRICK,
  UpcallFlag,
} from '@ashlar/core'
import { Machine } from '@ashlar/sys/model'
import { SeededRandom, good, SimulatedNetwork, TestVolume, Timeline } from '@ashlar/testkit'
import { xlators } from '@ashlar/host'
import { afterAll, describe, expect, test, vi } from 'vitest'
import { FuseDevice, type RequestHandler } from '../device.ts'
import { EXPIRE_ONLY, Fopen, Init, Init2, Notify, Opcode } from '../protocol/constants.ts'
import type { Struct } from '../protocol/struct.ts'
import * as T from '../protocol/table.ts'
import { FuseBridge } from './bridge.ts'
import { MountPoints, mountPointNames } from './mount-points.ts'
import type { BridgeOptions } from './options.ts'

afterAll(() => Machine.reset())

/** Flag 44 of include/uapi/linux/fuse.h, as a bit of `flags2`. */
const FUSE_HAS_SYNCFS = 2 ** (44 - 32)
const KERNELS = {
  '6.1': { minor: 37, flags2: 0 },
  '6.8': { minor: 39, flags2: Init2.HAS_EXPIRE_ONLY },
  '6.18': { minor: 45, flags2: Init2.HAS_EXPIRE_ONLY },
  'with FUSE 7.47': { minor: 47, flags2: Init2.HAS_EXPIRE_ONLY | FUSE_HAS_SYNCFS },
}
type Version = keyof typeof KERNELS
const VERSIONS = Object.keys(KERNELS) as Version[]

/** Longer than the short timeouts of the kernel, md-cache and quick-read together. */
const SHORT_MS = 2500
/** Long enough for a notification, and far below any timeout. */
const DELIVERY_MS = 50
const ACL_KEY = 'system.posix_acl_access'
/** `u::rwx,u:7:---,g::r-x,m::r-x,o::r-x` */
const ACL = Buffer.from(
  '0200000001000700ffffffff020000000700000004000500ffffffff10000500ffffffff20000500ffffffff',
  'hex',
)

interface KernelInode {
  readonly id: number
  lookups: number
  validUntil: number
  /** Size and mtime, by which the kernel validates the pages. */
  version: string
  mode: number
  pages: string | undefined
  readonly dentries: Map<string, Dentry>
}

interface Dentry {
  /** Undefined for a missing name. */
  readonly inode: KernelInode | undefined
  validUntil: number
  /** A working directory or a mount point. */
  pinned: boolean
}

/** The caches of Linux's fs/fuse, as far as these tests use them. Failures are thrown as errnos. */
class KernelModel extends FuseDevice {
  /** The opcodes sent so far. */
  readonly requests: number[] = []
  /** Pinned names that an invalidation has unhashed. */
  readonly detached: string[] = []
  readonly inodes = new Map<number, KernelInode>()
  readonly #timeline: Timeline
  readonly #replies = new Map<number, (reply: Buffer | Error) => void>()
  #handler: RequestHandler = () => {}
  #unique = 0
  #flags2 = 0

  constructor(timeline: Timeline) {
    super(-1, '/model', silentLog)
    this.#timeline = timeline
  }

  async init(version: Version): Promise<void> {
    const { minor, flags2 } = KERNELS[version]
    const flags = Init.INIT_EXT | Init.AUTO_INVAL_DATA | Init.POSIX_ACL
    const offer = encode(T.INIT_IN, { major: 7, minor, flags })
    const reply = await this.#call(Opcode.INIT, 0, offer, encode(T.INIT_EXT_IN, { flags2 }))
    this.#flags2 = T.INIT_OUT.decode(reply, 0).flags2
  }

  /** Linux reports success without a request, unless the server has asked for it. */
  async syncfs(): Promise<void> {
    if ((this.#flags2 & FUSE_HAS_SYNCFS) !== 0)
      await this.#call(Opcode.SYNCFS, 1, encode(T.SYNCFS_IN, {}))
  }

  async stat(path: string): Promise<KernelInode> {
    return this.#refresh((await this.#walk(path)).inode as KernelInode)
  }

  async pin(path: string): Promise<void> {
    ;(await this.#walk(path)).pinned = true
  }

  async open(path: string, flags = 0): Promise<{ inode: KernelInode; fh: number }> {
    const inode = await this.stat(path)
    const reply = await this.#call(Opcode.OPEN, inode.id, encode(T.OPEN_IN, { flags }))
    const { fh, openFlags } = T.OPEN_OUT.decode(reply, 0)
    if ((openFlags & Fopen.KEEP_CACHE) === 0) inode.pages = undefined
    return { inode, fh }
  }

  async pread({ inode, fh }: { inode: KernelInode; fh: number }): Promise<string> {
    await this.#refresh(inode)
    const request = encode(T.READ_IN, { fh, size: 4096 })
    inode.pages ??= (await this.#call(Opcode.READ, inode.id, request)).toString()
    return inode.pages
  }

  async read(path: string): Promise<string> {
    const file = await this.open(path)
    const content = await this.pread(file)
    await this.#call(Opcode.RELEASE, file.inode.id, encode(T.RELEASE_IN, { fh: file.fh }))
    return content
  }

  async lock(path: string): Promise<void> {
    const { inode, fh } = await this.open(path)
    await this.#call(Opcode.SETLK, inode.id, encode(T.LK_IN, { fh, owner: 'an owner' }))
  }

  async #walk(path: string): Promise<Dentry> {
    let dentry: Dentry = { inode: this.#inode(1), validUntil: 0, pinned: false }
    for (const name of path.split('/').slice(1)) {
      const directory = dentry.inode as KernelInode
      const cached = directory.dentries.get(name)
      const valid = cached !== undefined && cached.validUntil > this.#timeline.now
      dentry = valid ? cached : await this.#lookup(directory, name)
      if (dentry.inode === undefined) throw new Error(`errno ${Errno.ENOENT}`)
    }
    return dentry
  }

  async #lookup(directory: KernelInode, name: string): Promise<Dentry> {
    const reply = await this.#call(Opcode.LOOKUP, directory.id, Buffer.from(`${name}\0`))
    const id = reply.readUInt32LE(0)
    const inode = id === 0 ? undefined : this.#inode(id)
    if (inode !== undefined) {
      inode.lookups += 1
      this.#setAttributes(inode, reply.subarray(40), this.#until(reply, 24, 36))
    }
    const cached = directory.dentries.get(name)
    const pinned = cached?.inode === inode && cached?.pinned === true
    const dentry = { inode, validUntil: this.#until(reply, 16, 32), pinned }
    directory.dentries.set(name, dentry)
    return dentry
  }

  async #refresh(inode: KernelInode): Promise<KernelInode> {
    if (inode.validUntil > this.#timeline.now) return inode
    const reply = await this.#call(Opcode.GETATTR, inode.id, encode(T.GETATTR_IN, {}))
    this.#setAttributes(inode, reply.subarray(16), this.#until(reply, 0, 8))
    return inode
  }

  /** `attr` is a `struct fuse_attr`. */
  #setAttributes(inode: KernelInode, attr: Buffer, validUntil: number): void {
    const version = [8, 32, 52].map(at => attr.readUInt32LE(at)).join()
    if (version !== inode.version) inode.pages = undefined
    Object.assign(inode, { version, validUntil, mode: attr.readUInt32LE(60) & 0o7777 })
  }

  #until(reply: Buffer, secAt: number, nsecAt: number): number {
    return this.#timeline.now + reply.readUInt32LE(secAt) * 1000 + reply.readUInt32LE(nsecAt) / 1e6
  }

  #inode(id: number): KernelInode {
    const empty = { lookups: 0, validUntil: 0, version: '', mode: 0, pages: undefined }
    const inode = this.inodes.get(id) ?? { id, dentries: new Map(), ...empty }
    this.inodes.set(id, inode)
    return inode
  }

  #unhash(directory: KernelInode, name: string): void {
    const { inode, pinned } = directory.dentries.get(name) as Dentry
    directory.dentries.delete(name)
    if (pinned) this.detached.push(name)
    if (inode === undefined) return
    for (const child of [...inode.dentries.keys()]) this.#unhash(inode, child)
    this.inodes.delete(inode.id)
    const forget = encode(T.FORGET_IN, { nlookup: inode.lookups })
    this.#timeline.after(0, () => void this.#call(Opcode.FORGET, inode.id, forget))
  }

  #prune(id: number): void {
    for (const directory of this.inodes.values())
      for (const [name, { inode, pinned }] of directory.dentries)
        if (inode?.id === id && !pinned && inode.dentries.size === 0) this.#unhash(directory, name)
  }

  #call(opcode: number, nodeid: number, ...parts: Buffer[]): Promise<Buffer> {
    const body = Buffer.concat(parts)
    const unique = ++this.#unique
    const len = T.IN_HEADER.size + body.length
    this.requests.push(opcode)
    return new Promise((resolve, reject) => {
      this.#replies.set(unique, reply => (reply instanceof Error ? reject(reply) : resolve(reply)))
      const header = encode(T.IN_HEADER, { len, opcode, unique, nodeid })
      this.#handler(Buffer.concat([header, body]), len)
    })
  }

  override listen(handler: RequestHandler): void {
    this.#handler = handler
  }

  override reply(unique: number, length: number): boolean {
    this.#replies.get(unique)?.(Buffer.from(this.scratch.subarray(16, 16 + length)))
    return true
  }

  override replyError(unique: number, errno: number): void {
    this.#replies.get(unique)?.(new Error(`errno ${errno}`))
  }

  override notify(code: number, body: Buffer): Promise<number> {
    return Promise.resolve(this.notifyNow(code, body))
  }

  override notifyEach(code: number, bodies: readonly Buffer[]): Promise<number[]> {
    return Promise.resolve(bodies.map(body => this.notifyNow(code, body)))
  }

  override notifyNow(code: number, body: Buffer): number {
    if (code === Notify.PRUNE) {
      for (let at = T.PRUNE_OUT.size; at < body.length; at += 8) this.#prune(body.readUInt32LE(at))
      return 0
    }
    const inode = this.inodes.get(body.readUInt32LE(0))
    if (inode === undefined) return -Errno.ENOENT
    if (code === Notify.INVAL_INODE) {
      inode.validUntil = 0
      if (T.INVAL_INODE_OUT.decode(body, 0).offset >= 0) inode.pages = undefined
      return 0
    }
    const name = body.toString('utf8', T.INVAL_ENTRY_OUT.size, body.length - 1)
    const dentry = inode.dentries.get(name)
    if (dentry === undefined) return -Errno.ENOENT
    if (T.INVAL_ENTRY_OUT.decode(body, 0).flags === EXPIRE_ONLY) dentry.validUntil = 0
    else this.#unhash(inode, name)
    return 0
  }
}

function encode<V>(layout: Struct<V>, fields: Partial<V>): Buffer {
  const buffer = Buffer.alloc(layout.size)
  layout.encode(buffer, 0, { ...layout.decode(buffer, 0), ...fields })
  return buffer
}

/** A volfile of translators on top of each other, each given as its type and options. */
function stack(...layers: string[][]): string {
  const volumes = layers.map(([type, ...options], index) => [
    `volume x${index}`,
    `type ${type}`,
    ...options.map(option => `option ${option}`),
    ...(index === 0 ? [] : [`subvolumes x${index - 1}`]),
    'end-volume',
  ])
  return volumes.flat().join('\n')
}

const brickVolfile = (...options: string[]): string =>
  stack(
    ['storage/posix', 'directory /brick'],
    ['features/access-control'],
    ['features/locks'],
    ['features/upcall'],
    ['protocol/server', 'listen-port 1000', 'auth.addr.x3.allow *', ...options],
  )
const CLIENT = ['protocol/client', 'remote-host brick', 'remote-port 1000', 'remote-subvolume x3']
const CACHES = ['open-behind', 'quick-read', 'md-cache'].map(name => [`performance/${name}`])

/** Starts the brick and both clients, with the file /d/f. The reader has long timeouts when it returns. */
async function start(options: BridgeOptions = {}, version: Version = '6.18') {
  const timeline = new Timeline()
  const network = new SimulatedNetwork({
    timeline,
    rng: new SeededRandom(1, 'network'),
    alive: () => true,
  })
  const halt = vi.fn()
  const envOf = (host: string): Env => ({
    clock: timeline.clock(() => true),
    random: new SeededRandom(1, host),
    network: network.of(host),
    log: silentLog,
    halt,
  })
  const pass = (ms: number) => timeline.run(timeline.now + ms)
  /** Advances the time until `work` has settled. */
  async function run<R>(work: Promise<R>): Promise<R> {
    let settled = false
    void Promise.allSettled([work]).then(() => (settled = true))
    expect(await timeline.run(timeline.now + 60_000, () => settled)).toBe(true)
    return work
  }
  const dice = new SeededRandom(1, 'disk')
  new Machine({ name: 'brick', type: 'xfs', clock: timeline.clock(() => true), dice }).enter()
  const definitions = [...xlators.values()]
  const brick = await TestVolume.start({
    brick: true,
    env: envOf('brick'),
    definitions,
    volfile: brickVolfile(),
  })
  const writer = await TestVolume.start({
    env: envOf('writer'),
    definitions,
    volfile: stack(CLIENT),
  })
  const env = envOf('reader')
  const graph = new Graph({
    volfile: parseVolfile(stack(CLIENT, ...CACHES)),
    definitions: xlators,
    env,
    process: {
      uuid: 'reader',
      name: 'fuse',
      hostname: 'reader',
      pid: 1,
      volfileId: 'v',
      watchesChanges: true,
    },
    onEvent: event => bridge.graphEvent(event),
  })
  const kernel = new KernelModel(timeline)
  const bridge = new FuseBridge({
    device: kernel,
    graph,
    env,
    options: { linger: false, ...options },
  })
  await graph.start()
  await pass(DELIVERY_MS)
  await kernel.init(version)

  async function setattr(path: string, valid: number, fields: Partial<Iatt>) {
    const stat = Object.assign(new Iatt(), fields)
    good(await writer.top.setattr(ROOT_CTX, { loc: await writer.loc(path), stat, valid }))
  }
  /** Changes the content, but neither the size nor the mtime. */
  async function overwrite(path: string) {
    const { mtime, mtimeNsec } = await writer.stat(path)
    const fd = await writer.open(path)
    good(await writer.top.writev(ROOT_CTX, { fd, data: Buffer.from('new'), offset: 0, flags: 0 }))
    await setattr(path, SetAttr.MTIME, { mtime, mtimeNsec })
  }
  /** True if `work` sends the bridge a request with this opcode. */
  async function sends(opcode: number, work: () => Promise<unknown>) {
    kernel.requests.length = 0
    await run(work())
    return kernel.requests.includes(opcode)
  }
  /** True if the kernel keeps the entries of the path beyond the short timeout. */
  async function cachesLong(path: string) {
    await run(kernel.stat(path))
    await pass(SHORT_MS)
    return !(await sends(Opcode.LOOKUP, () => kernel.stat(path)))
  }

  await run(writer.mkdir('/d'))
  await run(writer.write('/d/f', 'old'))
  await pass(2 * QUIET_MS)
  return {
    brick,
    writer,
    graph,
    bridge,
    kernel,
    network,
    halt,
    pass,
    run,
    setattr,
    overwrite,
    sends,
    cachesLong,
  }
}
type World = Awaited<ReturnType<typeof start>>

const outcome = (work: Promise<unknown>): Promise<unknown> =>
  work.catch((error: Error) => error.message)
const MISSING = `errno ${Errno.ENOENT}`

describe('a change by another client', () => {
  test('is the only reason for the kernel to request entries, attributes and pages again', async () => {
    const { kernel, pass, run } = await start()
    await run(kernel.read('/d/f'))
    await pass(300_000)
    kernel.requests.length = 0
    expect(await run(kernel.read('/d/f'))).toBe('old')
    expect(kernel.requests).toEqual([Opcode.OPEN, Opcode.RELEASE])
  })

  const read = ({ kernel }: World) => kernel.read('/d/f')
  const mode = async ({ kernel }: World) => (await kernel.stat('/d/f')).mode
  const replace = ({ writer }: World) =>
    writer.write('/d/g', 'new').then(() => writer.rename('/d/g', '/d/f'))
  test.each<
    [string, (world: World) => Promise<unknown>, (world: World) => Promise<unknown>, unknown]
  >([
    ['an overwrite', world => world.overwrite('/d/f'), read, 'new'],
    ['a chmod', world => world.setattr('/d/f', SetAttr.MODE, { mode: 0o600 }), mode, 0o600],
    ['an unlink', ({ writer }) => writer.unlink('/d/f'), read, MISSING],
    ['a rename of the parent', ({ writer }) => writer.rename('/d', '/e'), read, MISSING],
    ['a replacement', replace, read, 'new'],
  ])('is seen when its notification arrives: %s', async (_, change, observe, expected) => {
    const world = await start()
    await world.run(observe(world))
    expect(await world.cachesLong('/d/f')).toBe(true)
    await world.run(change(world))
    await world.pass(DELIVERY_MS)
    expect(await world.run(outcome(observe(world)))).toBe(expected)
  })

  test('is seen by a reader that is cut off, once its heartbeat is overdue', async () => {
    const { kernel, network, overwrite, pass, run } = await start()
    await run(kernel.read('/d/f'))
    network.set('reader', 'brick', 'silent')
    await run(overwrite('/d/f'))
    await pass(10_001)
    const reading = kernel.read('/d/f')
    network.set('reader', 'brick', 'good')
    expect(await run(reading)).toBe('new')
  })

  // A mapping uses the pages without any request to the bridge.
  test('drops the pages of a mapping after an outage, and only then', async () => {
    const { kernel, network, overwrite, pass, run, writer } = await start()
    await run(writer.write('/d/same', 'old'))
    await pass(2 * LATE_WRITE_MS)
    const files = [await run(kernel.open('/d/f')), await run(kernel.open('/d/same'))]
    for (const file of files) await run(kernel.pread(file))
    const pages = () => files.map(({ inode }) => inode.pages)
    network.set('reader', 'brick', 'silent')
    await pass(60_000)
    await run(overwrite('/d/f'))
    expect(pages()).toEqual(['old', 'old'])
    network.set('reader', 'brick', 'good')
    await pass(20_000)
    expect(pages()).toEqual([undefined, 'old'])
    await run(overwrite('/d/same'))
    await pass(DELIVERY_MS)
    expect(pages()).toEqual([undefined, undefined])
  })

  test('makes the mount poll only the open files that fail, and ever less often', async () => {
    const { graph, bridge, kernel, pass, run, writer } = await start()
    const { gfid } = await run(writer.write('/d/damaged', 'old'))
    for (const path of ['/d/f', '/d/damaged']) await run(kernel.open(path))
    const { lookup } = graph.top
    const counts = { good: 0, damaged: 0 }
    graph.top.lookup = async (ctx, args) => {
      counts[args.loc.gfid === gfid ? 'damaged' : 'good'] += 1
      return args.loc.gfid === gfid ? failure(Errno.EIO) : lookup(ctx, args)
    }
    bridge.graphEvent({ kind: 'watches-lost' })
    await pass(300_000)
    expect(counts).toEqual({ good: 1, damaged: 7 })
  })

  test('drops the pages of a mapping that has caused no request for an hour', async () => {
    const { kernel, overwrite, pass, run } = await start()
    const file = await run(kernel.open('/d/f'))
    await run(kernel.pread(file))
    await pass(3_600_000)
    await run(overwrite('/d/f'))
    await pass(DELIVERY_MS)
    expect(file.inode.pages).toBe(undefined)
  })
})

describe('a missing name', () => {
  test.each([1, 100])(
    'exists as soon as its create is acknowledged, after %i misses',
    async misses => {
      const { kernel, network, run, writer } = await start()
      for (let count = 0; count < misses; count++)
        expect(await run(outcome(kernel.stat('/d/n')))).toBe(MISSING)
      // The notification is held back until the reader has asked.
      network.set('reader', 'brick', 'silent')
      await run(writer.write('/d/n', 'new'))
      const reading = outcome(kernel.read('/d/n'))
      await new Promise(setImmediate)
      network.set('reader', 'brick', 'good')
      expect(await run(reading)).toBe('new')
    },
  )

  test('is cached by the kernel for an explicit negative-timeout', async () => {
    const { kernel, pass, run, sends } = await start({ negativeTimeout: 5 })
    const miss = () => outcome(kernel.stat('/d/n'))
    await run(miss())
    expect(await sends(Opcode.LOOKUP, miss)).toBe(false)
    await pass(5000)
    expect(await sends(Opcode.LOOKUP, miss)).toBe(true)
  })
})

describe('an overwrite that restores the mtime is seen without a watch', () => {
  test('after a rename', async () => {
    const { kernel, overwrite, pass, run, writer } = await start()
    await run(kernel.read('/d/f'))
    await run(writer.rename('/d/f', '/d/g').then(() => overwrite('/d/g')))
    await pass(DELIVERY_MS)
    expect(await run(kernel.read('/d/g'))).toBe('new')
  })

  test.each(['closed', 'open'])('after a reconnect, in a file that is %s', async state => {
    const { kernel, network, overwrite, pass, run } = await start()
    const file = state === 'open' ? await run(kernel.open('/d/f')) : undefined
    const read = () => run(file === undefined ? kernel.read('/d/f') : kernel.pread(file))
    await read()
    network.set('reader', 'brick', 'cut')
    await run(overwrite('/d/f'))
    network.set('reader', 'brick', 'good')
    await pass(10_000)
    // The pages of an open file are dropped after the reply that reveals the change.
    if (file !== undefined) await read()
    expect(await read()).toBe('new')
  })
})

describe('entries get the short timeout', () => {
  test.each(['root-squash', 'all-squash', 'manage-gids'])('while %s is on', async option => {
    const { brick, cachesLong, pass } = await start()
    expect(await cachesLong('/d/f')).toBe(true)
    for (const value of ['on', 'off']) {
      brick.graph.reconfigure(parseVolfile(brickVolfile(`${option} ${value}`)))
      await pass(QUIET_MS + 2000)
      expect(await cachesLong('/d/f')).toBe(value === 'off')
    }
  })

  test.each([false, true])('below an ACL, unless the kernel checks it (acl: %s)', async acl => {
    const { cachesLong, kernel, pass, run, writer } = await start({ acl })
    const dict = new Dict().setBytes(ACL_KEY, ACL)
    const loc = await run(writer.loc('/d'))
    good(await run(writer.top.setxattr(ROOT_CTX, { loc, dict, flags: 0 })))
    await run(kernel.stat('/d/f'))
    await pass(QUIET_MS + 2000)
    expect(await cachesLong('/d/f')).toBe(acl)
  })
})

describe.each(VERSIONS)('on Linux %s, working directories and mount points survive', version => {
  const PINNED = ['/d/cwd', '/d/deep/cwd', '/d/bound']
  async function startPinned(options: BridgeOptions) {
    const world = await start(options, version)
    for (const path of ['/d/cwd', '/d/deep', '/d/deep/cwd'])
      await world.run(world.writer.mkdir(path))
    for (const path of ['/d/bound', '/d/journal']) await world.run(world.writer.write(path, ''))
    for (const path of PINNED) await world.run(world.kernel.pin(path))
    return world
  }
  const mountedOn = (name: string) =>
    vi.spyOn(MountPoints.prototype, 'names').mockResolvedValue(new Set([name]))

  test('a lock beside them, which expires the other entries', async () => {
    using _mounts = mountedOn('bound')
    const { kernel, run, sends } = await startPinned({ entryTimeout: 600 })
    await run(kernel.stat('/d/journal'))
    await run(kernel.lock('/d/f'))
    expect(await sends(Opcode.LOOKUP, () => kernel.stat('/d/journal'))).toBe(true)
    expect(kernel.detached).toEqual([])
  })

  test('the lru limit, which evicts the other files', async () => {
    using _mounts = mountedOn('bound')
    const { bridge, kernel, pass, run, writer } = await startPinned({ lruLimit: 5 })
    for (let index = 0; index < 30; index++)
      await run(writer.write(`/${index}`, '').then(() => kernel.stat(`/${index}`)))
    await pass(DELIVERY_MS)
    expect(bridge.status().nodes).toBeLessThan(15)
    expect(kernel.detached).toEqual([])
  })

  test('an upcall, which still reveals a renamed directory', async () => {
    using _mounts = mountedOn('bound')
    const { bridge, kernel, pass, run, sends, writer } = await startPinned({ entryTimeout: 600 })
    const upcall = async (path: string) => {
      const stat = await run(writer.stat(path))
      const stats = { stat, parentStat: stat, oldParentStat: stat }
      const change = { gfid: stat.gfid, flags: UpcallFlag.RENAME, expireTime: 0, ...stats }
      bridge.graphEvent({ kind: 'cache-invalidation', change })
      await pass(DELIVERY_MS)
    }
    for (const path of ['/d', ...PINNED]) await upcall(path)
    expect(kernel.detached).toEqual([])
    await run(kernel.stat('/d/cwd'))
    await run(writer.rename('/d/cwd', '/d/moved'))
    await upcall('/d/moved')
    expect(await sends(Opcode.LOOKUP, () => outcome(kernel.stat('/d/cwd')))).toBe(true)
  })
})

test('syncfs syncs the open files and then the bricks, also after a failure', async () => {
  const { graph, kernel, run } = await start({}, 'with FUSE 7.47')
  await run(kernel.open('/d/f', OpenFlag.RDWR))
  const [fsync, fsyncdir] = [vi.spyOn(graph.top, 'fsync'), vi.spyOn(graph.top, 'fsyncdir')]
  await run(kernel.syncfs())
  expect(fsync).toHaveBeenCalledBefore(fsyncdir)
  expect(fsyncdir.mock.calls[0][1].xdata.has(SYNC_WHOLE_BRICK)).toBe(true)
  fsync.mockResolvedValueOnce(failure(Errno.ENOSPC))
  expect(await run(outcome(kernel.syncfs()))).toBe(`errno ${Errno.ENOSPC}`)
  expect(fsyncdir).toHaveBeenCalledTimes(2)
})

test('mountinfo yields the names of the mount points on volumes', () => {
  const mountinfo = `20 1 8:1 / / rw - ext4 /dev/sda1 rw
30 20 0:40 / /mnt rw shared:1 - fuse.glusterfs server1:/gv0 rw
31 30 8:1 /etc/a /mnt/app/my\\040app.conf rw - ext4 /dev/sda1 rw
32 20 0:41 / /tmp rw - tmpfs tmpfs rw
`
  expect(mountPointNames(mountinfo)).toEqual(['my app.conf'])
})

test('an exception in a request yields EIO, and a violated assertion also halts the mount', async () => {
  const { graph, halt, kernel, run } = await start()
  const violation = new AssertionError('violated')
  for (const bug of [new TypeError('other'), violation]) {
    graph.top.lookup = () => Promise.reject(bug)
    expect(await run(outcome(kernel.stat('/d')))).toBe(`errno ${Errno.EIO}`)
  }
  expect(halt.mock.calls).toEqual([[violation]])
})
