/**
 * HeldLocks: the POSIX locks granted through one fd, recorded so that they can be reacquired. A
 * brick drops a client's locks with its connection, and a graph switch creates new connections.
 */

import { extensionKey, OF_OWN_LOCKS } from './extension-keys.ts'
import { type Flock, LockType } from './fops.ts'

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

/** End of a range that goes to the end of the file. */
const END = (1n << 63n) - 1n

interface Range {
  readonly flock: Flock
  readonly start: bigint
  /** Exclusive. */
  readonly end: bigint
}

export class HeldLocks {
  #ranges: Range[] = []

  get size(): number {
    return this.#ranges.length
  }

  /**
   * Records a granted request: a lock replaces the owner's overlapping ranges; UNLCK removes them.
   */
  granted(flock: Flock): void {
    const start = flock.start
    const end = flock.len === 0n ? END : start + flock.len
    const kept: Range[] = []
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

  /** True if a lock returned by `locks` is still held unchanged. */
  has(flock: Flock): boolean {
    return this.locks().some(
      each =>
        each.lkOwner === flock.lkOwner &&
        each.type === flock.type &&
        each.start === flock.start &&
        each.len === flock.len,
    )
  }

  /** The locks to reacquire. */
  locks(): Flock[] {
    return this.#ranges.map(({ flock, start, end }) => ({
      ...flock,
      start,
      len: end === END ? 0n : end - start,
    }))
  }
}
