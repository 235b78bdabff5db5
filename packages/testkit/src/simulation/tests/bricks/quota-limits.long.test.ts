/** A quota limit is on the disks when its command has ended. */

import { Errno } from '@ashlar/core'
import { withRootLimit } from '@ashlar/glusterd/volumes'
import { expect, it } from 'vitest'
import { chooseLosses, DirectedVolume, LOSE_ALL } from '../../directed.ts'
import { makePlan } from '../../plan.ts'

it('keeps a limit that was raised just before a blackout', async () => {
  const rig = await DirectedVolume.start({
    ...makePlan(1, { shape: 'replica-3' }),
    fileSystem: 'btrfs',
  })
  const { cluster } = rig
  const { volume } = rig.client(0)
  await rig.finish(volume.write('/f', 'x'.repeat(8192)))
  cluster.publish(withRootLimit(cluster.definition, 4096))
  await rig.pass(40_000)
  await expect(rig.finish(volume.write('/g', 'data'))).rejects.toThrow(`errno ${Errno.EDQUOT}`)
  for (const { disk } of cluster.bricks) disk.files.syncAll()
  cluster.publish(withRootLimit(cluster.definition, 2 ** 30))
  await rig.pass(100)
  for (const [index, { disk }] of cluster.bricks.entries()) {
    chooseLosses(disk.files, LOSE_ALL)
    cluster.stopBrick(index, true)
  }
  for (const brick of cluster.bricks) await cluster.startBrick(brick)
  await rig.pass(1000)
  const other = (await cluster.addClient()).volume
  await rig.pass(20_000)
  await rig.finish(other.write('/g', 'data'))
  expect(await rig.finish(other.read('/g'))).toBe('data')
})
