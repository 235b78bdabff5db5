/** What programs see of their locks and open files when connections, bricks and whole servers fail. */

import { Errno, LockCommand, LockType, OpenFlag } from '@ashlar/core'
import { readdirSync } from '@ashlar/sys/model'
import { describe, expect, test } from 'vitest'
import { errnoOf, good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { makePlan, type Plan } from '../../plan.ts'
import { treeOf } from '../../stored.ts'

const base = {
  ...makePlan(1, { shape: 'replica-3' }),
  clients: 2,
  fileSystem: 'ext4',
  options: {},
  timeouts: {},
}
const REPLICA_3 = base as Plan
const LONE = { ...base, setSize: 1 } as Plan
const PLANS: [string, Plan][] = [
  ['replica 3', REPLICA_3],
  ['arbiter', { ...REPLICA_3, arbiter: true }],
  [
    'disperse 2+1',
    { ...REPLICA_3, shape: 'dispersed-crash', disperse: { redundancy: 1, undoLog: 'sync' } },
  ],
]
const [HOLDER, RIVAL] = [0, 1]
/** Longer than `server.tcp-user-timeout`. */
const LONG_MS = 60_000

/** Two clients that have both opened `/f`. */
async function start(plan: Plan) {
  const rig = await DirectedVolume.start(plan)
  const { cluster } = rig
  const bricks = [...cluster.bricks.keys()]
  await rig.finish(rig.client(HOLDER).volume.write('/f', 'old'))
  await rig.pass(2000)
  const fds = await rig.finish(
    Promise.all([HOLDER, RIVAL].map(who => rig.client(who).volume.open('/f'))),
  )
  // Otherwise the holder's next fsync would report that write as lost after a power failure.
  const writer = rig.client(HOLDER).volume
  good(await rig.finish(writer.top.fsync(writer.ctx, { fd: fds[HOLDER], datasync: false })))
  const request = (
    who,
    type,
    { command = 'SETLK', start = 0n, len = 0n, signal, fd = fds[who] } = {},
  ) => {
    const { top, ctx } = rig.client(who).volume
    const flock = { type: LockType[type], whence: 0, start, len, pid: 1, lkOwner: ctx.lkOwner }
    return top.lk({ ...ctx, signal }, { fd, command: LockCommand[command], flock }).then(errnoOf)
  }
  const link = (state, which = bricks, who = HOLDER) => {
    for (const index of which)
      cluster.network.set(rig.client(who).name, cluster.brick(index).name, state)
  }
  return {
    rig,
    cluster,
    bricks,
    fds,
    request,
    link,
    lock: (...args: Parameters<typeof request>) => rig.finish(request(...args)),
    /** Returns an object whose `errno` is set when the request ends. */
    wait: (who, type, options = {}) => {
      const waiter: { errno?: number } = {}
      void request(who, type, { ...options, command: 'SETLKW' }).then(
        errno => (waiter.errno = errno),
      )
      return waiter
    },
    reportedType: async who => {
      const { top, ctx } = rig.client(who).volume
      const { lkOwner } = ctx
      const flock = { type: LockType.WRLCK, whence: 0, start: 0n, len: 0n, pid: 1, lkOwner }
      return good(await top.lk(ctx, { fd: fds[who], command: LockCommand.GETLK, flock })).flock.type
    },
    /** Writes and syncs. */
    write: async (who, text) => {
      const { volume } = rig.client(who)
      const written = await rig.finish(volume.writeFd(fds[who], text))
      const synced = await rig.finish(
        volume.top.fsync(volume.ctx, { fd: fds[who], datasync: false }),
      )
      return errnoOf(written) || errnoOf(synced)
    },
    read: who => rig.finish(rig.client(who).volume.read('/f')),
    outage: async (state, ms, which = bricks) => {
      link(state, which)
      await rig.pass(ms)
      link('good', which)
      await rig.pass(8000)
    },
    restart: async (power, which = bricks) => {
      for (const index of which) cluster.stopBrick(index, power)
      await rig.pass(3000)
      for (const index of which) await cluster.startBrick(index)
    },
  }
}

describe.each(PLANS)('on %s', (_, plan) => {
  const FAULTS = {
    'a cut link': (set, index) => set.outage('cut', 6000, [index]),
    async 'a silent link'({ link, write, rig }, index) {
      link('silent', [index])
      expect(await write(HOLDER, 'now')).toBe(0)
      await rig.pass(3000)
      link('good', [index])
    },
    'a restart': (set, index) => set.restart(false, [index]),
    'a power failure': (set, index) => set.restart(true, [index]),
    'a new disk': ({ rig, cluster }, index) => rig.finish(cluster.replaceBrick(index)),
  }

  test.each(Object.keys(FAULTS))(
    'a standby keeps waiting through %s of each brick in turn',
    async fault => {
      const set = await start(plan)
      expect(await set.lock(HOLDER, 'WRLCK')).toBe(0)
      const standby = set.wait(RIVAL, 'WRLCK')
      for (const index of set.bricks) {
        await FAULTS[fault](set, index)
        await set.rig.pass(20_000)
        expect(await set.write(HOLDER, `on${index}`)).toBe(0)
      }
      expect(standby).toEqual({})
      await set.lock(HOLDER, 'UNLCK')
      await set.rig.pass(100)
      expect(standby).toEqual({ errno: 0 })
    },
  )

  test('a standby keeps waiting while all bricks restart', async () => {
    const set = await start(plan)
    expect(await set.lock(HOLDER, 'WRLCK')).toBe(0)
    const standby = set.wait(RIVAL, 'WRLCK')
    await set.rig.pass(500)
    await set.restart(false)
    await set.rig.pass(20_000)
    expect(standby).toEqual({})
    await set.lock(HOLDER, 'UNLCK')
    await set.rig.pass(100)
    expect(standby).toEqual({ errno: 0 })
  })

  test("a signal for one thread does not end another's wait for the same range", async () => {
    const set = await start(plan)
    expect(await set.lock(HOLDER, 'WRLCK')).toBe(0)
    const signalled = new AbortController()
    const waiters = [{ signal: signalled.signal }, {}].map(each => set.wait(RIVAL, 'WRLCK', each))
    await set.rig.pass(500)
    signalled.abort()
    await set.rig.pass(1000)
    await set.lock(HOLDER, 'UNLCK')
    await set.rig.pass(1000)
    expect(waiters).toEqual([{ errno: Errno.EINTR }, { errno: 0 }])
  })

  test('a deleted file is healed of the writes that each brick misses in turn', async () => {
    const { rig, bricks, fds, link, write } = await start(plan)
    good(await rig.finish(rig.client(HOLDER).volume.unlink('/f')))
    for (const index of [...bricks, ...bricks]) {
      link('silent', [index])
      expect(await write(HOLDER, `on${index}`)).toBe(0)
      link('good', [index])
      await rig.pass(30_000)
    }
    const { top, ctx } = rig.client(RIVAL).volume
    const read = top.readv(ctx, { fd: fds[RIVAL], offset: 0, size: 10, flags: 0 })
    expect(good(await rig.finish(read)).data.toString()).toBe('on2')
  })

  test('exactly one of two simultaneous requests wins', async () => {
    const { rig, request } = await start(plan)
    const both = type => rig.finish(Promise.all([HOLDER, RIVAL].map(who => request(who, type))))
    for (let round = 0; round < 100; round++) {
      expect((await both('WRLCK')).toSorted()).toEqual([0, Errno.EAGAIN])
      await both('UNLCK')
    }
  })

  test('a deleted file stays usable through stalls and restarts of each brick in turn', async () => {
    const { rig, cluster, bricks, fds, outage, write } = await start(plan)
    good(await rig.finish(rig.client(HOLDER).volume.unlink('/f')))
    fds[RIVAL].unref()
    for (const index of bricks) await outage('cut', 6000, [index])
    await rig.restartInTurn()
    expect(await write(HOLDER, 'new')).toBe(0)
    const { top, ctx } = rig.client(HOLDER).volume
    const { data } = good(
      await rig.finish(top.readv(ctx, { fd: fds[HOLDER], offset: 0, size: 10, flags: 0 })),
    )
    expect(data.toString()).toBe('new')
    fds[HOLDER].unref()
    await rig.pass(310_000)
    for (const brick of cluster.bricks) {
      const names = readdirSync(`${brick.path}/.glusterfs/unlink`)
      expect(names.filter(name => /^[0-9a-f]{8}-/.test(name))).toEqual([])
    }
  })
})

describe.each([...PLANS, ['one brick', LONE] as [string, Plan]])('on %s', (_, plan) => {
  test.each(['WRLCK', 'UNLCK'])(
    'a holder that was cut off is told of a rival whose last request is %s',
    async last => {
      const { rig, link, lock, write, read } = await start(plan)
      expect(await lock(HOLDER, 'WRLCK')).toBe(0)
      link('cut')
      await rig.pass(LONG_MS)
      expect(await lock(RIVAL, 'WRLCK')).toBe(0)
      expect(await write(RIVAL, 'new')).toBe(0)
      expect(await lock(RIVAL, last)).toBe(0)
      link('good')
      await rig.pass(5000)
      expect(await write(HOLDER, 'bad')).toBe(Errno.EIO)
      expect(await lock(HOLDER, 'WRLCK')).toBe(Errno.EIO)
      expect(await read(RIVAL)).toBe('new')
      expect(await lock(RIVAL, 'WRLCK')).toBe(0)
    },
  )

  test.each([false, true])(
    'it is also told after the bricks have restarted (power failure: %s)',
    async power => {
      const { rig, link, lock, write, restart } = await start(plan)
      expect(await lock(HOLDER, 'WRLCK')).toBe(0)
      link('cut')
      await rig.pass(LONG_MS)
      expect([await lock(RIVAL, 'WRLCK'), await lock(RIVAL, 'UNLCK')]).toEqual([0, 0])
      await restart(power)
      link('good')
      await rig.pass(20_000)
      expect(await write(HOLDER, 'bad')).toBe(Errno.EIO)
    },
  )

  test('a lock survives a long outage during which only other ranges are locked', async () => {
    const { rig, link, lock, write } = await start(plan)
    expect(await lock(HOLDER, 'WRLCK', { len: 10n })).toBe(0)
    link('cut')
    await rig.pass(LONG_MS)
    expect(await lock(RIVAL, 'WRLCK', { start: 10n })).toBe(0)
    link('good')
    await rig.pass(5000)
    expect(await write(HOLDER, 'new')).toBe(0)
    expect(await lock(RIVAL, 'WRLCK')).toBe(Errno.EAGAIN)
  })

  test('F_GETLK waits for the holders after a restart of all bricks', async () => {
    const { rig, link, lock, restart, reportedType } = await start(plan)
    expect(await lock(HOLDER, 'WRLCK')).toBe(0)
    link('cut')
    await restart(false)
    await rig.pass(4000)
    const reported = reportedType(RIVAL)
    await rig.pass(1000)
    link('good')
    expect(await rig.finish(reported)).toBe(LockType.WRLCK)
  })

  test.each([false, true])(
    'a lock survives a restart of all bricks, which the rival reaches first (power failure: %s)',
    async power => {
      const { rig, link, lock, request, write, restart } = await start(plan)
      expect(await lock(HOLDER, 'WRLCK')).toBe(0)
      link('cut')
      await restart(power)
      // After a power failure, only a call makes the rival reconnect.
      void request(RIVAL, 'WRLCK', { command: 'GETLK' })
      await rig.pass(4000)
      const rival = request(RIVAL, 'WRLCK')
      await rig.pass(1000)
      link('good')
      expect(await rig.finish(rival)).toBe(Errno.EAGAIN)
      await rig.pass(5000)
      expect(await write(HOLDER, 'new')).toBe(0)
    },
  )
})

describe.each([
  ['replica 3', REPLICA_3],
  ['one brick', LONE],
] as [string, Plan][])('on %s', (_, plan) => {
  test('a refused or interrupted upgrade keeps the shared lock', async () => {
    const { rig, lock, wait } = await start(plan)
    expect([await lock(HOLDER, 'RDLCK'), await lock(RIVAL, 'RDLCK')]).toEqual([0, 0])
    expect(await lock(HOLDER, 'WRLCK')).toBe(Errno.EAGAIN)
    const interrupt = new AbortController()
    const upgrade = wait(HOLDER, 'WRLCK', { signal: interrupt.signal })
    await rig.pass(100)
    interrupt.abort()
    await rig.pass(100)
    expect(upgrade).toEqual({ errno: Errno.EINTR })
    expect(await lock(RIVAL, 'UNLCK')).toBe(0)
    await rig.pass(100)
    expect([await lock(RIVAL, 'WRLCK'), await lock(RIVAL, 'RDLCK')]).toEqual([Errno.EAGAIN, 0])
  })

  test("an upgrade keeps the shared lock if the bricks cannot store a client's absence", async () => {
    const { rig, cluster, link, lock } = await start(plan)
    expect(await lock(HOLDER, 'RDLCK')).toBe(0)
    link('cut', undefined, RIVAL)
    await rig.pass(100)
    const errors = { accesses: ['sync'], errno: Errno.EIO, chance: 1 }
    for (const { disk } of cluster.bricks) disk.troubles.errors = errors
    expect(await lock(HOLDER, 'WRLCK')).toBe(Errno.EIO)
    for (const { disk } of cluster.bricks) disk.troubles.errors = undefined
    link('good', undefined, RIVAL)
    await rig.pass(5000)
    expect([await lock(RIVAL, 'WRLCK'), await lock(RIVAL, 'RDLCK')]).toEqual([Errno.EAGAIN, 0])
  })

  test('the second of two blocking upgrades fails with EDEADLK', async () => {
    const { rig, lock, wait } = await start(plan)
    expect([await lock(HOLDER, 'RDLCK'), await lock(RIVAL, 'RDLCK')]).toEqual([0, 0])
    const upgrades = [wait(HOLDER, 'WRLCK'), wait(RIVAL, 'WRLCK')]
    await rig.pass(5000)
    const loser = upgrades.findIndex(({ errno }) => errno === Errno.EDEADLK)
    expect(upgrades[1 - loser]).toEqual({})
    await lock(loser, 'UNLCK')
    await rig.pass(100)
    expect(upgrades[1 - loser]).toEqual({ errno: 0 })
  })

  test('the lock of a crashed client is free after 2 s', async () => {
    const { rig, cluster, lock } = await start(plan)
    expect(await lock(HOLDER, 'WRLCK')).toBe(0)
    cluster.stopClient(rig.client(HOLDER), true)
    await rig.pass(2100)
    expect(await lock(RIVAL, 'WRLCK')).toBe(0)
  })

  test('after a restart, the bricks wait 10 s for a holder that has died', async () => {
    const { rig, cluster, lock, wait, restart } = await start(plan)
    expect(await lock(HOLDER, 'WRLCK')).toBe(0)
    cluster.stopClient(rig.client(HOLDER), false)
    await restart(false)
    await rig.pass(4000)
    const rival = wait(RIVAL, 'WRLCK')
    await rig.pass(5000)
    expect(rival).toEqual({})
    await rig.pass(1500)
    expect(rival).toEqual({ errno: 0 })
  })

  test('the fd that has created a WORM file writes on after a restart, and no other does', async () => {
    const volumeOptions = { ...plan.volumeOptions, 'features.worm': 'on' }
    const rig = await DirectedVolume.start({ ...plan, volumeOptions })
    const { volume } = rig.client(0)
    const { fd } = await rig.finish(volume.create('/w'))
    good(await rig.finish(volume.writeFd(fd, 'one')))
    await rig.restartInTurn()
    good(await rig.finish(volume.writeFd(fd, 'two', 3)))
    expect(await rig.finish(volume.read('/w'))).toBe('onetwo')
    const other = rig.client(1).volume
    const loc = await rig.finish(other.loc('/w'))
    const impostor = Object.assign(
      other.graph.openFd(loc.inode, { flags: OpenFlag.RDWR, pid: 1 }),
      { hasCreated: true },
    )
    expect(
      errnoOf(
        await rig.finish(other.top.open(other.ctx, { loc, fd: impostor, flags: OpenFlag.RDWR })),
      ),
    ).toBe(Errno.EROFS)
  })
})

describe('on replica 3', () => {
  test("a request that two bricks refuse leaves the owner's locks on the third as they were", async () => {
    const { rig, link, lock } = await start(REPLICA_3)
    link('cut', [2], RIVAL)
    await rig.pass(100)
    expect([await lock(HOLDER, 'RDLCK'), await lock(RIVAL, 'RDLCK')]).toEqual([0, 0])
    expect(await lock(HOLDER, 'WRLCK')).toBe(Errno.EAGAIN)
    const held = rig.cluster
      .brick(2)
      .process.graph.xlator(`${rig.cluster.definition.name}-locks`)
      .dump()
    expect(JSON.stringify(held).match(/type=\w+/g)).toEqual(['type=READ'])
  })

  test('a lock is free although its unlock has missed a brick', async () => {
    const { rig, link, lock, wait, write } = await start(REPLICA_3)
    expect(await lock(HOLDER, 'WRLCK')).toBe(0)
    const standby = wait(RIVAL, 'WRLCK')
    await rig.pass(100)
    link('silent', [0])
    expect(await write(HOLDER, 'new')).toBe(0)
    expect(await lock(HOLDER, 'UNLCK')).toBe(0)
    await rig.pass(2100)
    expect(standby).toEqual({ errno: 0 })
  })

  test('one restarted brick delays no request', async () => {
    const { rig, cluster, lock, wait, restart } = await start(REPLICA_3)
    expect(await lock(HOLDER, 'WRLCK', { len: 1n })).toBe(0)
    cluster.stopClient(rig.client(HOLDER), false)
    await restart(false, [0])
    await rig.pass(3000)
    const rival = wait(RIVAL, 'WRLCK', { start: 1n })
    await rig.pass(100)
    expect(rival).toEqual({ errno: 0 })
  })

  test('a lock that was taken without one brick holds when that brick replaces another', async () => {
    const { rig, cluster, lock, write } = await start(REPLICA_3)
    await rig.finish(cluster.brick(2).process.stop())
    cluster.stopBrick(2, false)
    await rig.pass(100)
    expect(await lock(HOLDER, 'WRLCK')).toBe(0)
    cluster.stopBrick(0, true)
    await cluster.startBrick(2)
    await rig.pass(20_000)
    expect(await write(HOLDER, 'new')).toBe(0)
  })

  test("a brick that has not noticed the holder's absence does not vouch for a lock that it never had", async () => {
    const { rig, link, lock, write } = await start(REPLICA_3)
    link('silent', [1])
    expect(await write(HOLDER, 'one')).toBe(0)
    expect(await lock(HOLDER, 'WRLCK')).toBe(0)
    link('cut', [2])
    link('cut', [0], RIVAL)
    await rig.pass(3000)
    expect([await lock(RIVAL, 'WRLCK'), await lock(RIVAL, 'UNLCK')]).toEqual([0, 0])
    link('good')
    await rig.pass(20_000)
    expect(await write(HOLDER, 'bad')).toBe(Errno.EIO)
  })
})

test('a lock is lost if its file migrates while the holder is cut off', async () => {
  const set = await start({ ...LONE, sets: 2 })
  const { rig, cluster } = set
  const { volume } = rig.client(RIVAL)
  const holders = name =>
    set.bricks.filter(
      index => treeOf(cluster.brick(index)).get(name)?.content.cached.bytes().length > 0,
    )
  const [source] = holders('/f')
  expect(await set.lock(HOLDER, 'WRLCK')).toBe(0)
  set.link('cut')
  await rig.pass(LONG_MS)
  let name = '/f'
  for (let n = 0; holders(name).includes(source); n++) {
    expect(n).toBeLessThan(20)
    good(await rig.finish(volume.rename(name, (name = `/n${n}`))))
    await rig.finish(
      volume.setxattr(name, { 'trusted.distribute.migrate-data': Buffer.from('force') }),
    )
  }
  expect(await set.lock(RIVAL, 'WRLCK')).toBe(0)
  expect(await set.write(RIVAL, 'new')).toBe(0)
  await set.lock(RIVAL, 'UNLCK')
  // As after a remove-brick commit, the source never tells of the loss.
  set.link('good', [1 - source])
  await rig.pass(8000)
  expect(await set.write(HOLDER, 'bad')).toBe(Errno.EIO)
  expect(await rig.finish(volume.read(name))).toBe('new')
})

test.each(PLANS)(
  'F_GETLK ignores a lock whose unlock has missed one brick of %s',
  async (_, plan) => {
    const { rig, link, lock, reportedType } = await start(plan)
    expect(await lock(HOLDER, 'WRLCK')).toBe(0)
    expect(await rig.finish(reportedType(RIVAL))).toBe(LockType.WRLCK)
    link('cut', [0])
    expect(await lock(HOLDER, 'UNLCK')).toBe(0)
    expect(await rig.finish(reportedType(RIVAL))).toBe(LockType.UNLCK)
  },
)

test.each(PLANS)(
  'on %s, two programs that always want the lock get it in turn',
  async (_, plan) => {
    const { rig, fds, request } = await start(plan)
    const holders = []
    const work = async who => {
      while (holders.length < 30) {
        expect(await request(who, 'WRLCK', { command: 'SETLKW' })).toBe(0)
        holders.push(who)
        for (let n = 0; n < 10; n++) good(await rig.client(who).volume.writeFd(fds[who], 'new'))
        await request(who, 'UNLCK')
      }
    }
    await rig.finish(Promise.all([HOLDER, RIVAL].map(work)))
    expect(holders.filter((who, at) => who === holders[at - 1])).toEqual([])
  },
)
