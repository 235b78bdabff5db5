/**
 * RebalancePacer: makes rebalance yield to clients. Every migration reads its file, so spacing the
 * reads bounds all its load. A brick that serves no client does not delay them.
 */

import { type Clock, delay } from '@ashlar/core'

/** Clients count as active for this long after a request of theirs was noticed. */
const ACTIVE_MS = 200
/** 128 MiB and 500 reads a second. */
const BYTES_PER_MS = (128 * 1024 * 1024) / 1000
const READ_MS_MIN = 2

export class RebalancePacer {
  /** Set by every request of a client, which is cheaper than reading the clock. */
  clientSeen = false
  readonly #clock: Clock
  #activeUntil = 0
  #nextReadAt = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Resolves when a rebalance process may read `bytes`. */
  turn(bytes: number): Promise<void> {
    const now = this.#clock.monotonic()
    if (this.clientSeen) this.#activeUntil = now + ACTIVE_MS
    this.clientSeen = false
    if (now >= this.#activeUntil) return Promise.resolve()
    const at = Math.max(now, this.#nextReadAt)
    this.#nextReadAt = at + Math.max(READ_MS_MIN, bytes / BYTES_PER_MS)
    return at === now ? Promise.resolve() : delay(this.#clock, at - now)
  }
}
