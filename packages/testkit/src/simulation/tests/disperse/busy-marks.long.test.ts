/** The dirty marks of a running dispersed client are no pending heals (torture seed 682125). */

import { expect, it } from 'vitest'
import { good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { healInfo } from '../../heal-info.ts'
import { patientPlan } from '../../lost-locks.ts'

it("distribute's unlock of a directory does not make its change look interrupted", async () => {
  const rig = await DirectedVolume.start(patientPlan('distributed-dispersed'))
  const { volume } = rig.client(0)
  good(await rig.finish(volume.mkdir('/a')))
  await rig.pass(5000)
  good(await rig.finish(volume.mkdir('/a/b')))
  await rig.pass(100)
  expect(await rig.finish(healInfo(rig.cluster))).toEqual([])
})

it("shard's unlock of a file does not make its change look interrupted", async () => {
  const plan = patientPlan('distributed-dispersed', { 'features.shard': 'on' })
  const rig = await DirectedVolume.start(plan)
  const { volume } = rig.client(0)
  await rig.finish(volume.write('/f', 'some data'))
  await rig.pass(5000)
  const loc = await rig.finish(volume.present('/f'))
  good(await rig.finish(volume.top.truncate(volume.ctx, { loc, offset: 4 })))
  await rig.pass(100)
  expect(await rig.finish(healInfo(rig.cluster))).toEqual([])
})
