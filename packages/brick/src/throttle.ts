/**
 * Throttle: makes a brick's background work yield to its clients. Heals, rebalance and the brick
 * move read all that they crawl or copy, so spacing their reads bounds their load. A brick that
 * serves no client does not delay them.
 */

import { type Clock, delay, type Priority, SpecialPid } from '@ashlar/core'

/** Clients count as active for this long after a request of theirs was noticed. */
const ACTIVE_MS = 200
/** 128 MiB and 500 reads a second. */
const BYTES_PER_MS = (128 * 1024 * 1024) / 1000
const READ_MS_MIN = 2
/** Sizes come from the wire, and a heal waits with its locks held. */
const WAIT_MS_MAX = 2000

export class Throttle {
  /** Set by every request of a client, which is cheaper than reading the clock. */
  clientSeen = false
  readonly #clock: Clock
  #activeUntil = 0
  #nextReadAt = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Resolves when background work may read `bytes`. */
  turn(bytes: number): Promise<void> {
    const now = this.#clock.monotonic()
    if (this.clientSeen) this.#activeUntil = now + ACTIVE_MS
    this.clientSeen = false
    if (now >= this.#activeUntil) return Promise.resolve()
    const at = Math.min(Math.max(now, this.#nextReadAt), now + WAIT_MS_MAX)
    this.#nextReadAt = at + Math.max(READ_MS_MIN, bytes / BYTES_PER_MS)
    return at === now ? Promise.resolve() : delay(this.#clock, at - now)
  }
}

/** The priority of a request, by its pid. */
export function priorityOf(pid: number): Priority {
  if (pid >= 0 || pid === SpecialPid.GSYNCD) return 'client'
  if (pid === SpecialPid.DEFRAG) return 'rebalance'
  return pid === SpecialPid.NO_ROOT_SQUASH || pid === SpecialPid.SET_UTIME ? 'client' : 'heal'
}
