/**
 * BitrotControl: runs a brick's signer and scrubber. They start with glusterd's first request, which
 * brings their settings, and then go on without glusterd.
 */

import { haltOnAssertion, type Timer } from '@ashlar/core'
import type { BitrotParts } from './parts.ts'
import type { BitrotReport, BitrotRequest, BitrotSettings } from './protocol.ts'
import { Scrubber } from './scrubber.ts'
import { SIGNER, Signer } from './signer.ts'

const TICK_MS = 1000

type Worker = Signer | Scrubber

export class BitrotControl {
  readonly #parts: BitrotParts
  readonly #enabled: () => boolean
  readonly #signer: Signer
  readonly #scrubber: Scrubber
  readonly #working = new Map<Worker, Promise<void>>()
  readonly #failures = new Map<Worker, string>()
  #settings: BitrotSettings | undefined
  /** Incremented by a stop or a pause. Work that began earlier ends, and is repeated. */
  #interruptions = 0
  #timer: Timer | undefined

  constructor(parts: BitrotParts, enabled: () => boolean) {
    this.#parts = parts
    this.#enabled = enabled
    this.#signer = new Signer(parts)
    this.#scrubber = new Scrubber(parts)
  }

  /** Throws while the brick's volfile does not enable bitrot detection. */
  bitrot({ settings, scrub }: BitrotRequest): BitrotReport {
    if (!this.#enabled()) throw new Error('bitrot detection is not enabled on the brick yet')
    const { state, quarantine } = this.#parts
    state.claim()
    const starts = this.#settings === undefined
    if (settings.paused && this.#settings?.paused === false) this.#interruptions += 1
    this.#settings = settings
    quarantine.compared = settings.compared
    if (scrub === true) this.#scrubber.begin()
    if (starts || scrub === true) this.#tick()
    const { counts, last, repairs } = state.data
    const failure = [...this.#failures.values()][0] ?? null
    const scrubbing = this.#scrubber.running
    return { ...counts, scrubbing, last, ...quarantine.report(), repairs, failure }
  }

  /** Bitrot detection was switched off. The signatures stay. */
  disable(): void {
    const { journal, state } = this.#parts
    void this.stop()
    journal.unsubscribe(SIGNER)
    Object.assign(state.data, { scrubbing: null, scheduledFrom: null })
    state.save()
  }

  /** Resolves when no file is being read any more. */
  async stop(): Promise<void> {
    this.#settings = undefined
    this.#interruptions += 1
    this.#timer?.cancel()
    await Promise.all(this.#working.values())
    this.#parts.state.save()
  }

  #tick(): void {
    const settings = this.#settings
    if (settings === undefined) return
    this.#timer?.cancel()
    this.#timer = this.#parts.brick.self.env.clock.after(TICK_MS, () => this.#tick())
    for (const worker of [this.#signer, this.#scrubber]) {
      worker.tick(settings)
      if (this.#working.has(worker) || (worker === this.#scrubber && settings.paused)) continue
      const work = this.#work(worker).finally(() => this.#working.delete(worker))
      this.#working.set(worker, work)
    }
  }

  async #work(worker: Worker): Promise<void> {
    const { env } = this.#parts.brick.self
    const interruptions = this.#interruptions
    const stopped = (): boolean => this.#interruptions !== interruptions
    try {
      while (!stopped() && (await worker.step(this.#settings as BitrotSettings, stopped)));
      this.#failures.delete(worker)
    } catch (error) {
      haltOnAssertion(env, error)
      const reason = (error as Error).message
      if (reason !== this.#failures.get(worker)) env.log.error('bitrot detection fails', { reason })
      this.#failures.set(worker, reason)
    }
  }
}
