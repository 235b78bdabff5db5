/** HeldLocks: a record of granted POSIX locks, from which they can be requested again. */

import { extensionKey, OF_OWN_LOCKS } from '../base/extension-keys.ts'
import { type Flock, LockType } from '../fops/fops.ts'

/**
 * The xattr that migrates locks to a new connection (`GF_XATTR_LOCKINFO_KEY`). It is read from an
 * fd of the old connection and written to an fd of the new one. The value is a dict in the old
 * serialized form that maps brick names to fd numbers.
 */
export const LOCK_INFO = 'trusted.glusterfs.lockinfo'
/**
 * Ashlar xdata key: migrate only granted locks, and leave blocked requests on the old connection.
 * Their caller has retried or cancelled them, and would never release a lock that they obtained.
 */
export const ONLY_GRANTED = extensionKey('only-granted', OF_OWN_LOCKS)
/**
 * On a request for a lock: the client's previous graph has just confirmed that it holds the lock. A
 * brick grants it even while it waits for earlier holders, as the destination of a move does. A set also
 * sends it for a new lock that a quorum has granted.
 */
export const LOCK_CARRIED = extensionKey('lock-carried', OF_OWN_LOCKS)

/** The request that releases a lock. */
export function unlockOf<L extends Flock>(lock: L): L {
  return { ...lock, type: LockType.UNLCK }
}

/** End of a range that goes to the end of the file. */
const END = (1n << 63n) - 1n

interface Range<L> {
  readonly flock: L
  readonly start: bigint
  /** Exclusive. */
  readonly end: bigint
}

/** The parts of a split lock keep the further fields of `L`. */
export class HeldLocks<L extends Flock = Flock> {
  #ranges: Range<L>[] = []

  get size(): number {
    return this.#ranges.length
  }

  /**
   * Records a granted request: a lock replaces the owner's overlapping ranges; UNLCK removes them.
   */
  granted(flock: L): void {
    const start = flock.start
    const end = flock.len === 0n ? END : start + flock.len
    const kept: Range<L>[] = []
    for (const range of this.#ranges) {
      const apart = range.end <= start || range.start >= end
      if (apart || range.flock.lkOwner !== flock.lkOwner) {
        kept.push(range)
        continue
      }
      if (range.start < start) kept.push({ ...range, end: start })
      if (range.end > end) kept.push({ ...range, start: end })
    }
    if (flock.type !== LockType.UNLCK) kept.push({ flock, start, end })
    this.#ranges = kept
  }

  /** Drops all locks of an owner that has closed the file. */
  closed(lkOwner: string): void {
    this.#ranges = this.#ranges.filter(range => range.flock.lkOwner !== lkOwner)
  }

  remove(matches: (flock: L) => boolean): void {
    this.#ranges = this.#ranges.filter(range => !matches(range.flock))
  }

  /** The locks to reacquire. */
  locks(): L[] {
    return this.#ranges.map(({ flock, start, end }) => ({
      ...flock,
      start,
      len: end === END ? 0n : end - start,
    }))
  }
}

/** The locks of the range's owner that overlap it. */
export function overlappingLocks<L extends Flock>(held: readonly L[], range: Flock): L[] {
  const precedes = (one: Flock, other: Flock): boolean =>
    one.len !== 0n && one.start + one.len <= other.start
  return held.filter(
    lock => lock.lkOwner === range.lkOwner && !precedes(lock, range) && !precedes(range, lock),
  )
}

/** The parts of `range` on which its owner has no lock. */
export function unheldParts(held: readonly Flock[], range: Flock): Flock[] {
  const parts = new HeldLocks()
  parts.granted(range)
  for (const lock of held) parts.granted(unlockOf(lock))
  return parts.locks()
}

/** What undoes the grant of `range` to an owner that had `held`: locks to request again, and unlocks. */
export function undoOfGrant<L extends Flock>(
  held: readonly L[],
  range: Flock,
): { replaced: L[]; unlocks: Flock[] } {
  return {
    replaced: overlappingLocks(held, range).filter(({ type }) => type !== range.type),
    unlocks: unheldParts(held, range).map(unlockOf),
  }
}
