/** Omissions: the entries that a copy of a brick lacks, or has only in part. */

import type { Gfid } from '@ashlar/core'

/** Further entries are only counted. */
const ENTRIES_MAX = 10_000
const REPORTED_MAX = 100

export interface OmittedFile {
  /** From the brick's root. */
  readonly path: string
  readonly reason: string
}

export interface Omitted {
  readonly count: number
  /** The first 100. */
  readonly files: readonly OmittedFile[]
}

interface Omission extends OmittedFile {
  readonly parent: Gfid
  readonly name: string
}

export class Omissions {
  readonly #entries = new Map<string, Omission>()
  #unlisted = 0

  get count(): number {
    return this.#entries.size + this.#unlisted
  }

  /** Returns false if the entry was known. */
  add(omission: Omission): boolean {
    const key = omission.parent + omission.name
    if (this.#entries.has(key)) return false
    if (this.#entries.size < ENTRIES_MAX) this.#entries.set(key, omission)
    else this.#unlisted += 1
    return true
  }

  delete(parent: Gfid, name: string): boolean {
    return this.#entries.size > 0 && this.#entries.delete(parent + name)
  }

  entries(): Omission[] {
    return [...this.#entries.values()]
  }

  report(): Omitted {
    const first = this.entries().slice(0, REPORTED_MAX)
    return { count: this.count, files: first.map(({ path, reason }) => ({ path, reason })) }
  }
}
