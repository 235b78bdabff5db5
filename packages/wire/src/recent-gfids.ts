/**
 * RecentGfids: interns the gfids of recent messages by their bytes. The current directory and file
 * recur in every message, and reusing the identical string saves allocating, hashing and comparing
 * it.
 */

import { type Gfid, gfidFromBytes, NULL_GFID } from '@ashlar/core'

/** The cache is direct-mapped: a gfid replaces the previous one in its slot. */
const SLOTS = 16

export class RecentGfids {
  readonly #words = new Int32Array(SLOTS * 4)
  readonly #gfids = Array.from({ length: SLOTS }, () => NULL_GFID)

  /** The gfid at `at` of `buffer`, which `view` shows. */
  read(buffer: Buffer, view: DataView, at: number): Gfid {
    const a = view.getInt32(at)
    const b = view.getInt32(at + 4)
    const c = view.getInt32(at + 8)
    const d = view.getInt32(at + 12)
    if ((a | b | c | d) === 0) return NULL_GFID
    const slot = d & (SLOTS - 1)
    const words = this.#words
    const i = slot * 4
    if (words[i] !== a || words[i + 1] !== b || words[i + 2] !== c || words[i + 3] !== d) {
      words[i] = a
      words[i + 1] = b
      words[i + 2] = c
      words[i + 3] = d
      this.#gfids[slot] = gfidFromBytes(buffer, at)
    }
    return this.#gfids[slot] as Gfid
  }
}
