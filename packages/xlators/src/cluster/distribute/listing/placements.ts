/**
 * Placements: the subvolumes on which a recent listing has found files. A reader usually accesses
 * those files next, and needs no lookup to locate them. Entries expire quickly because files
 * migrate, and a fop that misses its file falls back to a lookup.
 */

import type { Clock, Gfid, Subvolume } from '@ashlar/core'

/** The length of one generation. An entry lives for at most two. */
const GENERATION_MS = 2000
/** Entries in one generation. More start the next generation early. */
const GENERATION_ENTRIES_MAX = 50_000

export class Placements {
  readonly #clock: Clock
  #now = new Map<Gfid, Subvolume>()
  #before = new Map<Gfid, Subvolume>()
  #since = Number.NEGATIVE_INFINITY

  constructor(clock: Clock) {
    this.#clock = clock
  }

  note(gfid: Gfid, child: Subvolume): void {
    this.#turn()
    if (this.#now.size >= GENERATION_ENTRIES_MAX) this.#next()
    this.#now.set(gfid, child)
  }

  find(gfid: Gfid): Subvolume | undefined {
    this.#turn()
    return this.#now.get(gfid) ?? this.#before.get(gfid)
  }

  forget(gfid: Gfid): void {
    this.#now.delete(gfid)
    this.#before.delete(gfid)
  }

  #turn(): void {
    const age = this.#clock.monotonic() - this.#since
    if (age < GENERATION_MS) return
    this.#next()
    if (age >= 2 * GENERATION_MS) this.#before = new Map()
  }

  #next(): void {
    this.#before = this.#now
    this.#now = new Map()
    this.#since = this.#clock.monotonic()
  }
}
