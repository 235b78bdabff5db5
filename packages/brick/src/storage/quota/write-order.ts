/**
 * WriteOrder: keeps a refused write from leaving a hole. A client sends several writes of a file
 * without waiting, and a later one could fit after an earlier one has not. They are therefore decided
 * in order, and a refusal also applies to that client's writes at higher offsets.
 */

import type { Clock } from '@ashlar/core'
import type { TrackedFile } from './tracked.ts'

/** Outlasts the writes that were on their way. A retry of the refused write ends it sooner. */
const REFUSAL_MS = 5000

interface Refusal {
  readonly client: string
  readonly offset: number
  readonly until: number
}

type Decision = boolean | Promise<boolean>

export class WriteOrder {
  readonly #clock: Clock
  /** The last decision that is still pending. */
  readonly #deciding = new WeakMap<TrackedFile, Promise<boolean>>()
  readonly #refusals = new WeakMap<TrackedFile, readonly Refusal[]>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** For a write that extends the file. `admit` decides by the limits. */
  decide(file: TrackedFile, client: string, offset: number, admit: () => Decision): Decision {
    const arrived = this.#clock.monotonic()
    const record = (admitted: boolean): boolean => {
      const known = this.#refusals.get(file)
      if (admitted && known === undefined) return true
      const others = known?.filter(each => each.client !== client && each.until > arrived) ?? []
      const until = this.#clock.monotonic() + REFUSAL_MS
      this.#refusals.set(file, admitted ? others : [...others, { client, offset, until }])
      return admitted
    }
    const decide = (): Decision => {
      const refusal = this.#refusals.get(file)?.find(each => each.client === client)
      if (
        refusal !== undefined &&
        arrived < refusal.until &&
        offset > Math.max(refusal.offset, file.size)
      )
        return false
      const admitted = admit()
      return typeof admitted === 'boolean' ? record(admitted) : admitted.then(record)
    }
    const decision = this.#deciding.get(file)?.then(decide) ?? decide()
    if (typeof decision === 'boolean') return decision
    this.#deciding.set(file, decision)
    return decision.finally(() => {
      if (this.#deciding.get(file) === decision) this.#deciding.delete(file)
    })
  }
}
