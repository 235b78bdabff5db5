/**
 * HealQueue: limits the running and the waiting heals, and runs at most one for each key.
 */

export class HealQueue<K, R> {
  readonly #limits: () => { readonly running: number; readonly waiting: number }
  readonly #running = new Map<K, Promise<R>>()
  readonly #queue: (() => void)[] = []
  #active = 0

  /** The limits are read on every use, so they can be reconfigured. */
  constructor(limits: () => { readonly running: number; readonly waiting: number }) {
    this.#limits = limits
  }

  get active(): number {
    return this.#active
  }

  get waiting(): number {
    return this.#queue.length
  }

  /**
   * Runs `work` when a slot is free. A key that is already queued or running shares that result.
   * Returns undefined if the queue is full.
   */
  run(key: K, work: () => Promise<R>): Promise<R> | undefined {
    const known = this.#running.get(key)
    if (known !== undefined) return known
    const { running, waiting } = this.#limits()
    const full = this.#active >= running
    if (full && (running === 0 || this.#queue.length >= waiting)) return undefined
    const promise = this.#acquireSlot(full).then(work)
    const settled = promise.finally(() => {
      this.#running.delete(key)
      this.#active -= 1
      this.#next()
    })
    this.#running.set(key, settled)
    return settled
  }

  async #acquireSlot(full: boolean): Promise<void> {
    if (full) await new Promise<void>(resolve => this.#queue.push(resolve))
    else this.#active += 1
  }

  #next(): void {
    const next = this.#queue.shift()
    if (next === undefined) return
    this.#active += 1
    next()
  }
}
