/**
 * Data heal. Sinks are marked as healing and emptied, then rebuilt a window at a time under the
 * lock. Clients write to marked sinks too, so the file stays in use. The same pass verifies a
 * suspect file and repairs the fragments that fail. Facts: xlators/cluster/ec/src/ec-heal.c.
 */

import { Errno, errnoText, type Fd, type Inode, OpenFlag } from '@ashlar/core'
import { type ChildMask, NO_CHILDREN, where } from '../../shared/child-mask.ts'
import { HEAL_CTX } from '../../shared/heal/context.ts'
import { fragmentBytes } from '../combine.ts'
import type { DisperseSet } from '../disperse-set.ts'
import { ZERO } from '../format.ts'
import { BATCHED, type InodeLock } from '../inode-lock.ts'
import { readStripes, writeStripes } from '../stripes.ts'
import {
  brickNames,
  DISCONNECTED,
  firstFailure,
  locked,
  STOPPED,
  type Unhealed,
  unhealed,
} from './outcome.ts'

const WINDOW_UNIT_BYTES = 128 * 1024
/** The most that one brick reads or writes for a window. */
const FRAGMENT_BYTES_MAX = 1024 * 1024
const ZEROS = Buffer.alloc(64 * 1024)

/** The bricks to rebuild. A brick that missed only metadata changes keeps its fragment. */
export function dataSinks(set: DisperseSet, { states, good, initial }: InodeLock): ChildMask {
  const expected = fragmentBytes(set, initial.size)
  const outdated = where(set.count, index => {
    const state = states[index]
    if (state === undefined) return false
    const current = state.version[0] === initial.version[0] && state.size === initial.size
    const whole = !state.healing && (state.fragmentBytes ?? expected) === expected
    return !current || !whole || state.dirty[0] !== 0 || initial.suspect
  })
  return outdated & ~good
}

/**
 * Marks and empties the sinks, and cuts off what an interrupted write left past the end of the
 * file.
 */
export async function prepareSinks(
  set: DisperseSet,
  lock: InodeLock,
  sinks: ChildMask,
): Promise<Unhealed | undefined> {
  const { ctx, inode, states } = lock
  const marks = await set.addTo(sinks & ~lock.healing, ctx, inode, () => ({
    version: ZERO,
    healing: 1,
  }))
  const unmarked = firstFailure(set, marks, 'mark its fragment')
  if (unmarked !== undefined) return unmarked
  const fd = set.self.anonymousFd(inode, OpenFlag.RDWR)
  const offset = fragmentBytes(set, lock.size)
  const emptied = await set.onAll(sinks, child => child.ftruncate(ctx, { fd, offset: 0 }))
  const long = lock.good & where(set.count, index => (states[index]?.fragmentBytes ?? 0) > offset)
  const sized = await set.onAll(sinks | long, child => child.ftruncate(ctx, { fd, offset }))
  return firstFailure(set, emptied, 'truncate') ?? firstFailure(set, sized, 'truncate')
}

/**
 * Heals the first `size` bytes, and flushes `bricks`. Clients have written anything beyond to the
 * sinks.
 */
export async function rebuild(
  set: DisperseSet,
  inode: Inode,
  job: { size: number; sinks: ChildMask; bricks: ChildMask; stopped: () => boolean },
): Promise<Unhealed | undefined> {
  const wanted = set.options['self-heal-window-size'] * WINDOW_UNIT_BYTES
  const windowBytes = set.stripeFloor(Math.min(wanted, FRAGMENT_BYTES_MAX * set.dataCount))
  const window = Buffer.allocUnsafe(Math.min(windowBytes, set.stripeCeiling(job.size)))
  const fd = set.self.anonymousFd(inode, OpenFlag.RDWR)
  for (let offset = 0; offset < job.size; offset += windowBytes) {
    if (job.stopped()) return STOPPED
    const failed = await locked(set, inode, lock =>
      healWindow(set, lock, fd, job.sinks, offset, window),
    )
    if (failed !== undefined) return failed
  }
  const synced = await set.onAll(job.bricks, child =>
    child.fsync(HEAL_CTX, { fd, datasync: false, xdata: BATCHED }),
  )
  return firstFailure(set, synced, 'flush')
}

async function healWindow(
  set: DisperseSet,
  lock: InodeLock,
  fd: Fd,
  sinks: ChildMask,
  offset: number,
  window: Buffer,
): Promise<Unhealed | undefined> {
  const lost = sinks & ~lock.healing
  if (lost !== NO_CHILDREN) return unhealed(Errno.ENOTCONN, `${brickNames(set, lost)} failed`)
  if (offset >= lock.size) return undefined
  const data = window.subarray(0, set.stripeCeiling(lock.size) - offset)
  const request = { ctx: lock.ctx, fd, offset, data }
  const read = await readStripes(set, lock, request)
  if (!read.ok) {
    const range = `bytes ${offset} to ${Math.min(offset + data.length, lock.size) - 1}`
    return unhealed(read.errno, `${range} cannot be decoded: ${errnoText(read.errno)}`)
  }
  if (!lock.intact) return DISCONNECTED
  let targets = read.damaged & lock.good
  const padding = data.subarray(lock.size - offset)
  if (!isAllZero(padding)) targets = lock.good
  padding.fill(0)
  // An emptied sink reads as zeros already, and stays sparse.
  if (targets !== NO_CHILDREN || !isAllZero(data)) targets |= sinks
  if (targets === NO_CHILDREN) return undefined
  return firstFailure(set, await writeStripes(set, targets, request), 'write')
}

function isAllZero(data: Buffer): boolean {
  for (let at = 0; at < data.length; at += ZEROS.length) {
    const part = data.subarray(at, at + ZEROS.length)
    if (!part.equals(ZEROS.subarray(0, part.length))) return false
  }
  return true
}
