/** Files that no data transaction has touched, or that have no name any more. */

import { MDATA_KEY } from '@ashlar/brick'
import { expect, it } from 'vitest'
import { good } from '../test-volume.ts'
import { DirectedVolume } from './directed.ts'
import { patientPlan } from './lost-locks.ts'
import { differences, rootOf } from './stored.ts'

it('restores the times of a new, empty file on a replica that has lost power', async () => {
  const rig = await DirectedVolume.start(patientPlan('replica-3'))
  const { cluster } = rig
  const { fd } = await rig.finish(rig.client(0).volume.create('/f'))
  fd.unref()
  await rig.pass(5000)
  cluster.brick(1).disk.files.syncAll()
  cluster.stopBrick(1, true)
  // The power failure has kept the file, and undone the later change that stored its times.
  expect(rootOf(cluster.brick(1)).child('f').xattrs.delete(MDATA_KEY)).toBe(true)
  await rig.pass(5000)
  await cluster.startBrick(1)
  await rig.pass()
  expect(differences(cluster)).toEqual([])
})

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
