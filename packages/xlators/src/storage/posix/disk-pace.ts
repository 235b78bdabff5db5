/**
 * DiskPace: decides whether small uncached reads run on the event loop. A worker thread costs two
 * wake-ups, about as much as a read from a fast disk, but a slow disk must not block the loop. So
 * an occasional read is timed on the loop; while those are fast, all small reads run there.
 */

import type { Clock } from '@ashlar/core'

/** Larger reads always go to a worker thread. */
const SMALL_BYTES = 16 * 1024
/** A read that takes less than this is fast. */
const QUICK_MS = 0.3
/** The score from which the disk counts as fast, and its maximum. Each fast read adds one. */
const TRUST = 4
const TRUST_MAX = 16
/** The penalty for a slower read, which a busy processor also causes now and then. */
const QUICK_ONES_PER_SLOW = 4
/** One in this many reads for worker threads is timed on the loop instead. */
const READS_PER_TRY = 8
/** After a read that takes longer than this, none is tried for `SLOW_FOR_MS`. */
const SLOW_MS = 4
const SLOW_FOR_MS = 1000

export class DiskPace {
  readonly #clock: Clock
  #trust = 0
  #reads = 0
  #slowUntil = Number.NEGATIVE_INFINITY

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** True if reads of this size run on the loop, cached or not. */
  isQuick(size: number): boolean {
    return this.#trust >= TRUST && size <= SMALL_BYTES
  }

  /** True if an uncached read of this size should be tried on the loop. */
  isTried(size: number): boolean {
    if (size > SMALL_BYTES) return false
    if (this.#trust > 0) return true
    this.#reads += 1
    return this.#reads % READS_PER_TRY === 0 && this.#clock.monotonic() >= this.#slowUntil
  }

  /** Runs a read that may be uncached, and updates the score from its duration. */
  measured(read: () => number): number {
    const start = this.#clock.monotonic()
    const result = read()
    this.#took(this.#clock.monotonic() - start)
    return result
  }

  #took(ms: number): void {
    if (ms < QUICK_MS) this.#trust = Math.min(TRUST_MAX, this.#trust + 1)
    else if (ms <= SLOW_MS) this.#trust = Math.max(0, this.#trust - QUICK_ONES_PER_SLOW)
    else {
      this.#trust = 0
      this.#slowUntil = this.#clock.monotonic() + SLOW_FOR_MS
    }
  }
}
