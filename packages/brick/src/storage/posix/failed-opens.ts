/**
 * FailedOpens: the files that a client has tried to open although the brick lacked them. The client has such a file open
 * on other bricks, and repeats its attempt only now and then. Meanwhile a heal can create the file here.
 */

import { type Env, type Gfid, isAtLimit } from '@ashlar/core'

export class FailedOpens {
  readonly #env: Env
  /** The time of each file's last attempt, in two generations. */
  #newer = new Map<Gfid, number>()
  #older = new Map<Gfid, number>()
  /** When the older generation, and the forgotten one before it, ended. */
  #olderEndedAt = Number.NEGATIVE_INFINITY
  #forgottenEndedAt = Number.NEGATIVE_INFINITY

  constructor(env: Env) {
    this.#env = env
  }

  add(gfid: Gfid): void {
    const now = this.#env.clock.monotonic()
    if (!this.#newer.has(gfid) && isAtLimit(this.#env, 'failedOpens', this.#newer.size)) {
      this.#forgottenEndedAt = this.#olderEndedAt
      this.#olderEndedAt = now
      this.#older = this.#newer
      this.#newer = new Map()
    }
    this.#newer.set(gfid, now)
  }

  /** No open of the file has failed after this time. */
  latest(gfid: Gfid): number {
    return this.#newer.get(gfid) ?? this.#older.get(gfid) ?? this.#forgottenEndedAt
  }
}
