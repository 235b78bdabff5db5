/** UnreportedErrors: the files that have a write error which no sync has reported. It forgets none of them. */

import { Errno } from './errno.ts'
import { type Failure, failure } from './fops.ts'
import type { Gfid } from './gfid.ts'
import { isAtLimit, type Limited, LIMITS } from './limits.ts'

/** With a million files in the filter, it matches 3% of the others. */
const FILTER_BITS = 2 ** 23
const FILTER_SEEDS = [0x811c_9dc5, 0x9e37_79b9, 0x85eb_ca6b]

/** As JSON, from one process of a mount to the next. */
export interface SavedErrors {
  readonly files: readonly (readonly [Gfid, Errno])[]
  /** In base64. */
  readonly filter?: string | undefined
  readonly reported?: readonly Gfid[]
}

export class UnreportedErrors {
  readonly #env: Limited
  readonly #errors = new Map<Gfid, Failure>()
  #filter: Buffer | undefined
  /** That of all files in the filter, or EIO if they differ. */
  #filterErrno: Errno = Errno.EIO
  /** Files that match the filter, and have reported an error since. One that is dropped reports it again. */
  readonly #reported = new Set<Gfid>()

  constructor(env: Limited) {
    this.#env = env
  }

  add(gfid: Gfid, error: Failure): void {
    if (this.#errors.has(gfid) || !isAtLimit(this.#env, 'unreportedErrors', this.#errors.size)) {
      this.#errors.set(gfid, error)
      return
    }
    this.#filterErrno =
      this.#filter === undefined || error.errno === this.#filterErrno ? error.errno : Errno.EIO
    const filter = (this.#filter ??= Buffer.alloc(FILTER_BITS / 8))
    for (const bit of bitsOf(gfid))
      filter.writeUInt8(filter.readUInt8(bit >> 3) | (1 << (bit & 7)), bit >> 3)
    this.#reported.delete(gfid)
  }

  get(gfid: Gfid): Failure | undefined {
    return (
      this.#errors.get(gfid) ?? (this.#isInFilter(gfid) ? failure(this.#filterErrno) : undefined)
    )
  }

  delete(gfid: Gfid): void {
    this.#errors.delete(gfid)
    if (!this.#isInFilter(gfid)) return
    if (this.#reported.size >= LIMITS.unreportedErrors) this.#reported.clear()
    this.#reported.add(gfid)
  }

  save(): SavedErrors {
    return {
      files: Array.from(this.#errors, ([gfid, { errno }]) => [gfid, errno]),
      filter: this.#filter?.toString('base64'),
      reported: [...this.#reported],
    }
  }

  /** Call before any error is added. */
  restore({ files, filter, reported = [] }: SavedErrors): void {
    if (filter !== undefined) this.#filter = Buffer.alloc(FILTER_BITS / 8, filter, 'base64')
    for (const gfid of reported) this.#reported.add(gfid)
    for (const [gfid, errno] of files) this.add(gfid, failure(errno))
  }

  #isInFilter(gfid: Gfid): boolean {
    const filter = this.#filter
    if (filter === undefined || this.#reported.has(gfid)) return false
    return bitsOf(gfid).every(bit => (filter.readUInt8(bit >> 3) & (1 << (bit & 7))) !== 0)
  }
}

/** FNV-1a with each seed. */
function bitsOf(gfid: Gfid): number[] {
  return FILTER_SEEDS.map(seed => {
    let hash = seed
    for (let at = 0; at < gfid.length; at++)
      hash = Math.imul(hash ^ gfid.charCodeAt(at), 0x0100_0193)
    return (hash ^ (hash >>> 15)) & (FILTER_BITS - 1)
  })
}
