/** RefusalReports: selects the refused clients that a brick reports to glusterd. */

import type { Clock, RefusedClient } from '@ashlar/core'

/** Any host can cause refusals, so a brick sends at most this many reports in one period. */
const REPORTS_MAX = 16
const PERIOD_MS = 10_000

export class RefusalReports {
  readonly #clock: Clock
  readonly #reported = new Set<string>()
  #periodEnd = Number.NEGATIVE_INFINITY

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** True if the refusal is to be reported. A client that keeps retrying counts once in a period. */
  take({ host, lacks }: RefusedClient): boolean {
    const now = this.#clock.monotonic()
    if (now >= this.#periodEnd) {
      this.#reported.clear()
      this.#periodEnd = now + PERIOD_MS
    }
    const key = `${host} ${lacks}`
    if (this.#reported.has(key) || this.#reported.size >= REPORTS_MAX) return false
    this.#reported.add(key)
    return true
  }
}
