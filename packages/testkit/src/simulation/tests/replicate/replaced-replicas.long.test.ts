/** A brick loses its copy of a file that a client has open, and a heal creates another. */

import { gfidText } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { expect, it } from 'vitest'
import { good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { patientPlan } from '../../lost-locks.ts'
import { differences, pendingHeals, treeOf } from '../../stored.ts'

const HEAL_MS = 700_000

it.each(['replica-3', 'dispersed'])('heals the later writes on %s', async shape => {
  const rig = await DirectedVolume.start({ ...patientPlan(shape), arbiter: false })
  const { cluster } = rig
  const [holder, other] = cluster.clients.map(({ volume }) => volume)
  const id = gfidText((await rig.finish(holder.write('/f', 'old'))).gfid)
  const fd = await rig.finish(holder.open('/f'))
  const write = async text => {
    good(await rig.finish(holder.writeFd(fd, text, 0)))
    good(await rig.finish(holder.top.fsync(holder.ctx, { fd, datasync: false })))
    await rig.pass()
  }
  await write('one')
  for (const path of ['f', `.glusterfs/${id.slice(0, 2)}/${id.slice(2, 4)}/${id}`])
    expect(sys.unlinkat(sys.AT_FDCWD, `/brick-1/data/${path}`)).toBe(0)
  for (const healer of cluster.healers) healer.healFull()
  await rig.pass(HEAL_MS)
  expect(treeOf(cluster.brick(1)).has('/f')).toBe(true)
  await write('new')
  const read = holder.top.readv(holder.ctx, { fd, size: 3, offset: 0, flags: 0 })
  expect(String(good(await rig.finish(read)).data)).toBe('new')
  await rig.pass(HEAL_MS)
  expect(differences(cluster)).toEqual([])
  expect(cluster.bricks.flatMap(pendingHeals)).toEqual([])
  cluster.stopBrick(0, false)
  expect(await rig.finish(other.read('/f'))).toBe('new')
})
