/** UnlockTimes: when each inode has last had an inodelk. A forgotten time is replaced by a later one. */

import { type Env, type Gfid, isAtLimit } from '@ashlar/core'

/** Longer than any request takes that is worth judging. */
const REPORTED_MS_MAX = 60_000

export class UnlockTimes {
  readonly #env: Env
  readonly #times = new Map<Gfid, number>()
  /** The time of every inode that has none of its own. */
  #clearedAt: number

  constructor(env: Env) {
    this.#env = env
    this.#clearedAt = env.clock.monotonic()
  }

  /** The inode has lost its last inodelk. */
  unlocked(gfid: Gfid): void {
    const now = this.#env.clock.monotonic()
    if (isAtLimit(this.#env, 'recentUnlocks', this.#times.size)) {
      this.#times.clear()
      this.#clearedAt = now
    } else this.#times.set(gfid, now)
  }

  /** For an inode without an inodelk: the value of `UNLOCKED_MS`. */
  msSince(gfid: Gfid): number {
    const elapsed = this.#env.clock.monotonic() - (this.#times.get(gfid) ?? this.#clearedAt)
    return Math.min(Math.floor(elapsed), REPORTED_MS_MAX)
  }
}
