/** RecentRemovals: the inodes whose last name a client has just removed (`JUST_REMOVED`). Only memory has them. */

import { claimsToHeal, type Ctx, type Env, type Gfid, isAtLimit } from '@ashlar/core'

/** A removal has reached the other bricks of the set by then, or has failed there. */
const REMEMBERED_MS = 60_000

export class RecentRemovals {
  readonly #env: Env
  /** The times of the removals, in two generations. */
  #newer = new Map<Gfid, number>()
  #older = new Map<Gfid, number>()

  constructor(env: Env) {
    this.#env = env
  }

  /** A heal also removes inodes that live on under another name. */
  add(ctx: Ctx, gfid: Gfid): void {
    if (isAtLimit(this.#env, 'recentRemovals', this.#newer.size))
      [this.#older, this.#newer] = [this.#newer, new Map<Gfid, number>()]
    this.#newer.set(
      gfid,
      claimsToHeal(ctx) ? Number.NEGATIVE_INFINITY : this.#env.clock.monotonic(),
    )
  }

  has(gfid: Gfid): boolean {
    const at = this.#newer.get(gfid) ?? this.#older.get(gfid)
    return at !== undefined && this.#env.clock.monotonic() - at < REMEMBERED_MS
  }
}
