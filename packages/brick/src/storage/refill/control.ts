/** RefillControl: answers glusterd's questions about a refill, on the new brick and on a good one. */

import type { Brick } from '../posix/brick.ts'
import { Census, type CensusTotals } from './census.ts'
import { type RefillTally, Tally } from './tally.ts'

export interface RefillHandlers {
  /** With `end`, the brick forgets its refill. */
  'refill-tally'(request: { readonly end?: boolean }): RefillTally | null
  /** `id` is that of the refill. */
  'refill-census'(request: { readonly id: string }): CensusTotals | null
}

/** A refill that is first seen later than this after a census began gets a new one. */
const SHARED_MS = 60_000
const IDS_MAX = 64

export class RefillControl {
  readonly tally: Tally
  readonly #brick: Brick
  #census: { counter: Census; began: number; ids: Set<string> } | undefined

  constructor(brick: Brick) {
    this.#brick = brick
    this.tally = new Tally(brick)
  }

  handlers(): RefillHandlers {
    return {
      'refill-tally': ({ end }) => {
        if (end === true) this.tally.end()
        return this.tally.read()
      },
      'refill-census': ({ id }) => this.#censusFor(id).totals(),
    }
  }

  stop(): void {
    this.#census?.counter.stop()
    this.tally.save()
  }

  #censusFor(id: string): Census {
    const now = this.#brick.self.env.clock.monotonic()
    const last = this.#census
    if (last !== undefined && last.ids.has(id)) return last.counter
    const ids = new Set([...(last?.ids ?? []), id].slice(-IDS_MAX))
    const isRecent = last !== undefined && now - last.began < SHARED_MS
    if (!isRecent) last?.counter.stop()
    this.#census = isRecent
      ? { ...last, ids }
      : { counter: new Census(this.#brick), began: now, ids }
    return this.#census.counter
  }
}
