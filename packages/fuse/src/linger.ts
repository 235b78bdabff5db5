/**
 * Busy polling. After a reply, a sequential program's next request often arrives within
 * microseconds, while sleeping and waking take tens of them. The device is therefore read in a
 * short loop before returning to the event loop.
 *
 * A miss wastes CPU time, so polling runs only while it mostly hits, only when nothing else is in
 * progress, and for a bounded time per event-loop tick.
 */

import type { Clock } from '@ashlar/core'

/**
 * Maximum duration of one wait: the time for a program on a sleeping core to send its next call.
 */
const LINGER_MS = 0.1
/** Maximum number of waits per event-loop tick. */
const PER_TURN = 32
/** Hits add credit and misses subtract it. Polling is on while the credit is positive. */
const CREDIT_MAX = 8
const CREDIT_MISS = 2
/** Without credit, one wait in this many still polls, to detect a change of workload. */
const RETRY_EVERY = 16

export class Linger {
  readonly #clock: Clock
  readonly #poll: () => boolean
  #credit = CREDIT_MAX
  #left = PER_TURN
  #skipped = 0
  #turnAsked = false

  /** `poll` handles one pending request, and returns false if there is none. */
  constructor(clock: Clock, poll: () => boolean) {
    this.#clock = clock
    this.#poll = poll
  }

  /** Waits for the next request, unless that is not worth it. */
  wait(): void {
    if (this.#left === 0) return
    if (this.#credit <= 0) {
      this.#skipped += 1
      if (this.#skipped < RETRY_EVERY) return
      this.#skipped = 0
    }
    this.#left -= 1
    if (!this.#turnAsked) {
      this.#turnAsked = true
      setImmediate(() => {
        this.#turnAsked = false
        this.#left = PER_TURN
      })
    }
    const until = this.#clock.monotonic() + LINGER_MS
    do {
      if (this.#poll()) {
        this.#credit = Math.min(CREDIT_MAX, this.#credit + 1)
        return
      }
    } while (this.#clock.monotonic() < until)
    this.#credit = Math.max(-CREDIT_MAX, this.#credit - CREDIT_MISS)
  }
}
