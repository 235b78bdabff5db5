/**
 * Growth: keeps a write that a quota limit has refused from leaving a hole. Each block is charged on its
 * own, so a later write can fit after an earlier one has not. The file's size therefore covers a write
 * only if this client's earlier ones at lower offsets have not been refused.
 */

import { type Clock, Errno, type Failure } from '@ashlar/core'

/** Outlasts the writes that write-behind holds. A retry of the refused write ends it sooner. */
const REFUSAL_MS = 5000

interface Running {
  readonly start: number
  readonly done: Promise<Failure | undefined>
}

export class Growth {
  readonly #clock: Clock
  readonly #running = new Set<Running>()
  #refusal: { readonly start: number; readonly until: number; readonly failed: Failure } | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Runs a write from `start` on that ends beyond `size`. The writes themselves run in parallel. */
  async run(
    start: number,
    size: number,
    write: () => Promise<Failure | undefined>,
  ): Promise<Failure | undefined> {
    const refusal = this.#refusal
    if (refusal !== undefined) {
      const leavesHole = start > Math.max(refusal.start, size)
      if (leavesHole && this.#clock.monotonic() < refusal.until) return refusal.failed
      this.#refusal = undefined
    }
    const earlier = [...this.#running].filter(each => each.start < start).map(each => each.done)
    const done = Promise.all([write(), ...earlier]).then(
      ([own, ...others]) => own ?? others.find(each => each?.errno === Errno.EDQUOT),
    )
    const running = { start, done }
    this.#running.add(running)
    const failed = await done.finally(() => this.#running.delete(running))
    if (
      failed?.errno === Errno.EDQUOT &&
      start < (this.#refusal?.start ?? Number.POSITIVE_INFINITY)
    )
      this.#refusal = { start, until: this.#clock.monotonic() + REFUSAL_MS, failed }
    return failed
  }
}
