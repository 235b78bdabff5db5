/**
 * AbsentNames: the names that a lookup has just found on no subvolume. It spares the create that
 * follows the same search (`refuseMisplaced`).
 */

import { ABSENT_NAME_MS_MAX, type Clock, type Loc } from '@ashlar/core'
import type { Layout } from './layout.ts'

const NAMES_MAX = 256

export class AbsentNames {
  readonly #clock: Clock
  /** Oldest first. */
  readonly #names = new Map<string, { readonly layout: Layout | undefined; readonly at: number }>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** `layout`: that of the parent during the lookup. */
  add({ pargfid, name }: Loc, layout: Layout | undefined): void {
    this.#names.delete(pargfid + name)
    this.#names.set(pargfid + name, { layout, at: this.#clock.monotonic() })
    if (this.#names.size > NAMES_MAX) this.#names.delete(this.#names.keys().next().value as string)
  }

  /** Under an unchanged layout, any client that has created the name since has used the same subvolume. */
  has(loc: Loc, layout: Layout): boolean {
    const entry = this.#names.get(loc.pargfid + loc.name)
    return entry?.layout?.equals(layout) === true && this.wasMissed(loc)
  }

  /** True if a lookup has just missed the name, under whichever layout. */
  wasMissed({ pargfid, name }: Loc): boolean {
    const entry = this.#names.get(pargfid + name)
    return entry !== undefined && this.#clock.monotonic() - entry.at < ABSENT_NAME_MS_MAX
  }
}
