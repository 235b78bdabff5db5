/** Backoff: a pause that doubles each time, up to a limit. All times are monotonic milliseconds. */
export class Backoff {
  readonly #firstMs: number
  readonly #maxMs: number
  #nextMs: number
  #until = Number.NEGATIVE_INFINITY

  constructor(firstMs: number, maxMs: number) {
    this.#firstMs = firstMs
    this.#maxMs = maxMs
    this.#nextMs = firstMs
  }

  isPaused(now: number): boolean {
    return now < this.#until
  }

  pause(now: number): void {
    this.#until = now + this.next()
  }

  /** Returns the length of the next pause, for a caller that has its own timer. */
  next(): number {
    const ms = this.#nextMs
    this.#nextMs = Math.min(2 * ms, this.#maxMs)
    return ms
  }

  /** The next pause is the shortest again. One that has begun goes on. */
  reset(): void {
    this.#nextMs = this.#firstMs
  }
}
