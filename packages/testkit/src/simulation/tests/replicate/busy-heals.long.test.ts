/** A heal shares a file with a writer that keeps its eager lock, although the bricks send no contention notices. */

import { OpenFlag } from '@ashlar/core'
import { expect, it } from 'vitest'
import { good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { patientPlan } from '../../lost-locks.ts'

/** A lock that sees no waiter is still released after 30 s. */
const HEAL_MS_MAX = 25_000

// Found by the torture test (seed 682125). A blocked healer waits on the first brick.
it.each([
  ['named', 'dispersed', 0],
  ['named', 'dispersed', 1],
  ['named', 'replica-3', 0],
  ['deleted', 'dispersed', 1],
  ['deleted', 'replica-3', 1],
])('heals a busy %s file on %s whose brick %i is stale', async (state, shape, stale) => {
  const plan = patientPlan(shape, { 'features.locks-notify-contention': 'off' })
  const rig = await DirectedVolume.start({ ...plan, sets: 1, limits: {} })
  const { cluster } = rig
  const { volume } = rig.client(0)
  cluster.stopBrick(stale, false)
  await rig.pass(100)
  await rig.finish(volume.write('/log', 'x'.repeat(4_000_000)))
  const fd = await rig.finish(volume.open('/log', OpenFlag.RDWR | OpenFlag.APPEND))
  if (state === 'deleted') good(await rig.finish(volume.unlink('/log')))
  const [healer] = cluster.healers
  const reasons = async () =>
    (await rig.finish(healer.info())).flatMap(({ entries }) => entries.map(each => each.reason))
  await cluster.startBrick(stale)
  const deadline = cluster.timeline.now + HEAL_MS_MAX
  const append = async () => {
    good(await rig.finish(volume.writeFd(fd, 'y'.repeat(700))))
    good(await rig.finish(volume.top.fsync(volume.ctx, { fd, datasync: true })))
    await rig.pass(100)
  }
  while (cluster.timeline.now < deadline) {
    for (let n = 0; n < 20; n++) await append()
    healer.healIndex()
  }
  expect(await reasons()).toEqual([])
})
