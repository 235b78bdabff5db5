/**
 * BrickWaits: shows the layers above a set that its fops wait for an absent brick. That can take minutes, so
 * a call that is queued behind such a fop must notice SIGKILL, and must not hold what other files need.
 */

import type { Clock } from '../env/env.ts'
import type { Ctx } from '../fops/fops.ts'
import type { ProcessInfo } from '../xlator.ts'

export const BRICK_WAIT_TICK_MS = 100
/** Each check for signals reads a file in /proc. */
const SIGNAL_TICKS = 5

export class BrickWaits {
  readonly #clock: Clock
  readonly #process: ProcessInfo
  readonly #watchers = new Set<() => void>()
  #waiting = 0
  #isTicking = false

  constructor(clock: Clock, process: ProcessInfo) {
    this.#clock = clock
    this.#process = process
  }

  /** True while a fop waits, and until the next tick. */
  get isActive(): boolean {
    return this.#isTicking
  }

  /** Counts a fop as waiting until the result is disposed of. */
  begin(): Disposable {
    this.#waiting += 1
    if (!this.#isTicking) this.#clock.after(BRICK_WAIT_TICK_MS, this.#tick)
    this.#isTicking = true
    return { [Symbol.dispose]: () => void (this.#waiting -= 1) }
  }

  /** Calls `watcher` at each tick at which a fop waits. Returns the function that ends this. */
  watch(watcher: () => void): () => void {
    this.#watchers.add(watcher)
    return () => void this.#watchers.delete(watcher)
  }

  /** True if the caller has cancelled its call, or a signal is ending it. */
  hasGivenUp({ signal, pid }: Ctx): boolean {
    return signal?.aborted === true || this.#process.isKilled?.(pid) === true
  }

  /** Resolves early if the caller gives up while a fop waits. `work` goes on then. */
  unlessGivenUp<T>(ctx: Ctx, work: Promise<T>): Promise<T | 'given-up'> {
    return this.#race(work, 'given-up', ticks => ticks % SIGNAL_TICKS === 0 && this.hasGivenUp(ctx))
  }

  /** Resolves early if `work` outlasts a whole tick while a fop waits, and so probably depends on one. It goes on then. */
  unlessStalled<T>(work: Promise<T>): Promise<T | 'stalled'> {
    return this.#race(work, 'stalled', ticks => ticks > 1)
  }

  #race<T, const E>(
    work: Promise<T>,
    early: E,
    isOver: (ticks: number) => boolean,
  ): Promise<T | E> {
    return new Promise((resolve, reject) => {
      let ticks = 0
      const unwatch = this.watch(() => {
        if (isOver(++ticks)) end(early)
      })
      const end = (result: T | E): void => {
        unwatch()
        resolve(result)
      }
      work.then(end, (bug: Error) => {
        unwatch()
        reject(bug)
      })
    })
  }

  readonly #tick = (): void => {
    this.#isTicking = this.#waiting > 0
    if (!this.#isTicking) return
    this.#clock.after(BRICK_WAIT_TICK_MS, this.#tick)
    for (const watcher of this.#watchers) watcher()
  }
}
