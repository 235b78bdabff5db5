/** The round trips that a caller waits for on 4+2, and the messages, counted on real sockets. */

import { upcall } from '@ashlar/brick'
import {
  type Clock,
  Dict,
  Errno,
  failure,
  leaseOf,
  NAMES_LEASE,
  NO_CAPABILITIES,
  OpenFlag,
  SetAttr,
  systemClock,
} from '@ashlar/core'
import {
  BrickSet,
  countedNetwork,
  errnoOf,
  good,
  type SetGraph,
  type TestVolume,
  until,
} from '@ashlar/testkit'
import { tcpNetwork } from '@ashlar/transport'
import { afterEach, expect, test, vi } from 'vitest'
import { Peer } from '../../protocol/client/peer.ts'
import { disperse } from './index.ts'

const BRICKS = 6
const OPTIONS = { redundancy: '2' }
/** The period of the idle timers, which only `sweep` advances. */
const IDLE_MS = 1000

/** The ctime, mtime and atime of the inode and of its parent. */
const ALL_TIMES = 0b111111

const network = countedNetwork(tcpNetwork())
let idleTimers: Set<() => void>
let bricks: BrickSet
let client: SetGraph
let volume: TestVolume

async function start(): Promise<void> {
  idleTimers = new Set()
  const clock: Clock = {
    ...systemClock,
    monotonic: () => 0,
    after(ms, action) {
      if (ms < IDLE_MS) return systemClock.after(ms, action)
      if (ms === IDLE_MS) idleTimers.add(action)
      return { cancel: () => void idleTimers.delete(action) }
    },
  }
  bricks = await BrickSet.start({ count: BRICKS, layers: () => [upcall] })
  client = await bricks.join(disperse, OPTIONS, { network, clock })
  volume = client.volume
  // Without features/utime above, each brick would stamp changes with its own clock.
  const time = { sec: systemClock.wall().sec, nsec: 0, flags: ALL_TIMES }
  Object.assign(volume, { ctx: { ...volume.ctx, time } })
  good(await volume.mkdir('/dir'))
}

afterEach(async () => {
  vi.restoreAllMocks()
  await bricks.stop()
})

/** Lets all locks time out. */
async function sweep(): Promise<void> {
  await until('the locks are released', 10_000, () => {
    const due = [...idleTimers]
    idleTimers.clear()
    for (const action of due) action()
    return client.top.dump?.()['heldLocks'] === 0
  })
}

/** Sends each brick a request, which takes its delayed RELEASEs along, and begins a new count. */
async function quiet(): Promise<void> {
  good(await volume.top.statfs(volume.ctx, { loc: await volume.loc('/') }))
  network.take()
}

/** The round trips, and the messages to all bricks. */
async function cost(operation: () => Promise<{ readonly ok: boolean }>): Promise<number[]> {
  await quiet()
  expect((await operation()).ok).toBe(true)
  return [network.rounds, network.take().length]
}

const pendingHeals = (): number[] => bricks.roots.map((_, i) => bricks.indices(i).xattrop.length)

test.each([
  {
    name: 'compounds',
    create: [1, 6],
    firstWrite: [1, 6],
    rmdir: [2, 12],
  },
  {
    name: 'plain fops',
    create: [1, 6],
    firstWrite: [4, 24],
    rmdir: [4, 24],
  },
])('$name', async ({ name, ...expected }) => {
  if (name === 'plain fops')
    vi.spyOn(Peer.prototype, 'capabilities', 'get').mockReturnValue(NO_CAPABILITIES)
  await start()
  const { top, ctx } = volume
  await volume.write('/dir/old', 'text')
  await sweep()
  const old = await volume.present('/dir/old')
  expect(await cost(() => top.lookup(ctx, { loc: old }))).toEqual([1, 4])
  expect(await cost(() => top.stat(ctx, { loc: old }))).toEqual([1, 4])

  good(await volume.mkdir('/dir/empty'))
  const loc = await volume.free('/dir/file')
  await quiet()
  const { reply, fd } = await volume.create(loc)
  good(reply)
  const create = [network.rounds, network.take().length]
  const firstWrite = await cost(() => volume.writeFd(fd, 'text'))
  const empty = await volume.present('/dir/empty')
  const rmdir = await cost(() => top.rmdir(ctx, { loc: empty, xflags: 0 }))
  fd.unref()
  expect({ create, firstWrite, rmdir }).toEqual(expected)
})

test.each([false, true])(
  'rmdir tries both locks with one message (contended: %s)',
  async contended => {
    await start()
    const loc = await volume.present('/dir')
    await sweep()
    let refusals = 1
    if (contended)
      client
        .faultInjector(1)
        .interfere(fop => (fop === 'inodelk' && refusals-- > 0 ? failure(Errno.EAGAIN) : undefined))

    const [rounds, messages] = await cost(() => volume.top.rmdir(volume.ctx, { loc, xflags: 0 }))
    expect(rounds === 2 && messages === 12).toBe(!contended)
    await sweep()
    expect(pendingHeals()).toEqual(Array(BRICKS).fill(0))
  },
)

test('a stat goes to all bricks while their times differ', async () => {
  await start()
  await sweep()
  for (const [index, brick] of bricks.bricks.entries())
    good(await brick.setattr('/dir', SetAttr.MTIME, { mtime: 1000 + index }))
  const loc = await volume.loc('/dir')
  expect((await volume.stat('/dir')).mtime).toBe(1000)
  expect(await cost(() => volume.top.stat(volume.ctx, { loc }))).toEqual([1, BRICKS])
})

test('idle files share one flush and few unlock messages', async () => {
  await start()
  await sweep()
  for (let i = 0; i < 16; i++) await volume.write(`/dir/${i}`, 'text')
  await quiet()
  await sweep()
  expect(network.take()).toHaveLength(4 * BRICKS)
  expect(pendingHeals()).toEqual(Array(BRICKS).fill(0))
})

test('a new file that one brick does not lock is left unlocked and clean', async () => {
  await start()
  good(await volume.mkdir('/dir/first'))
  client.faultInjector(1).interfere(fop => (fop === 'inodelk' ? failure(Errno.EAGAIN) : undefined))
  const { reply, fd } = await volume.create('/dir/file')
  good(reply)
  fd.unref()
  client.faultInjector(1).interfere(() => undefined)
  const other = await bricks.join(disperse, OPTIONS)
  const theirs = await other.volume.open('/dir/file', OpenFlag.RDWR)
  good(await other.volume.writeFd(theirs, 'text'))
  theirs.unref()
  await bricks.leave(other)
  await sweep()
  expect(pendingHeals()).toEqual(Array(BRICKS).fill(0))
})

test('rmdir removes the directory that has taken the name', async () => {
  await start()
  const stale = await volume.present('/dir')
  const other = await bricks.join(disperse, OPTIONS)
  good(await other.volume.rename('/dir', '/moved'))
  good(await other.volume.mkdir('/dir'))
  good(await volume.top.rmdir(volume.ctx, { loc: stale, xflags: 0 }))
  expect(errnoOf(await other.volume.lookup('/dir'))).toBe(Errno.ENOENT)
  good(await other.volume.lookup('/moved'))
})

async function lease(): Promise<string | undefined> {
  const loc = await volume.loc('/dir')
  const fd = volume.graph.openFd(loc.inode, { flags: 0, pid: volume.ctx.pid })
  const xdata = new Dict().setString(NAMES_LEASE, 'wanted')
  const reply = good(await volume.top.opendir(volume.ctx, { loc, fd, xdata }))
  fd.bind()
  fd.unref()
  return leaseOf(reply)
}

test('a names lease needs the lock of the directory, and every brick', async () => {
  await start()
  expect(await lease()).toBeUndefined()
  await volume.write('/dir/first', 'text')
  expect((await lease())?.split(' ')).toHaveLength(BRICKS)
  await client.cut(0)
  await volume.write('/dir/second', 'text')
  expect(await lease()).toBeUndefined()
})

// The brick that lists the directory may lack an entry that a majority has.
test('a directory in which a client has crashed gets no names lease', async () => {
  await start()
  await sweep()
  const crashing = await bricks.join(disperse, { ...OPTIONS, 'other-eager-lock-timeout': '60' })
  await crashing.volume.write('/dir/first', 'text')
  await Promise.all(bricks.roots.map((_, index) => crashing.cut(index)))
  await volume.write('/dir/second', 'text')
  expect(await lease()).toBeUndefined()
})
