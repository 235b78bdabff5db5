/** Files that no data transaction has touched, or that have no name any more. */

import { MDATA_KEY } from '@ashlar/brick'
import { describe, expect, it } from 'vitest'
import { good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { patientPlan } from '../../lost-locks.ts'
import { differences, rootOf } from '../../stored.ts'

describe.each(['replica-3', 'arbiter', 'dispersed'] as const)(
  'the times of a new, empty file on %s',
  shape => {
    async function start(down?: number) {
      const disperse =
        shape === 'dispersed' ? { redundancy: 1, undoLog: 'sync' as const } : undefined
      const rig = await DirectedVolume.start({ ...patientPlan(shape), setSize: 3, disperse })
      const { cluster } = rig
      if (down !== undefined) cluster.stopBrick(down, false)
      good(await rig.finish(rig.client(0).volume.mknod('/f')))
      await rig.pass(5000)
      for (const { disk } of cluster.bricks) disk.files.syncAll()
      cluster.stopBrick(1, true)
      // The power failure has kept the file, and undone the later change that stored its times.
      expect(rootOf(cluster.brick(1)).child('f').xattrs.delete(MDATA_KEY)).toBe(true)
      const healed = async () => {
        await rig.pass(5000)
        for (const brick of cluster.bricks) await cluster.startBrick(brick)
        await rig.pass()
        return differences(cluster)
      }
      return { cluster, healed }
    }

    it('are restored on a brick that has lost power', async () => {
      expect(await (await start()).healed()).toEqual([])
    })

    it('are restored there although a third brick lacks the file', async () => {
      expect(await (await start(2)).healed()).toEqual([])
    })

    it('are equal after a blackout in which the bricks have lost their histories', async () => {
      const { cluster, healed } = await start()
      for (const brick of cluster.bricks) {
        cluster.stopBrick(brick, true)
        rootOf(brick).child('.glusterfs').child('history').entries.clear()
      }
      expect(await healed()).toEqual([])
    })
  },
)

it('heal info lists a deleted, open file that a replica has missed a write of', async () => {
  const rig = await DirectedVolume.start(patientPlan('replica-3'))
  const { cluster } = rig
  const { volume } = rig.client(0)
  const { fd } = await rig.finish(volume.create('/f'))
  good(await rig.finish(volume.unlink('/f')))
  await rig.pass(3000)
  cluster.network.set(rig.client(0).name, 'brick-2', 'cut')
  cluster.network.set(cluster.healer.name, 'brick-2', 'cut')
  good(await rig.finish(volume.writeFd(fd, 'new')))
  await rig.pass(3000)
  const [first] = await rig.finish(cluster.healers[0].info())
  expect(first.entries).toMatchObject([{ gfid: fd.inode.gfid }])
})
