/** DiskProgress: tells a disk that hangs from one that is busy. A busy one completes other writes while a test write waits. */

import type { Clock } from '@ashlar/core'

/** The least time between two test writes, however many clients ask. */
const INTERVAL_MS = 400

export interface ProgressDeps {
  readonly clock: Clock
  write(): Promise<unknown>
  /** Changes whenever the disk has completed a write. */
  completions(): string
}

export class DiskProgress {
  readonly #deps: ProgressDeps
  #test: { progressAt: number; completions: string } | undefined
  #nextTestAt = Number.NEGATIVE_INFINITY

  constructor(deps: ProgressDeps) {
    this.#deps = deps
  }

  test(): void {
    const now = this.#deps.clock.monotonic()
    if (this.#test !== undefined || now < this.#nextTestAt) return
    this.#nextTestAt = now + INTERVAL_MS
    this.#test = { progressAt: now, completions: this.#deps.completions() }
    void this.#deps.write().finally(() => (this.#test = undefined))
  }

  stalledMs(): number {
    if (this.#test === undefined) return 0
    const now = this.#deps.clock.monotonic()
    const completions = this.#deps.completions()
    if (completions !== this.#test.completions) this.#test = { progressAt: now, completions }
    return now - this.#test.progressAt
  }
}
