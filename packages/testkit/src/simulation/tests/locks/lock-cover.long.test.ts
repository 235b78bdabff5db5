/** A new POSIX lock must survive the loss of any one brick, even if one brick has refused it at first. */

import { Errno, LockCommand, LockType } from '@ashlar/core'
import { expect, it } from 'vitest'
import { errnoOf, good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { patientPlan, setLinks } from '../../lost-locks.ts'

function lock({ top, ctx }, fd, type = LockType.WRLCK) {
  const flock = { type, whence: 0, start: 0n, len: 1n, pid: 1, lkOwner: ctx.lkOwner }
  return top.lk(ctx, { fd, command: LockCommand.SETLK, flock })
}

async function start() {
  const rig = await DirectedVolume.start({ ...patientPlan('replica-3'), arbiter: false })
  const [own, other] = rig.cluster.clients.map(({ volume }) => volume)
  await rig.finish(own.write('/f', 'text'))
  await rig.pass(5000)
  const [fd, otherFd] = await rig.finish(Promise.all([own.open('/f'), other.open('/f')]))
  good(await rig.finish(lock(other, otherFd)))
  const writeWithoutFirstBrick = async () => {
    setLinks(rig, rig.client(0), 'silent', [rig.cluster.brick(0)])
    await rig.pass(60_000)
    return errnoOf(await rig.finish(own.writeFd(fd, 'new', 0)))
  }
  return { rig, cluster: rig.cluster, own, other, fd, otherFd, writeWithoutFirstBrick }
}

it('covers a brick that is waiting for a dead holder', async () => {
  const { rig, cluster, own, fd, writeWithoutFirstBrick } = await start()
  cluster.stopBrick(1, false)
  cluster.stopClient(rig.client(1), true)
  await cluster.startBrick(1)
  await rig.pass(5000)
  good(await rig.finish(lock(own, fd)))
  expect(await writeWithoutFirstBrick()).toBe(0)
})

it("covers a brick that gets the previous holder's unlock late", async () => {
  const { rig, cluster, own, other, fd, otherFd, writeWithoutFirstBrick } = await start()
  const deliver = cluster.network.hold(rig.client(1).name, cluster.brick(1).name)
  void lock(other, otherFd, LockType.UNLCK)
  await rig.pass(20)
  void cluster.timeline.sleep(15).then(deliver)
  good(await rig.finish(lock(own, fd)))
  expect(await writeWithoutFirstBrick()).toBe(0)
})

it('leaves a waiting brick to the holder if the others refuse', async () => {
  const { rig, cluster, own, other, fd, otherFd } = await start()
  setLinks(rig, rig.client(1), 'silent', [cluster.brick(1)])
  cluster.stopBrick(1, false)
  await cluster.startBrick(1)
  await rig.pass(5000)
  expect(errnoOf(await rig.finish(lock(own, fd)))).toBe(Errno.EAGAIN)
  cluster.stopBrick(0, false)
  setLinks(rig, rig.client(1), 'good')
  await rig.pass(20_000)
  good(await rig.finish(other.writeFd(otherFd, 'new', 0)))
})
