/** A write that has failed with a ping timeout does not arrive when the partition ends. */

import { Errno } from '@ashlar/core'
import { expect, it } from 'vitest'
import { errnoOf, good } from '../test-volume.ts'
import { DirectedVolume } from './directed.ts'
import { patientPlan } from './lost-locks.ts'

it.each(['replica-3', 'distribute'])("keeps another client's later write on %s", async shape => {
  const rig = await DirectedVolume.start({
    ...patientPlan(shape),
    timeouts: { 'ping-timeout': '5' },
  })
  const { bricks, network, clients } = rig.cluster
  const [one, other] = clients.map(({ volume }) => volume)
  await rig.finish(one.write('/f', 'first'))
  const fds = await rig.finish(Promise.all([one, other].map(volume => volume.open('/f'))))
  await rig.pass(3000)
  for (let poll = 0; poll < 2; poll++) await rig.finish(one.top.fstat(one.ctx, { fd: fds[0] }))
  for (const { name } of bricks) network.set('client-0', name, 'silent')
  expect(errnoOf(await rig.finish(one.writeFd(fds[0], 'stale')))).toBe(Errno.ENOTCONN)
  good(await rig.finish(other.writeFd(fds[1], 'newer')))
  good(await rig.finish(other.top.fsync(other.ctx, { fd: fds[1], datasync: false })))
  await rig.pass(3000)
  for (const { name } of bricks) network.set('client-0', name, 'good')
  await rig.pass(10_000)
  expect(await rig.finish(other.read('/f'))).toBe('newer')
})
