/** RateLimit: counts events by key, in windows of one minute. */

import type { Clock } from '@ashlar/core'

const WINDOW_MS = 60_000
/** Beyond this, new keys share one counter, so that many addresses cannot exhaust the memory. */
const KEYS_MAX = 10_000
const OVERFLOW_KEY = ''

export class RateLimit {
  readonly #clock: Clock
  readonly #perMinute: number
  readonly #counts = new Map<string, number>()
  #windowEnd = -Infinity

  constructor(clock: Clock, perMinute: number) {
    this.#clock = clock
    this.#perMinute = perMinute
  }

  /** Until the counts start again. */
  get secondsLeft(): number {
    return Math.max(1, Math.ceil((this.#windowEnd - this.#clock.monotonic()) / 1000))
  }

  isExhausted(key: string): boolean {
    const counter = this.#counterOf(key)
    return (this.#counts.get(counter) ?? 0) >= this.#perMinute
  }

  /** Counts an event. Returns false if it is over the limit. */
  take(key: string): boolean {
    const counter = this.#counterOf(key)
    const count = (this.#counts.get(counter) ?? 0) + 1
    if (this.#counts.size === 0) this.#windowEnd = this.#clock.monotonic() + WINDOW_MS
    this.#counts.set(counter, count)
    return count <= this.#perMinute
  }

  #counterOf(key: string): string {
    if (this.#clock.monotonic() >= this.#windowEnd) this.#counts.clear()
    return this.#counts.has(key) || this.#counts.size < KEYS_MAX ? key : OVERFLOW_KEY
  }
}
