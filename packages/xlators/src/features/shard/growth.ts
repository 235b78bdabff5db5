/**
 * Growth: keeps a write that a quota limit has refused from leaving a hole. Each block is charged on its
 * own, so a later write can fit after an earlier one has not. The file's size therefore covers a write
 * only if this client's earlier ones at lower offsets have not been refused.
 */

import { type Clock, Errno, type Failure } from '@ashlar/core'

/**
 * A refusal must outlast the writes that write-behind has acknowledged. Those wait only for other writes,
 * or briefly for more data, so only the time without a write in progress counts. A retry ends it sooner.
 */
const REFUSAL_IDLE_MS = 5000

interface Running {
  readonly start: number
  readonly done: Promise<Failure | undefined>
}

export class Growth {
  readonly #clock: Clock
  readonly #running = new Set<Running>()
  #refusal: { readonly start: number; readonly failed: Failure; idleMs: number } | undefined
  #writes = 0
  #idleSince = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Call when any write of the file arrives, before it waits for anything. */
  enter(): void {
    const refusal = this.#refusal
    if (this.#writes++ > 0 || refusal === undefined) return
    refusal.idleMs += this.#clock.monotonic() - this.#idleSince
    if (refusal.idleMs >= REFUSAL_IDLE_MS) this.#refusal = undefined
  }

  leave(): void {
    if (--this.#writes === 0 && this.#refusal !== undefined)
      this.#idleSince = this.#clock.monotonic()
  }

  /** Runs a write from `start` on that ends beyond `size`. The writes themselves run in parallel. */
  async run(
    start: number,
    size: number,
    write: () => Promise<Failure | undefined>,
  ): Promise<Failure | undefined> {
    const refusal = this.#refusal
    if (refusal !== undefined && start > Math.max(refusal.start, size)) return refusal.failed
    this.#refusal = undefined
    const earlier = [...this.#running].filter(each => each.start < start).map(each => each.done)
    const done = Promise.all([write(), ...earlier]).then(
      ([own, ...others]) => own ?? others.find(each => each?.errno === Errno.EDQUOT),
    )
    const running = { start, done }
    this.#running.add(running)
    const failed = await done.finally(() => this.#running.delete(running))
    if (failed?.errno === Errno.EDQUOT) this.#refuse(start, failed)
    return failed
  }

  #refuse(start: number, failed: Failure): void {
    if (start < (this.#refusal?.start ?? Number.POSITIVE_INFINITY))
      this.#refusal = { start, failed, idleMs: 0 }
  }
}
