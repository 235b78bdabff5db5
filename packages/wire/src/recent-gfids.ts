/**
 * RecentGfids: the gfids of the last messages, found by their bytes. Those of a directory and of the file that
 * is worked on come in each; as the very string that tables have as their key they need be neither made, nor
 * hashed, nor compared.
 */

import { type Gfid, gfidFromBytes, NULL_GFID } from '@ashlar/core'

/** A gfid takes the slot of the one before it. */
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
