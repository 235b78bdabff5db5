/** The requests of a self-heal daemon that has nothing to heal. */

import { expect, it } from 'vitest'
import { DirectedVolume } from '../../directed.ts'
import { makePlan } from '../../plan.ts'

const POLLS = 12

it.each([
  [3, 'its own server', {}],
  [0, 'another server', { 'node-uuid': '00000000-0000-4000-8000-00000000beef' }],
])('sends %i requests in a poll to a brick of %s', async (requests, _, options) => {
  const plan = { ...makePlan(1, { shape: 'replica-3' }), clients: 0, options, volumeOptions: {} }
  const rig = await DirectedVolume.start(plan)
  const { network, healer } = rig.cluster
  await rig.pass(22_000)
  let sent = 0
  network.filter = (from, to, bytes) => {
    if (from !== healer.name || to !== 'brick-0') return true
    for (let at = 0; at < bytes.length; at += 4 + (bytes.readUInt32BE(at) & 0x7fff_ffff)) sent += 1
    return true
  }
  await rig.pass(POLLS * 5000)
  expect(sent).toBe(requests * POLLS)
})
