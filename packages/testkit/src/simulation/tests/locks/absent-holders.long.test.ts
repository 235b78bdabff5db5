/** What a brick concludes about a client that is away, and what it remembers for that client. */

import { Errno, LockCommand, LockType } from '@ashlar/core'
import { CLIENT_NOTICE } from '@ashlar/formats'
import { readdirSync } from '@ashlar/sys/model'
import { describe, expect, test } from 'vitest'
import { errnoOf, good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { makePlan, type Plan } from '../../plan.ts'

const REPLICA = { ...makePlan(1, { shape: 'replica-3' }), clients: 2, options: {}, timeouts: {} }
const LONE = { ...REPLICA, setSize: 1 }
const PLANS = Object.entries({
  'one brick': LONE,
  distribute: { ...LONE, sets: 2 },
  stripe: { ...LONE, sets: 2, stripe: { count: 2, coalesce: true } },
  'replica 3': REPLICA,
  arbiter: { ...REPLICA, arbiter: true },
  shard: { ...REPLICA, volumeOptions: { ...REPLICA.volumeOptions, 'features.shard': 'on' } },
  disperse: { ...REPLICA, shape: 'dispersed', disperse: { redundancy: 1, undoLog: 'sync' } },
})
const [HOLDER, RIVAL] = [0, 1]
/** Longer than `server.tcp-user-timeout`. */
const LONG_MS = 60_000

/** Two clients that have both opened `/f`. */
async function start(plan) {
  const rig = await DirectedVolume.start(plan as Plan)
  const { cluster } = rig
  await rig.finish(rig.client(HOLDER).volume.write('/f', 'old'))
  await rig.pass(2000)
  const fds = await rig.finish(Promise.all(cluster.clients.map(({ volume }) => volume.open('/f'))))
  const lk = async (who, command, type, start) => {
    const { top, ctx } = rig.client(who).volume
    const flock = { type, whence: 0, start, len: 1n, pid: 1, lkOwner: ctx.lkOwner }
    return good(await rig.finish(top.lk(ctx, { fd: fds[who], command, flock }))).flock.type
  }
  const write = async who => {
    const { volume } = rig.client(who)
    const written = await rig.finish(volume.writeFd(fds[who], 'new'))
    const synced = volume.top.fsync(volume.ctx, { fd: fds[who], datasync: false })
    return errnoOf(written) || errnoOf(await rig.finish(synced))
  }
  expect(await write(HOLDER)).toBe(0)
  return {
    ...{ rig, cluster, fds, write },
    share: (who, start = 100n) => lk(who, LockCommand.SETLK, LockType.RDLCK, start),
    query: (who, start = 100n, type = LockType.WRLCK) => lk(who, LockCommand.GETLK, type, start),
    link: (state, bricks = cluster.bricks) => {
      for (const { name } of bricks) cluster.network.set(rig.client(HOLDER).name, name, state)
    },
    restart: async power => {
      for (const brick of cluster.bricks) cluster.stopBrick(brick, power)
      for (const brick of cluster.bricks) await cluster.startBrick(brick)
    },
  }
}

describe.each(PLANS)('on %s, a shared lock of a client that is cut off', (_, plan) => {
  test.each(['no restart', 'a restart', 'a blackout'])(
    'is lost once a query has found its range free, with %s afterwards',
    async after => {
      const { rig, share, query, link, write, restart } = await start(plan)
      await share(HOLDER)
      await share(RIVAL)
      expect(await query(RIVAL)).toBe(LockType.RDLCK)
      link('cut')
      await rig.pass(LONG_MS)
      expect(await query(RIVAL)).toBe(LockType.UNLCK)
      if (after !== 'no restart') await restart(after === 'a blackout')
      link('good')
      await rig.pass(40_000)
      expect([await write(HOLDER), await write(RIVAL)]).toEqual([Errno.EIO, 0])
    },
  )

  test('is lost to a query that has waited for the grace period', async () => {
    const { rig, share, query, link, write, restart } = await start(plan)
    await share(HOLDER)
    link('cut')
    await restart(false)
    await rig.pass(4000)
    expect(await query(RIVAL)).toBe(LockType.UNLCK)
    link('good')
    await rig.pass(20_000)
    expect(await write(HOLDER)).toBe(Errno.EIO)
  })

  test('survives queries that it would not have changed', async () => {
    const { rig, share, query, link, write } = await start(plan)
    await share(HOLDER)
    link('cut')
    await rig.pass(LONG_MS)
    await query(RIVAL, 200n)
    await query(RIVAL, 100n, LockType.RDLCK)
    link('good')
    await rig.pass(8000)
    expect(await write(HOLDER)).toBe(0)
  })
})

describe('a client whose notice is lost with its connection', () => {
  const deletedOn = ({ disk, path }) => {
    disk.enter()
    return readdirSync(`${path}/.glusterfs/unlink`).filter(name => /^[0-9a-f]{8}-/.test(name))
  }

  /** Only the holder has `/f` open, and it is deleted. */
  async function startWithDeleted(plan) {
    const set = await start(plan)
    set.fds[RIVAL].unref()
    good(await set.rig.finish(set.rig.client(HOLDER).volume.unlink('/f')))
    await set.rig.pass(2000)
    return set
  }

  // As when the notice is queued behind writes in a full socket.
  const loseNotices = ({ network }) => {
    network.filter = (_host, _to, bytes) => !bytes.includes(CLIENT_NOTICE)
  }

  test.each(PLANS.filter(([, plan]) => plan.setSize > 1))(
    'keeps its deleted file on a brick that it has dropped, on %s',
    async (_, plan) => {
      const { rig, cluster, link, write } = await startWithDeleted(plan)
      const stalled = cluster.brick(0)
      loseNotices(cluster)
      link('silent', [stalled])
      expect(await write(HOLDER)).toBe(0)
      cluster.network.filter = undefined
      link('good')
      await rig.pass(LONG_MS)
      expect(cluster.bricks.map(brick => deletedOn(brick).length)).toEqual([1, 1, 1])
    },
  )

  test('and that has ended loses its locks immediately, and its files after the timeout', async () => {
    const { rig, cluster, share, query, fds } = await start(LONE)
    await share(HOLDER)
    loseNotices(cluster)
    good(await rig.finish(rig.client(HOLDER).volume.unlink('/f')))
    await rig.finish(rig.client(HOLDER).process.stop())
    await rig.pass(100)
    expect(await query(RIVAL)).toBe(LockType.UNLCK)
    fds[RIVAL].unref()
    await rig.pass(30_000)
    expect(deletedOn(cluster.brick(0))).toHaveLength(1)
    await rig.pass(14_000)
    expect(deletedOn(cluster.brick(0))).toEqual([])
  })
})

test('a migration delays no unlock while one brick waits for an earlier holder', async () => {
  const rig = await DirectedVolume.start(REPLICA)
  const { cluster } = rig
  const names = ['/a', '/b', '/c', '/d', '/e', '/f']
  for (const name of names) await rig.finish(rig.client(HOLDER).volume.write(name, 'old'))
  await rig.addSubvolume(cluster.clients)
  const lockerOf = async ({ volume }) => {
    const { top, ctx } = volume
    const fds = await rig.finish(Promise.all(names.map(name => volume.open(name))))
    return type => {
      const flock = { type, whence: 0, start: 0n, len: 1n, pid: 1, lkOwner: ctx.lkOwner }
      return Promise.all(
        fds.map(fd => top.lk(ctx, { fd, command: LockCommand.SETLK, flock }).then(good)),
      )
    }
  }
  const lockers = [await lockerOf(rig.client(HOLDER)), await lockerOf(rig.client(RIVAL))]
  for (const set of lockers) await rig.finish(set(LockType.RDLCK))
  cluster.stopBrick(2, true)
  cluster.stopClient(rig.client(RIVAL), true)
  await cluster.startBrick(2)
  const rebalancer = await rig.newRebalancer()
  const running = rebalancer.run()
  await rig.pass(15_000)
  expect(await rig.endsWithin(2000, lockers[HOLDER](LockType.UNLCK))).toBe(true)
  await rig.finish(running)
  expect(rebalancer.progress).toMatchObject({ state: 'completed', failures: 0, skipped: 0 })
  expect(rebalancer.progress.files).toBeGreaterThan(0)
})

test('an idle client keeps its lock through a partition that outlasts its ping timeout', async () => {
  const { rig, share, query, link, write } = await start({
    ...REPLICA,
    timeouts: { 'ping-timeout': '2' },
  })
  await share(HOLDER)
  await rig.pass(5000)
  link('silent')
  await rig.pass(8000)
  expect(await query(RIVAL)).toBe(LockType.RDLCK)
  expect(rig.cluster.reaches(rig.client(HOLDER), 0)).toBe(true)
  link('good')
  expect(await write(HOLDER)).toBe(0)
})

// The bricks get a reset, and no notice.
test.each([5500, 9200, 15_200])(
  'a busy client keeps its lock through such a partition of %i ms',
  async ms => {
    const { rig, share, query, link, write, fds } = await start({
      ...REPLICA,
      timeouts: { 'ping-timeout': '2' },
    })
    const { volume } = rig.client(HOLDER)
    await share(HOLDER)
    await rig.pass(5000)
    await rig.finish(volume.writeFd(fds[HOLDER], 'x'))
    link('silent')
    void volume.writeFd(fds[HOLDER], 'y')
    await rig.pass(ms)
    link('good')
    await write(RIVAL)
    await rig.pass(2500)
    expect(await query(RIVAL)).toBe(LockType.RDLCK)
  },
)
