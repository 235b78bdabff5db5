/** Distribute grants a POSIX lock only if it knows that the file is still on the subvolume that has granted it. */

import { LockCommand, LockType } from '@ashlar/core'
import { describe, expect, it } from 'vitest'
import { good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { patientPlan } from '../../lost-locks.ts'
import { MIGRATE_DATA } from '../../oracle/claims.ts'
import { makePlan } from '../../plan.ts'
import { holdsData, rootOf } from '../../stored.ts'

/** GFS3_OP_STAT and GFS3_OP_FSTAT. */
const STATS = [1, 25]

function lockFd({ top, ctx }, fd, command = LockCommand.SETLK) {
  const flock = {
    type: LockType.WRLCK,
    whence: 0,
    start: 0n,
    len: 1n,
    pid: 1,
    lkOwner: ctx.lkOwner,
  }
  return top.lk(ctx, { fd, command, flock })
}

/** True if the lock has been granted, or found free. */
const isFree = (reply, command) =>
  reply.ok && (command !== LockCommand.GETLK || reply.flock.type === LockType.UNLCK)

it('does not grant a blocked lock on a brick that the file has left, if that brick then stops', async () => {
  const rig = await DirectedVolume.start({
    ...makePlan(1, { shape: 'distribute' }),
    sets: 2,
    clients: 3,
  })
  const { cluster } = rig
  const [holder, waiter, mover] = cluster.clients.map(({ volume }) => volume)
  await rig.finish(holder.write('/f', 'text'))
  good(await rig.finish(holder.rename('/f', '/a')))
  const hasData = brick => rootOf(brick).entries.has('a') && holdsData(rootOf(brick).child('a'))
  const source = cluster.bricks.find(hasData)
  const lock = async (volume, command) => lockFd(volume, await volume.open('/a'), command)
  good(await rig.finish(lock(holder, LockCommand.SETLK)))
  let isGranted = false
  void lock(waiter, LockCommand.SETLKW).then(({ ok }) => (isGranted = ok))
  await rig.pass(500)
  // The brick stops when the waiter checks whether the file is still there.
  cluster.network.filter = (from, to, bytes) => {
    const isProbe =
      from === 'client-1' && bytes.length > 28 && STATS.includes(bytes.readUInt32BE(24))
    if (isProbe && to === source.name && !hasData(source)) cluster.stopBrick(source, false)
    return true
  }
  await rig.finish(mover.setxattr('/a', { [MIGRATE_DATA]: Buffer.from('force') }))
  await rig.pass(10_000)
  expect(source.up).toBe(false)
  expect(isGranted).toBe(false)
})

describe.each([
  ['request', LockCommand.SETLK],
  ['query', LockCommand.GETLK],
])('a %s sees the holder of a migrated file', (_, command) => {
  it("although it has waited through the source's grace period", async () => {
    const rig = await DirectedVolume.start({ ...patientPlan('distribute'), sets: 2, clients: 3 })
    const { cluster } = rig
    const [dead, waiter, holder] = cluster.clients.map(({ volume }) => volume)
    await rig.finish(dead.write('/f', 'text'))
    good(await rig.finish(dead.rename('/f', '/a')))
    const source = cluster.bricks.find(brick => holdsData(rootOf(brick).child('a')))
    good(await rig.finish(lockFd(dead, await rig.finish(dead.open('/a')))))
    cluster.stopBrick(source, false)
    cluster.stopClient(rig.client(0), true)
    await cluster.startBrick(source)
    await rig.pass(4000)
    const waiting = lockFd(waiter, await rig.finish(waiter.open('/a')), command)
    await rig.pass(50)
    rig.client(1).pausedUntil = cluster.timeline.now + 8000
    good(await rig.finish(holder.setxattr('/a', { [MIGRATE_DATA]: Buffer.from('force') })))
    good(await rig.finish(lockFd(holder, await rig.finish(holder.open('/a')))))
    expect(isFree(await rig.finish(waiting), command)).toBe(false)
  })

  it.each([1, 2])('although its client knows only the first %i subvolumes', async sets => {
    const rig = await DirectedVolume.start({ ...patientPlan('distribute'), sets })
    const { volume: late } = rig.client(0)
    const fds = new Map()
    for (let count = 0; count < 8; count++)
      fds.set(`f${count}`, (await rig.finish(late.create(`/f${count}`))).fd)
    await rig.addSubvolume([rig.client(1)])
    await rig.rebalance()
    const { volume: holder } = rig.client(1)
    const moved = [...fds.keys()].find(name => rootOf(rig.cluster.brick(sets)).entries.has(name))
    good(await rig.finish(lockFd(holder, await rig.finish(holder.open(`/${moved}`)))))
    expect(isFree(await rig.finish(lockFd(late, fds.get(moved), command)), command)).toBe(false)
  })
})
