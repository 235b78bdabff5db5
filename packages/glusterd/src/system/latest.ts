/**
 * Latest: the newest result of a measurement that may hang, such as a stat on a failing disk. At most
 * one measurement runs, and a reader that has waited long enough gets the previous result.
 */

import type { Clock } from '@ashlar/core'
import { withTimeLimit } from './time-limit.ts'

export class Latest<T> {
  readonly #clock: Clock
  readonly #measure: () => Promise<T>
  #value: T | undefined
  #running: Promise<void> | undefined
  #startedAt = -Infinity

  constructor(clock: Clock, measure: () => Promise<T>) {
    this.#clock = clock
    this.#measure = measure
  }

  /**
   * Measures again if the last measurement began more than `ageMs` ago. Waits until the measurement
   * is `waitMs` old. Undefined if none has finished yet.
   */
  async get(ageMs: number, waitMs: number): Promise<T | undefined> {
    const now = this.#clock.monotonic()
    if (this.#running === undefined && now - this.#startedAt >= ageMs) {
      this.#startedAt = now
      this.#running = this.#measure()
        .then(value => void (this.#value = value))
        .finally(() => (this.#running = undefined))
    }
    const left = Math.max(0, this.#startedAt + waitMs - now)
    if (this.#running !== undefined)
      await withTimeLimit(this.#clock, left, this.#running, undefined)
    return this.#value
  }
}
