/** Load: runs the actors of a round concurrently, and keeps the first failure. */

import { setTimeout as pause } from 'node:timers/promises'
import { BrokenPromise, explain } from './broken-promise.ts'
import type { Actor } from './workloads/workload.ts'

/** Leaves the servers enough CPU time to reply to pings. */
const STEP_PAUSE_MS = 100
const PROGRESS_STEPS = 12
const PROGRESS_STEPS_MIN = 2

export class Load {
  /** The steps of each actor. An actor leaves after a failed call, since its state is then unknown. */
  readonly #steps: Map<Actor, number>
  #loops: Promise<void>[] = []
  #isRunning = false
  #failure: BrokenPromise | undefined

  constructor(actors: readonly Actor[]) {
    this.#steps = new Map(actors.map(actor => [actor, 0]))
  }

  get failure(): BrokenPromise | undefined {
    return this.#failure
  }

  start(): void {
    if (this.#isRunning) return
    this.#isRunning = true
    this.#loops = [...this.#steps.keys()].map(actor => this.#loop(actor))
  }

  /** Lets every actor take a few steps, for at most `ms`. The actors keep running afterwards. */
  async work(ms = Infinity): Promise<void> {
    this.start()
    const [before, deadline] = [new Map(this.#steps), performance.now() + ms]
    // The actors share the steps, so that a round with all workloads is not much longer.
    const wanted = Math.max(PROGRESS_STEPS_MIN, PROGRESS_STEPS / before.size)
    const isBehind = ([actor, steps]: [Actor, number]): boolean =>
      steps < (before.get(actor) ?? 0) + wanted
    while (this.#isRunning && [...this.#steps].some(isBehind) && performance.now() < deadline)
      await pause(STEP_PAUSE_MS)
    if (this.#failure !== undefined) throw this.#failure
  }

  /** Starts no further step. */
  halt(): void {
    this.#isRunning = false
  }

  /** Halts, and waits for the running steps. */
  async stop(): Promise<void> {
    this.halt()
    await Promise.all(this.#loops)
    if (this.#failure !== undefined) throw this.#failure
  }

  async #loop(actor: Actor): Promise<void> {
    try {
      for (; this.#isRunning; await pause(STEP_PAUSE_MS)) {
        await actor.step()
        this.#steps.set(actor, (this.#steps.get(actor) ?? 0) + 1)
      }
    } catch (error) {
      this.#steps.delete(actor)
      if (error instanceof BrokenPromise) this.#failure ??= error
      else if (!actor.client.mayFail)
        this.#failure ??= new BrokenPromise('no call fails while there is quorum', [explain(error)])
      if (this.#failure !== undefined) this.halt()
    }
  }
}
