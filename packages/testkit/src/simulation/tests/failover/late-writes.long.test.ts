/** A write that has failed with a ping timeout does not arrive when the partition ends. */

import { Errno, OpenFlag } from '@ashlar/core'
import { expect, it } from 'vitest'
import { Task } from '../../../kernel/task.ts'
import { errnoOf, good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { patientPlan } from '../../lost-locks.ts'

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

// Found by simulation (seed 6103445).
it("keeps the later write of the mount's next process", async () => {
  const rig = await DirectedVolume.start({
    ...patientPlan('distribute'),
    sets: 1,
    timeouts: { 'ping-timeout': '5' },
    volumeOptions: { 'performance.write-behind': 'off' },
  })
  const { cluster } = rig
  const client = await rig.mount()
  const task = new Task(client.mount.kernel)
  const write = (fd, text) => task.write(fd, Buffer.from(text), 0)
  const open = () => rig.finish(task.open('/f', OpenFlag.RDWR | OpenFlag.CREAT))
  const fd = await open()
  await rig.finish(write(fd, 'first'))
  await rig.pass(3000)
  const release = cluster.network.hold(client.name, cluster.brick(0).name)
  const late = write(fd, 'stale').catch(({ errno }) => Math.abs(errno))
  await rig.pass(3000)
  expect(await rig.finish(client.mount.handOver())).toBeUndefined()
  expect(await late).toBe(Errno.ENOTCONN)
  await rig.finish(write(await open(), 'newer'))
  release()
  await rig.pass(10_000)
  expect(await rig.finish(rig.client(0).volume.read('/f'))).toBe('newer')
})
