/** RestartLimiter: spaces the restarts of a process that keeps exiting. */

import type { Clock } from '@ashlar/core'

export interface RestartLimits {
  /** A process that needs a restart sooner than this after its start has failed. */
  readonly healthyMs: number
  /** The least time between two starts. It doubles with each failure in a row. */
  readonly pauseMsMin: number
  readonly pauseMsMax: number
}

export class RestartLimiter {
  /** In a row. */
  failures = 0
  readonly #clock: Clock
  readonly #policy: RestartLimits
  #startedAt = -Infinity

  constructor(clock: Clock, policy: RestartLimits) {
    this.#clock = clock
    this.#policy = policy
  }

  /** The pause after the last start is over. */
  get due(): boolean {
    const { pauseMsMin, pauseMsMax } = this.#policy
    const pauseMs = Math.min(pauseMsMin * 2 ** this.failures, pauseMsMax)
    return this.#clock.monotonic() - this.#startedAt >= pauseMs
  }

  recordStart(): void {
    const now = this.#clock.monotonic()
    this.failures = now - this.#startedAt > this.#policy.healthyMs ? 0 : this.failures + 1
    this.#startedAt = now
  }

  reset(): void {
    this.failures = 0
    this.#startedAt = -Infinity
  }
}
