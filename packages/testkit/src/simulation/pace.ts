/**
 * Pace: decides when the programs of the workload run. They are slow while nothing happens, which keeps
 * long outages cheap, and hurry while a fault strikes, a heal runs or a file migrates.
 */

import type { SeededRandom } from '../seeded-random.ts'
import type { Timeline } from './timeline.ts'

const SLOW_MS_MAX = 1500
const HURRIED_MS_MAX = 3

export class Pace {
  readonly #timeline: Timeline
  readonly #rng: SeededRandom
  /** Wakes each program that is between two operations. */
  readonly #waiting = new Set<() => void>()
  /** Operations that may still start without a pause. */
  #hurried = 0
  /** Operations that may still start at all. */
  #budget = 0
  #restsUntil = 0

  constructor(timeline: Timeline, rng: SeededRandom) {
    this.#timeline = timeline
    this.#rng = rng
  }

  /** Lets this many operations run, at most. */
  allow(operations: number): void {
    this.#budget = operations
  }

  allowAtLeast(operations: number): void {
    this.#budget = Math.max(this.#budget, operations)
  }

  /** Lets this many operations run in a hurry, even if the round's are used up. */
  burst(operations: number): void {
    this.allowAtLeast(operations)
    this.hurry(operations)
  }

  hurry(operations: number): void {
    this.#hurried = operations
    for (const wake of this.#waiting)
      this.#timeline.after(this.#rng.between(0, HURRIED_MS_MAX), wake)
  }

  /** Starts no operation for this time. */
  rest(ms: number): void {
    this.#restsUntil = this.#timeline.now + ms
  }

  /** Resolves when a program may start its next operation. */
  async turn(): Promise<void> {
    do {
      await new Promise<void>(resolve => {
        const wake = (): void => {
          this.#waiting.delete(wake)
          resolve()
        }
        const isHurried = this.#hurried > 0 && this.#timeline.now >= this.#restsUntil
        this.#waiting.add(wake)
        if (this.#budget > 0)
          this.#timeline.after(this.#rng.between(0, isHurried ? HURRIED_MS_MAX : SLOW_MS_MAX), wake)
      })
    } while (this.#budget <= 0 || this.#timeline.now < this.#restsUntil)
    this.#budget -= 1
    this.#hurried -= 1
  }
}
