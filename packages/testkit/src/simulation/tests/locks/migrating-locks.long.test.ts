/** A connected holder keeps its POSIX lock while the file migrates under its concurrent calls. */

import { LockCommand, LockType } from '@ashlar/core'
import { describe, expect, it } from 'vitest'
import { SeededRandom } from '../../../seeded-random.ts'
import { errnoOf, good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { MIGRATE_DATA } from '../../oracle/claims.ts'
import { makePlan } from '../../plan.ts'
import { holdsData, rootOf } from '../../stored.ts'

const SEEDS = [1, 2, 3, 4, 5, 6, 7, 8]
const MIGRATIONS = 6

function lock({ top, ctx }, fd, command) {
  const { lkOwner } = ctx
  const flock = { type: LockType.WRLCK, whence: 0, start: 0n, len: 0n, pid: 1, lkOwner }
  return top.lk(ctx, { fd, command, flock })
}

describe.each([
  ['single bricks', { setSize: 1 }],
  ['replica 3', {}],
  ['disperse 2+1', { shape: 'dispersed-crash', disperse: { redundancy: 1, undoLog: 'sync' } }],
])('on %s', (_, sets) => {
  it.each(SEEDS)('no call of the holder fails, and the standby waits (seed %i)', async seed => {
    const plan = { ...makePlan(seed, { shape: 'replica-3' }), options: {}, timeouts: {}, ...sets }
    const rig = await DirectedVolume.start({ ...plan, sets: 2, clients: 3 })
    const { cluster } = rig
    const random = new SeededRandom(seed, 'calls')
    const [holder, standby, mover] = cluster.clients.map(({ volume }) => volume)
    let name = 'f'
    await rig.finish(holder.write(`/${name}`, 'text'))
    const fd = await rig.finish(holder.open(`/${name}`))
    good(await rig.finish(lock(holder, fd, LockCommand.SETLK)))
    const standbyFd = await rig.finish(standby.open(`/${name}`))
    const granted = lock(standby, standbyFd, LockCommand.SETLKW)

    const { top, ctx } = holder
    const calls = {
      read: () => top.readv(ctx, { fd, size: 4, offset: 0, flags: 0 }),
      write: () => holder.writeFd(fd, 'more'),
      fsync: () => top.fsync(ctx, { fd, datasync: false }),
      fstat: () => top.fstat(ctx, { fd }),
    }
    const failures = new Set()
    const pauseMsMax = [3, 10, 50][seed % 3]
    let isRunning = true
    const loops = Object.entries(calls).map(async ([kind, call]) => {
      while (isRunning) {
        const errno = errnoOf(await call())
        if (errno !== 0) failures.add(`${kind}: errno ${errno}`)
        await cluster.timeline.sleep(1 + random.integer(pauseMsMax))
      }
    })

    const place = () =>
      cluster.bricks.findIndex(
        brick => rootOf(brick).entries.has(name) && holdsData(rootOf(brick).child(name)),
      )
    for (let migrations = 0, renames = 0; migrations < MIGRATIONS; renames++) {
      expect(renames).toBeLessThan(20 * MIGRATIONS)
      const before = place()
      good(await rig.finish(mover.rename(`/${name}`, `/n${renames}`)))
      name = `n${renames}`
      await rig.finish(mover.setxattr(`/${name}`, { [MIGRATE_DATA]: Buffer.from('force') }))
      if (place() !== before) migrations++
    }
    isRunning = false
    await rig.finish(Promise.all(loops))
    expect([...failures]).toEqual([])
    expect(await rig.endsWithin(5000, granted)).toBe(false)
    fd.unref()
    good(await rig.finish(granted))
  })
})
