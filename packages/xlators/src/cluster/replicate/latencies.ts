/**
 * Latencies: each brick's reply time, for the latency-based read-hash-modes. It is measured on
 * small requests that go to all bricks anyway, so a brick that gets no reads is measured too, and
 * is used again once it has become fast.
 */

import { type ChildMask, first, indices } from '@ashlar/formats'

/** Weight of a new sample in the exponential moving average. */
const WEIGHT = 0.25

export class Latencies {
  /** By child, in milliseconds; undefined until its first reply. */
  readonly #known: (number | undefined)[]

  constructor(count: number) {
    this.#known = Array.from({ length: count }, () => undefined)
  }

  /** Adds a sample for brick `index`. */
  note(index: number, ms: number): void {
    const known = this.#known[index]
    this.#known[index] = known === undefined ? ms : known + (ms - known) * WEIGHT
  }

  /** The average of brick `index`, in milliseconds. */
  of(index: number): number | undefined {
    return this.#known[index]
  }

  /**
   * The member with the lowest latency multiplied by `times`. Members without a sample come last;
   * if none has one, returns the first.
   */
  quickest(members: ChildMask, times: (index: number) => number = () => 1): number {
    let best = first(members)
    let least = Number.POSITIVE_INFINITY
    for (const index of indices(members)) {
      const known = this.#known[index]
      if (known === undefined || known * times(index) >= least) continue
      best = index
      least = known * times(index)
    }
    return best
  }
}
