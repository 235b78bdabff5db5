/** A client that still takes its set for in sync meets a replica that a name heal has just created, without xattrs. */

import { entryLoc } from '@ashlar/core'
import { expect, it } from 'vitest'
import { good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { patientPlan } from '../../lost-locks.ts'
import { rootOf } from '../../stored.ts'

async function start(shape, features) {
  const plan = {
    ...patientPlan(shape, features),
    arbiter: false,
    options: { 'read-hash-mode': '0' },
  }
  const rig = await DirectedVolume.start(plan)
  const { cluster } = rig
  const [one, other] = cluster.clients.map(({ volume }) => volume)
  cluster.stopClient(cluster.healer, true)
  const { volume: healing } = await cluster.addClient()
  cluster.network.set('client-0', 'brick-0', 'cut')
  await rig.pass(3000)
  await rig.finish(other.lookup('/missing'))
  await rig.pass(50)
  await rig.finish(one.write('/f', 'old'))
  const { graph, ctx } = healing
  const loc = entryLoc(graph.inodes.root, 'f', graph.inodes.create())
  good(await rig.finish(graph.xlator('gv0-replicate-0').lookup(ctx, { loc })))
  expect(rootOf(cluster.brick(0)).child('f').content.cached.size).toBe(0)
  return { rig, plan, one, other }
}

it('does not write to a sharded file as to a plain one', async () => {
  const { rig, plan, one, other } = await start('replica-3', { 'features.shard': 'on' })
  const fd = await rig.finish(other.open('/f'))
  good(await rig.finish(other.writeFd(fd, 'new', 2 * plan.blockBytes)))
  good(await rig.finish(other.top.fsync(other.ctx, { fd, datasync: false })))
  await rig.pass(3000)
  expect((await rig.finish(one.read('/f'))).slice(2 * plan.blockBytes)).toBe('new')
})

it('does not take a striped file for damaged', async () => {
  const { rig, other } = await start('striped', {})
  expect(good(await rig.finish(other.lookup('/f'))).stat.size).toBe(3)
})
