/** A lock on a file whose path is new excludes other programs after a blackout. */

import { Errno, LockCommand, LockType, syncLockedPath } from '@ashlar/core'
import { describe, expect, test, vi } from 'vitest'
import { errnoOf, good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { makePlan, type Plan } from '../../plan.ts'

const REPLICA = { ...makePlan(1, { shape: 'replica-3' }), clients: 1, options: {}, timeouts: {} }
const LONE = { ...REPLICA, setSize: 1 }
const DISTRIBUTED = { ...LONE, sets: 4, seed: 6 }
const STRIPED = { ...LONE, sets: 2, stripe: { count: 2, coalesce: true } }
const DISPERSED = { ...REPLICA, shape: 'dispersed', disperse: { redundancy: 1, undoLog: 'sync' } }

async function start(plan) {
  const rig = await DirectedVolume.start(plan as Plan)
  const { cluster } = rig
  const { volume } = rig.client(0)
  const request = async ({ graph, top, ctx }, fd, type = LockType.WRLCK) => {
    const flock = { type, whence: 0, start: 0n, len: 0n, pid: 1, lkOwner: ctx.lkOwner }
    const reply = await rig.finish(top.lk(ctx, { fd, command: LockCommand.SETLK, flock }))
    // As a mount does.
    await rig.finish(Promise.resolve(syncLockedPath(graph, fd.inode, reply.xdata)))
    return errnoOf(reply)
  }
  const create = async path => (await rig.finish(volume.create(path))).fd
  const lock = async fd => expect(await request(volume, fd)).toBe(0)
  // A client's first lock on a brick syncs a directory there.
  for (let n = 0; n < 12; n++) await lock(await create(`/earlier${n}`))
  good(await rig.finish(volume.mkdir('/old')))
  const old = await create('/old/file')
  await rig.pass(130_000)
  return {
    ...{ rig, cluster, volume, old, create, lock, request },
    mkdir: async path => good(await rig.finish(volume.mkdir(path))),
    rename: async (from, to) => good(await rig.finish(volume.rename(from, to))),
    async rivalAfterBlackout(path) {
      for (const brick of cluster.bricks) cluster.stopBrick(brick, true)
      for (const brick of cluster.bricks) await cluster.startBrick(brick)
      await rig.pass(40_000)
      const rival = await rig.finish(cluster.addClient())
      await rig.pass(1000)
      return request(rival.volume, await rig.finish(rival.volume.open(path)))
    },
  }
}

/** Each returns the path of the file that it has locked. */
const HISTORIES = {
  async 'a new file'({ create, lock }) {
    await lock(await create('/old/new'))
    return '/old/new'
  },
  async 'a file in new directories'({ create, lock, mkdir }) {
    await mkdir('/a')
    await mkdir('/a/b')
    await lock(await create('/a/b/new'))
    return '/a/b/new'
  },
  async 'a renamed file'({ old, lock, rename }) {
    await rename('/old/file', '/renamed')
    await lock(old)
    return '/renamed'
  },
  async 'a file that is renamed under its lock'({ old, lock, rename }) {
    await lock(old)
    await rename('/old/file', '/renamed')
    return '/renamed'
  },
  async 'a file in a renamed directory'({ old, lock, rename }) {
    await rename('/old', '/moved')
    await lock(old)
    return '/moved/file'
  },
  async 'a file whose directory is renamed under its lock'({ old, lock, rename }) {
    await lock(old)
    await rename('/old', '/moved')
    return '/moved/file'
  },
  async 'a file from just before a crash of the bricks'({
    rig,
    cluster,
    create,
    lock,
    volume,
    old,
    request,
  }) {
    const fd = await create('/old/new')
    for (const brick of cluster.bricks) cluster.stopBrick(brick, false)
    for (const brick of cluster.bricks) await cluster.startBrick(brick)
    await rig.pass(4000)
    await request(volume, old, LockType.UNLCK)
    await lock(fd)
    return '/old/new'
  },
}

describe.each([
  ['one brick', 'xfs', LONE],
  ['one brick', 'btrfs', LONE],
  ['distribute', 'xfs', DISTRIBUTED],
  ['distribute', 'btrfs', DISTRIBUTED],
  ['stripe', 'xfs', STRIPED],
  ['replica 3', 'ext4', REPLICA],
  ['disperse', 'xfs', DISPERSED],
])('on %s and %s', (_, fileSystem, plan) => {
  test.each(Object.keys(HISTORIES))('the lock of %s survives a blackout', async history => {
    const set = await start({ ...plan, fileSystem })
    expect(await set.rivalAfterBlackout(await HISTORIES[history](set))).toBe(Errno.EAGAIN)
  })
})

test('a lock on a durable file needs no sync, whatever happens beside it', async () => {
  const { cluster, old, create, lock, mkdir, rename } = await start(LONE)
  await mkdir('/other')
  const fresh = await create('/other/new')
  await lock(fresh)
  fresh.unref()
  await lock(old)
  const syncs = vi.spyOn(cluster.brick(0).disk.files, 'sync')
  await create('/old/journal')
  await mkdir('/scratch')
  await rename('/scratch', '/moved')
  await lock(old)
  expect(syncs).not.toHaveBeenCalled()
  await lock(await create('/old/new'))
  expect(syncs).toHaveBeenCalledOnce()
})
