/**
 * IdleSweep: one timer for all eager locks. Locks that were idle for a whole period are released
 * together, so that a brick can flush hundreds of files with one sync.
 */

import { type Env, exceeds, type Timer } from '@ashlar/core'

/** An eager lock that is held but unused. */
export interface Idle {
  requestRelease(): void
  /** Called when a brick has disconnected. */
  brickDisconnected(): void
  /** Releases the lock, and resolves when that is done. */
  released(): Promise<void>
}

export class IdleSweep {
  readonly #env: Env
  readonly #periodMs: () => number
  /** Idle since the last tick, and since before it; in the order of their last use. */
  #fresh = new Set<Idle>()
  #stale = new Set<Idle>()
  #timer: Timer | undefined

  constructor(env: Env, periodMs: () => number) {
    this.#env = env
    this.#periodMs = periodMs
  }

  get size(): number {
    return this.#fresh.size + this.#stale.size
  }

  /** Registers a lock that has become idle. */
  add(idle: Idle): void {
    const period = this.#periodMs()
    if (period === 0) {
      idle.requestRelease()
      return
    }
    this.#stale.delete(idle)
    this.#fresh.delete(idle)
    this.#fresh.add(idle)
    if (exceeds(this.#env, 'idleLocks', this.size)) this.#dropOldest()
    this.#timer ??= this.#env.clock.after(period, this.#tick)
  }

  /** Unregisters a lock that is in use again, or released. */
  remove(idle: Idle): void {
    if (!this.#fresh.delete(idle)) this.#stale.delete(idle)
  }

  /** Releases all idle locks; resolves when that is done. */
  async drain(): Promise<void> {
    await Promise.all(this.#takeAll().map(idle => idle.released()))
  }

  /** Notifies all idle locks that a brick has disconnected. */
  brickDisconnected(): void {
    for (const idle of [...this.#stale, ...this.#fresh]) idle.brickDisconnected()
  }

  #takeAll(): Idle[] {
    this.#timer?.cancel()
    this.#timer = undefined
    const all = [...this.#stale, ...this.#fresh]
    this.#stale.clear()
    this.#fresh.clear()
    return all
  }

  readonly #tick = (): void => {
    const gone = this.#stale
    this.#stale = this.#fresh
    this.#fresh = new Set()
    this.#timer =
      this.#stale.size > 0 ? this.#env.clock.after(this.#periodMs(), this.#tick) : undefined
    for (const idle of gone) idle.requestRelease()
  }

  #dropOldest(): void {
    const from = this.#stale.size > 0 ? this.#stale : this.#fresh
    for (const oldest of from) {
      from.delete(oldest)
      oldest.requestRelease()
      return
    }
  }
}
