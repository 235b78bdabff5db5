/** Replies that must not come from a stale replica or cache. */

import { Errno, LockCommand, LockType, SetAttr } from '@ashlar/core'
import { expect, it } from 'vitest'
import { errnoOf, good } from '../test-volume.ts'
import { DirectedVolume } from './directed.ts'
import { makePlan } from './plan.ts'

async function twoClients(shape: string, wishes = {}) {
  const plan = { ...makePlan(1, { shape }), clients: 2, options: {}, volumeOptions: {}, ...wishes }
  const rig = await DirectedVolume.start(plan)
  return { rig, cluster: rig.cluster, one: rig.client(0).volume, other: rig.client(1).volume }
}

it.each(['/f', '/new'])('fails a lookup of %s whose quorum is lost in flight', async path => {
  const { rig, cluster, one, other } = await twoClients('replica-3')
  cluster.stopClient(cluster.healer, true)
  await rig.finish(one.write('/f', 'old'))
  await rig.pass(5000)
  const loc = await rig.finish(path === '/f' ? other.loc(path) : other.free(path))
  cluster.stopBrick(2, false)
  await rig.finish(one.write(path, 'longer'))
  await rig.pass(5000)
  await cluster.startBrick(2)
  await rig.pass(10_000)
  const pending = other.graph.xlator('gv0-replicate-0').lookup(other.ctx, { loc })
  for (const index of [0, 1]) cluster.stopBrick(index, true)
  expect(errnoOf(await rig.finish(pending))).toBe(Errno.ENOTCONN)
})

it("shows a sharded file's new mode to the next holder of its lock", async () => {
  const volumeOptions = { 'features.shard': 'on' }
  const { rig, one, other } = await twoClients('replica-3', { volumeOptions })
  await rig.finish(one.write('/f', 'old'))
  const fd = await rig.finish(other.open('/f'))
  good(await rig.finish(one.setattr('/f', SetAttr.MODE, { mode: 0o600 })))
  const flock = { type: LockType.WRLCK, whence: 0, start: 0n, len: 0n, pid: 1, lkOwner: 'other' }
  good(await rig.finish(other.top.lk(other.ctx, { fd, command: LockCommand.SETLK, flock })))
  const synced = good(await rig.finish(other.top.fsync(other.ctx, { fd, datasync: false })))
  expect(synced.poststat.mode).toBe(0o100600)
})
