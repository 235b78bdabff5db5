/** Dropouts: the clients' reports on other bricks of this brick's set. glusterd shows them in health. */

import type { Clock, Dropout } from '@ashlar/core'

const KEPT_MS = 600_000
/** A client chooses the names. No set has more bricks. */
const BRICKS_MAX = 64
const NAME_LENGTH_MAX = 512

export class Dropouts {
  readonly #clock: Clock
  readonly #reports = new Map<string, { readonly dropout: Dropout; readonly at: number }>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Keeps the report with the most drops. */
  add(dropout: Dropout): void {
    const all = this.recent()
    const known = all.find(({ brick }) => brick === dropout.brick)
    if (dropout.brick.length > NAME_LENGTH_MAX) return
    if (known === undefined ? all.length < BRICKS_MAX : known.drops <= dropout.drops)
      this.#reports.set(dropout.brick, { dropout, at: this.#clock.monotonic() })
  }

  recent(): Dropout[] {
    for (const [brick, { at }] of this.#reports)
      if (this.#clock.monotonic() - at > KEPT_MS) this.#reports.delete(brick)
    return Array.from(this.#reports.values(), ({ dropout }) => dropout)
  }
}
