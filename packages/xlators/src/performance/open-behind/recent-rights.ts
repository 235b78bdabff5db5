/**
 * RecentPermissions: owner and mode, from readdirp, of files that are not in the inode table yet.
 * It lets a scan whose lookups md-cache serves from a listing defer its opens too.
 *
 * Entries are stored in two generations, and each rotation drops the older one.
 */

import type { Gfid } from '@ashlar/core'

/** Maximum number of files per generation. Further ones are not stored. */
const FILES_MAX = 50_000

/** A file's owner and mode, from a reply. */
export interface Rights {
  readonly uid: number
  readonly mode: number
  /** When, in milliseconds. */
  readonly at: number
}

export class RecentRights {
  readonly #turnMs: number
  #young = new Map<Gfid, Rights>()
  #old = new Map<Gfid, Rights>()
  #turnedAt = Number.NEGATIVE_INFINITY

  constructor(turnMs: number) {
    this.#turnMs = turnMs
  }

  /** Number of stored entries. */
  get count(): number {
    return this.#young.size + this.#old.size
  }

  set(gfid: Gfid, rights: Rights): void {
    if (rights.at - this.#turnedAt >= this.#turnMs) {
      this.#old = this.#young
      this.#young = new Map()
      this.#turnedAt = rights.at
    }
    if (this.#young.size < FILES_MAX) this.#young.set(gfid, rights)
    else this.delete(gfid)
  }

  get(gfid: Gfid): Rights | undefined {
    return this.#young.get(gfid) ?? this.#old.get(gfid)
  }

  delete(gfid: Gfid): void {
    this.#young.delete(gfid)
    this.#old.delete(gfid)
  }
}
