/** Dropouts: the clients' reports on other bricks of this brick's set. glusterd shows them in health. */

import type { Clock, Dropout } from '@ashlar/core'

const KEPT_MS = 600_000
/** A client chooses the names. No set has more bricks. */
const BRICKS_MAX = 64
const NAME_LENGTH_MAX = 512

export interface DropoutQuery {
  /** For each brick id of the set, a text that changes when the brick is replaced or reset. */
  readonly directories?: Readonly<Record<string, string>>
}

export class Dropouts {
  readonly #clock: Clock
  readonly #reports = new Map<string, { readonly dropout: Dropout; readonly at: number }>()
  /** As of the last query, by brick id. */
  #bricks = new Map<string, { readonly directory: string; readonly inherited: number }>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Keeps the report with the most drops. */
  add(dropout: Dropout): void {
    const all = this.#recent()
    const known = all.find(({ brick }) => brick === dropout.brick)
    if (dropout.brick.length > NAME_LENGTH_MAX) return
    if (known === undefined ? all.length < BRICKS_MAX : known.drops <= dropout.drops)
      this.#reports.set(dropout.brick, { dropout, at: this.#clock.monotonic() })
  }

  /** A new or reset brick has the id of its predecessor, whose drops are subtracted here. */
  query({ directories = {} }: DropoutQuery): Dropout[] {
    const recent = this.#recent()
    this.#bricks = new Map(
      Object.entries(directories).map(([brick, directory]) => {
        const drops = this.#reports.get(brick)?.dropout.drops ?? 0
        const before = this.#bricks.get(brick) ?? { directory, inherited: 0 }
        // A lower count has begun after the predecessor's reports have expired.
        const remaining = drops < before.inherited ? 0 : before.inherited
        return [brick, { directory, inherited: before.directory === directory ? remaining : drops }]
      }),
    )
    return recent.map(each => ({
      ...each,
      drops: each.drops - (this.#bricks.get(each.brick)?.inherited ?? 0),
    }))
  }

  #recent(): Dropout[] {
    for (const [brick, { at }] of this.#reports)
      if (this.#clock.monotonic() - at > KEPT_MS) this.#reports.delete(brick)
    return Array.from(this.#reports.values(), ({ dropout }) => dropout)
  }
}
