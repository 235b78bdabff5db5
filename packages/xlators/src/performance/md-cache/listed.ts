/** Listed entries: the type and the limits that md-cache's prefetchers share. */

import {
  type Clock,
  type Dict,
  type DirentPlus,
  type Gfid,
  type Iatt,
  NULL_GFID,
  type Timer,
} from '@ashlar/core'

/** Size of one readdirp in bytes, as GlusterFS counts them. */
export const PIECE_BYTES = 128 * 1024
/**
 * Maximum age of prefetched attributes. A longer md-cache timeout relies on upcalls, which bricks
 * need not send for files that were only listed.
 */
export const ATTRIBUTES_MS_MAX = 1000
/** The pause after a prefetch that went unused. It doubles each time. */
export const BACKOFF_FIRST_MS = 5000
export const BACKOFF_MAX_MS = 600_000
/** Maximum number of entries in `RecentEntries`. Further ones are not stored. */
export const RECENT_ENTRIES_MAX = 20_000

/** An entry with its attributes, as it was at `at` (monotonic) or later. */
export interface Listed {
  readonly stat: Iatt
  readonly dict: Dict | undefined
  readonly at: number
  /** How many of md-cache's wanted xattrs were requested. That list only grows at its end. */
  readonly xattrs: number
}

/** The entries that readdirps have returned within `ATTRIBUTES_MS_MAX`, by gfid. */
export class RecentEntries {
  readonly #clock: Clock
  readonly #entries = new Map<Gfid, Listed>()
  #expiry: Timer | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get size(): number {
    return this.#entries.size
  }

  add(entries: readonly DirentPlus[], at: number): void {
    for (const { stat } of entries) {
      if (this.#entries.size >= RECENT_ENTRIES_MAX) break
      if (stat.isEmpty || stat.gfid === NULL_GFID) continue
      this.#entries.set(stat.gfid, { stat, dict: undefined, at, xattrs: 0 })
    }
    this.#scheduleExpiry()
  }

  /** Removes the entry, and returns it if it is young enough. */
  take(gfid: Gfid): Listed | undefined {
    const entry = this.#entries.get(gfid)
    this.#entries.delete(gfid)
    return entry !== undefined && entry.at > this.#oldest() ? entry : undefined
  }

  clear(): void {
    this.#entries.clear()
    this.#expiry?.cancel()
    this.#expiry = undefined
  }

  #oldest(): number {
    return this.#clock.monotonic() - ATTRIBUTES_MS_MAX
  }

  #scheduleExpiry(): void {
    if (this.#expiry !== undefined || this.#entries.size === 0) return
    this.#expiry = this.#clock.after(ATTRIBUTES_MS_MAX, () => {
      this.#expiry = undefined
      const oldest = this.#oldest()
      for (const [gfid, { at }] of this.#entries) if (at <= oldest) this.#entries.delete(gfid)
      this.#scheduleExpiry()
    })
  }
}
