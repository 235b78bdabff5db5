/** Write errors and locks across graph switches and handovers, through the kernel. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, rmdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import {
  Errno,
  failure,
  LOCK_CARRIED,
  LockCommand,
  LockType,
  offlineNetwork,
  silentLog,
  systemClock,
  systemRandom,
} from '@ashlar/core'
import {
  programObstacle,
  removeScratchBricks,
  ScratchBrick,
  settled,
  skipReason,
  until,
} from '@ashlar/testkit'
import { afterAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { FuseBridge, mountFuse } from '../index.ts'

afterAll(removeScratchBricks)

const obstacle = existsSync('/dev/fuse') ? programObstacle('python3') : 'no /dev/fuse'
skipReason('graph switches of the FUSE bridge', obstacle)

/** Runs each line of its input, and prints `ok` or the errno. A child of this process could not close a file of the mount. */
const PROGRAM = `
import errno, fcntl, os, subprocess, sys
path = sys.argv[1]
for line in sys.stdin:
    try: exec(line); print('ok', flush=True)
    except OSError as error: print(errno.errorcode[error.errno], flush=True)
`

async function mounted() {
  let skippedMs = 0
  const clock = { ...systemClock, monotonic: () => systemClock.monotonic() + skippedMs }
  const env = {
    clock,
    random: systemRandom(),
    log: silentLog,
    network: offlineNetwork,
  }
  const mountpoint = mkdtempSync(join(tmpdir(), 'ashlar-switch-'))
  const store = new ScratchBrick(env)
  const failing = new Map()
  const first = store.graph({ failing })
  /** As the graphs of one process do, it shares the record of lost writes. */
  const nextGraph = () => {
    const graph = store.graph({ id: 1 })
    Object.assign(graph.info, { lostWrites: first.info.lostWrites })
    return graph
  }
  const device = await mountFuse({ source: 'here:/memory', mountpoint, log: silentLog })
  const bridge = new FuseBridge({ device, graph: first, env })
  await bridge.ready
  const program = spawn('python3', ['-c', PROGRAM, join(mountpoint, 'f')], {
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  const replies = createInterface({ input: program.stdout })[Symbol.asyncIterator]()
  const run = async line => {
    program.stdin.write(`${line}\n`)
    return (await replies.next()).value
  }
  /** Restores the mount's tables in a second bridge, which never serves. */
  const handOver = async () => {
    const departure = bridge.depart()
    const saved = JSON.parse(JSON.stringify(await departure.save()))
    departure.cancel()
    const graph = store.graph()
    return { graph, arrival: new FuseBridge({ device, graph, env, inherits: true }).arrive(saved) }
  }
  /** Runs a line whose `fop` stays on the first graph for longer than a switch waits. Returns the new graph's calls. */
  const acrossSwitch = async (line, fop, watched = fop) => {
    const next = nextGraph()
    const calls = vi.spyOn(next.top, watched).mock.calls
    const call = first.top[fop]
    let resume
    vi.spyOn(first.top, fop as 'lk').mockImplementationOnce(async (...args) => {
      await new Promise(resolve => (resume = resolve))
      return call(...args)
    })
    const result = run(line)
    await until('the request', 10_000, () => resume !== undefined)
    const switched = bridge.switchGraph(next)
    skippedMs += 11_000
    await until('the switch', 10_000, () => bridge.graph === next)
    await settled()
    resume()
    expect(await result).toBe('ok')
    await switched
    return calls.map(([, args]) => args)
  }
  onTestFinished(async () => {
    program.stdin.end()
    await once(program, 'exit')
    await bridge.unmount({ lazy: true })
    await bridge.closed
    rmdirSync(mountpoint)
  })
  return { store, bridge, first, failing, nextGraph, run, handOver, acrossSwitch }
}

describe.skipIf(obstacle !== undefined)('a write that has failed at a graph switch', () => {
  async function failed() {
    const mount = await mounted()
    await mount.run('fd = os.open(path, os.O_RDWR | os.O_CREAT); os.write(fd, b"lost")')
    mount.failing.set('fsync', Errno.ENOSPC)
    await mount.bridge.switchGraph(mount.nextGraph())
    return mount
  }

  test("fails the program's fsync, although a child has closed its copy of the descriptor", async () => {
    const { run } = await failed()
    await run('subprocess.run("true")')
    expect([await run('os.fsync(fd)'), await run('os.fsync(fd)')]).toEqual(['ENOSPC', 'ok'])
    expect(await run('os.close(fd)')).toBe('ok')
  })

  test('fails the close, and then the first fsync of a new descriptor', async () => {
    const { run, bridge, nextGraph } = await failed()
    await run('subprocess.run("true")')
    expect(await run('os.close(fd)')).toBe('ENOSPC')
    await bridge.switchGraph(nextGraph())
    await run('fd = os.open(path, os.O_RDONLY)')
    expect([await run('os.fsync(fd)'), await run('os.fsync(fd)')]).toEqual(['ENOSPC', 'ok'])
  })

  test('is passed on by a handover, although its file is closed', async () => {
    const { run, store, handOver } = await failed()
    await run('os.close(fd)')
    const { graph } = await handOver()
    expect(graph.info.lostWrites.isUnreported((await store.volume.stat('/f')).gfid)).toBe(true)
  })
})

describe.skipIf(obstacle !== undefined)('a request that outlasts a graph switch', () => {
  const OPEN = 'fd = os.open(path, os.O_RDWR | os.O_CREAT)'
  const { GETLK, SETLK } = LockCommand
  const { UNLCK, WRLCK } = LockType
  const requests = calls => calls.map(({ command, flock }) => [command, flock.type])

  test.each(['flock', 'lockf'])('gets its lock of %s on the new graph', async call => {
    const { run, acrossSwitch, first } = await mounted()
    await run(OPEN)
    const calls = await acrossSwitch(`fcntl.${call}(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)`, 'lk')
    expect(requests(calls)).toEqual([[SETLK, WRLCK]])
    expect(vi.mocked(first.top.lk).mock.lastCall[1].flock.type).toBe(UNLCK)
  })

  test.each([
    ['create', 'pass', OPEN],
    ['open', `${OPEN}; os.close(fd)`, 'fd = os.open(path, os.O_RDWR)'],
  ])('has the file of its %s opened on the new graph', async (fop, before, line) => {
    const { run, acrossSwitch } = await mounted()
    await run(before)
    expect(await acrossSwitch(line, fop, 'open')).toHaveLength(1)
    expect(await run('fcntl.flock(fd, fcntl.LOCK_EX); os.write(fd, b"x"); os.fsync(fd)')).toBe('ok')
  })

  test('has its write synced on the old graph, whose error the next fsync reports', async () => {
    const { run, acrossSwitch, first, failing } = await mounted()
    await run(OPEN)
    const { fsync } = first.top
    vi.spyOn(first.top, 'fsync').mockImplementationOnce((...args) =>
      fsync(...args).finally(() => failing.set('fsync', Errno.ENOSPC)),
    )
    await acrossSwitch('os.write(fd, b"late")', 'writev')
    expect(await run('os.fsync(fd)')).toBe('ENOSPC')
  })

  test('sends its query to the new graph', async () => {
    const { run, acrossSwitch } = await mounted()
    await run(OPEN)
    const calls = await acrossSwitch('os.lockf(fd, os.F_TEST, 0)', 'lk')
    expect(calls.map(({ command }) => command)).toEqual([GETLK])
  })

  test.each(['flock', 'lockf'])(
    'leaves no lock of %s on the new graph after an unlock',
    async call => {
      const { run, acrossSwitch } = await mounted()
      await run(`${OPEN}; fcntl.${call}(fd, fcntl.LOCK_EX)`)
      const calls = await acrossSwitch(`fcntl.${call}(fd, fcntl.LOCK_UN)`, 'lk')
      expect(requests(calls)).toEqual([[SETLK, UNLCK]])
    },
  )

  test('leaves none after the close of another descriptor', async () => {
    const { run, acrossSwitch } = await mounted()
    await run(`${OPEN}; fcntl.lockf(fd, fcntl.LOCK_EX)`)
    expect(await acrossSwitch('os.close(os.dup(fd))', 'flush', 'lk')).toEqual([])
  })
})

describe.skipIf(obstacle !== undefined)('a graph switch with open files', () => {
  const OPEN = 'fds = [os.open(f"{path}{n}", os.O_RDWR | os.O_CREAT) for n in range(3)]'

  test('closes each old descriptor before it reopens the next file', async () => {
    const { run, bridge, first, nextGraph } = await mounted()
    const created = vi.spyOn(first.top, 'create').mock.calls
    await run(OPEN)
    const next = nextGraph()
    const { open } = next.top
    const stillOpen = []
    vi.spyOn(next.top, 'open').mockImplementation((...args) => {
      stillOpen.push(created.filter(([, { fd }]) => fd.inode.fdCount > 0).length)
      return open(...args)
    })
    await bridge.switchGraph(next)
    expect(stillOpen).toEqual([3, 2, 1])
  })

  test.each(['EMFILE', 'ENFILE', 'ENOMEM'] as const)('keeps a lock despite %s', async code => {
    const { run, bridge, nextGraph } = await mounted()
    await run(`${OPEN}; fcntl.flock(fds[0], fcntl.LOCK_EX)`)
    const next = nextGraph()
    vi.spyOn(next.top, 'open').mockResolvedValueOnce(failure(Errno[code]))
    const locks = vi.spyOn(next.top, 'lk').mock.calls
    await bridge.switchGraph(next)
    expect(locks.map(([, { flock }]) => flock.type)).toEqual([LockType.WRLCK])
    expect(await run('[os.write(fd, b"x") for fd in fds]')).toBe('ok')
  })

  test('reopens a file later after another transient error', async () => {
    const { run, bridge, nextGraph } = await mounted()
    await run(OPEN)
    const next = nextGraph()
    vi.spyOn(next.top, 'open').mockResolvedValueOnce(failure(Errno.EAGAIN))
    await bridge.switchGraph(next)
    await until('the reopen', 10_000, async () => (await run('os.write(fds[0], b"x")')) === 'ok')
    expect(await run('os.fsync(fds[0])')).toBe('ok')
  })
})

describe.skipIf(obstacle !== undefined)('a deadlock that a brick reports', () => {
  test.each([
    ['F_SETLKW', 'EDEADLOCK'],
    ['F_OFD_SETLKW', 'ok'],
  ])('ends %s with %s, as on a local disk', async (command, result) => {
    const { run, first } = await mounted()
    await run('fd = os.open(path, os.O_RDWR | os.O_CREAT)')
    vi.spyOn(first.top, 'lk').mockResolvedValueOnce(failure(Errno.EDEADLK))
    expect(await run(`fcntl.fcntl(fd, fcntl.${command}, bytes([fcntl.F_WRLCK] + 31 * [0]))`)).toBe(
      result,
    )
  })
})

describe.skipIf(obstacle !== undefined)('a handover', () => {
  test.each([
    ['has confirmed', 'AAAAAA==', true],
    ['could not confirm', '', false],
  ])('marks a lock that its predecessor %s as carried, or not', async (_, info, isCarried) => {
    const { run, handOver } = await mounted()
    await run('fd = os.open(path, os.O_RDWR | os.O_CREAT); fcntl.flock(fd, fcntl.LOCK_EX)')
    const { graph, arrival } = await handOver()
    const { calls } = vi.spyOn(graph.top, 'lk').mock
    await arrival.reopenFiles()
    expect(await arrival.claimLocks([[arrival.saved.files[0].handle, info]])).toEqual([])
    expect(calls.map(([, { xdata }]) => xdata?.has(LOCK_CARRIED) === true)).toEqual([isCarried])
  })
})
