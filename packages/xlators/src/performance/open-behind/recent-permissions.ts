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
export interface Permissions {
  readonly uid: number
  readonly mode: number
  /** When, in milliseconds. */
  readonly at: number
}

export class RecentPermissions {
  readonly #generationMs: number
  #young = new Map<Gfid, Permissions>()
  #old = new Map<Gfid, Permissions>()
  #rotatedAt = Number.NEGATIVE_INFINITY

  constructor(generationMs: number) {
    this.#generationMs = generationMs
  }

  /** Number of stored entries. */
  get count(): number {
    return this.#young.size + this.#old.size
  }

  set(gfid: Gfid, permissions: Permissions): void {
    if (permissions.at - this.#rotatedAt >= this.#generationMs) {
      this.#old = this.#young
      this.#young = new Map()
      this.#rotatedAt = permissions.at
    }
    if (this.#young.size < FILES_MAX) this.#young.set(gfid, permissions)
    else this.delete(gfid)
  }

  get(gfid: Gfid): Permissions | undefined {
    return this.#young.get(gfid) ?? this.#old.get(gfid)
  }

  delete(gfid: Gfid): void {
    this.#young.delete(gfid)
    this.#old.delete(gfid)
  }
}
