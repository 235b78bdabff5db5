/** Distribute grants a POSIX lock only if it knows that the file is still on the subvolume that has granted it. */

import { LockCommand, LockType } from '@ashlar/core'
import { expect, it } from 'vitest'
import { good } from '../test-volume.ts'
import { DirectedVolume } from './directed.ts'
import { MIGRATE_DATA } from './oracle/claims.ts'
import { makePlan } from './plan.ts'
import { holdsData, rootOf } from './stored.ts'

/** GFS3_OP_STAT and GFS3_OP_FSTAT. */
const STATS = [1, 25]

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
  const lock = async (volume, command) => {
    const { top, ctx } = volume
    const flock = {
      type: LockType.WRLCK,
      whence: 0,
      start: 0n,
      len: 1n,
      pid: 1,
      lkOwner: ctx.lkOwner,
    }
    return top.lk(ctx, { fd: await volume.open('/a'), command, flock })
  }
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
