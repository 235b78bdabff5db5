/** The wait for an absent brick ends `absent-brick-timeout` after the brick went down. */

import { changed } from '@ashlar/glusterd/volumes'
import { expect, test } from 'vitest'
import { DirectedVolume } from '../../directed.ts'
import { makePlan, type Plan } from '../../plan.ts'

const REPLICA = {
  ...makePlan(1, { shape: 'replica-3' }),
  clients: 1,
  options: { 'absent-brick-timeout': '60' },
}
const DISPERSE = { ...REPLICA, shape: 'dispersed', disperse: { redundancy: 1, undoLog: 'sync' } }

test('a graph switch does not prolong it', async () => {
  const rig = await DirectedVolume.start(DISPERSE as Plan)
  const { cluster } = rig
  const client = rig.client(0)
  cluster.stopClient(cluster.healer, true)
  cluster.stopBrick(2, false)
  await rig.pass(1000)
  await rig.finish(client.volume.write('/f', 'current'))
  await rig.pass(3000)
  cluster.stopBrick(0, false)
  const downAt = cluster.timeline.now
  await cluster.startBrick(2)
  await rig.pass(40_000)
  const { graph } = client.process
  const options = new Map([...cluster.definition.options, ['performance.open-behind', 'on']])
  cluster.publish(changed(cluster.definition, { options }))
  await rig.finish(cluster.update(client))
  expect(client.process.graph).not.toBe(graph)
  await expect(rig.finish(client.volume.read('/f'))).rejects.toThrow(/errno/)
  expect(Math.round((cluster.timeline.now - downAt) / 5000) * 5).toBe(60)
})
