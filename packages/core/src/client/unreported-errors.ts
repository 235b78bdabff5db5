/** UnreportedErrors: the files that have a write error which no sync has reported. It forgets none of them. */

import { Errno } from '../base/errno.ts'
import { type Failure, failure } from '../fops/fops.ts'
import type { Gfid } from '../base/gfid.ts'
import { isAtLimit, type Limited, LIMITS } from '../env/limits.ts'

/** With a million files in the filter, it matches 3% of the others. */
const FILTER_BITS = 2 ** 23
const FILTER_SEEDS = [0x811c_9dc5, 0x9e37_79b9, 0x85eb_ca6b]

/** As JSON, from one process of a mount to the next. */
export interface SavedErrors<Key = Gfid> {
  readonly files: readonly (readonly [Key, Errno])[]
  /** In base64. */
  readonly filter?: string | undefined
  readonly reported?: readonly Key[]
}

/** A key is a gfid, or on a brick a gfid and a client. */
export class UnreportedErrors<Key extends string = Gfid> {
  readonly #env: Limited
  readonly #errors = new Map<Key, Failure>()
  #filter: Buffer | undefined
  /** That of all files in the filter, or EIO if they differ. */
  #filterErrno: Errno = Errno.EIO
  /** Files that match the filter, and have reported an error since. One that is dropped reports it again. */
  readonly #reported = new Set<Key>()

  constructor(env: Limited) {
    this.#env = env
  }

  add(key: Key, error: Failure): void {
    if (this.#errors.has(key) || !isAtLimit(this.#env, 'unreportedErrors', this.#errors.size)) {
      this.#errors.set(key, error)
      return
    }
    this.#filterErrno =
      this.#filter === undefined || error.errno === this.#filterErrno ? error.errno : Errno.EIO
    const filter = (this.#filter ??= Buffer.alloc(FILTER_BITS / 8))
    for (const bit of bitsOf(key))
      filter.writeUInt8(filter.readUInt8(bit >> 3) | (1 << (bit & 7)), bit >> 3)
    this.#reported.delete(key)
  }

  get(key: Key): Failure | undefined {
    return this.#errors.get(key) ?? (this.#isInFilter(key) ? failure(this.#filterErrno) : undefined)
  }

  delete(key: Key): void {
    this.#errors.delete(key)
    if (!this.#isInFilter(key)) return
    if (this.#reported.size >= LIMITS.unreportedErrors) this.#reported.clear()
    this.#reported.add(key)
  }

  save(): SavedErrors<Key> {
    return {
      files: Array.from(this.#errors, ([key, { errno }]) => [key, errno]),
      filter: this.#filter?.toString('base64'),
      reported: [...this.#reported],
    }
  }

  /** Call before any error is added. */
  restore({ files, filter, reported = [] }: SavedErrors<Key>): void {
    if (filter !== undefined) this.#filter = Buffer.alloc(FILTER_BITS / 8, filter, 'base64')
    for (const key of reported) this.#reported.add(key)
    for (const [key, errno] of files) this.add(key, failure(errno))
  }

  #isInFilter(key: Key): boolean {
    const filter = this.#filter
    if (filter === undefined || this.#reported.has(key)) return false
    return bitsOf(key).every(bit => (filter.readUInt8(bit >> 3) & (1 << (bit & 7))) !== 0)
  }
}

/** FNV-1a with each seed. */
function bitsOf(key: string): number[] {
  return FILTER_SEEDS.map(seed => {
    let hash = seed
    for (let at = 0; at < key.length; at++) hash = Math.imul(hash ^ key.charCodeAt(at), 0x0100_0193)
    return (hash ^ (hash >>> 15)) & (FILTER_BITS - 1)
  })
}
