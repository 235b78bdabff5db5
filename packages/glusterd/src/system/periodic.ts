/**
 * Periodic: a background task of glusterd that runs at an interval and on demand, never twice at
 * the same time.
 */

import type { Env, Timer } from '@ashlar/core'

export class Periodic {
  readonly #env: Env
  readonly #name: string
  readonly #intervalMs: number
  readonly #task: () => Promise<void> | void
  #timer: Timer | undefined
  #running: Promise<void> | undefined
  #againInMs: number | undefined
  #stopped = false
  #lastFailure: string | undefined

  constructor(env: Env, name: string, intervalMs: number, task: () => Promise<void> | void) {
    this.#env = env
    this.#name = name
    this.#intervalMs = intervalMs
    this.#task = task
  }

  /** Runs the task after `ms`, counted from the end of the current run if there is one. */
  wake(ms = 0): void {
    if (this.#stopped) return
    if (this.#running !== undefined) {
      this.#againInMs = Math.min(ms, this.#againInMs ?? ms)
      return
    }
    this.#timer?.cancel()
    this.#timer = this.#env.clock.after(ms, () => {
      this.#running = this.#run()
    })
  }

  /** Resolves when the current run has finished. */
  async stop(): Promise<void> {
    this.#stopped = true
    this.#timer?.cancel()
    await this.#running
  }

  /** A failure that repeats is logged once. */
  async #run(): Promise<void> {
    try {
      // The task may call wake(), which must see #running.
      await Promise.resolve().then(this.#task)
      this.#lastFailure = undefined
    } catch (error) {
      const reason = (error as Error).message
      if (reason !== this.#lastFailure) this.#env.log.warning(`${this.#name} failed`, { reason })
      this.#lastFailure = reason
    }
    const ms = this.#againInMs ?? this.#intervalMs
    this.#againInMs = undefined
    this.#running = undefined
    this.wake(ms)
  }
}
