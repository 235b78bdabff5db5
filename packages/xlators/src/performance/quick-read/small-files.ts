/**
 * SmallFiles: an LRU cache of whole small files, limited in bytes. SmallFile is one entry.
 */

import { type Clock, type Iatt, provesContents } from '@ashlar/core'

export class SmallFile {
  /** Undefined if not cached. */
  content: Buffer | undefined
  /** The file's attributes when the content was read. */
  #stat: Iatt | undefined
  /** Monotonic times of the request for the content, and of its last validation. */
  #readAt = -Infinity
  validatedAt = -Infinity

  /** True if `stat` matches the attributes that came with the content. */
  isOf(stat: Iatt): boolean {
    return this.content?.length === stat.size && this.#stat?.hasVersionOf(stat) === true
  }

  /** True if matching attributes prove the content current. */
  isRenewable(clock: Clock): boolean {
    return this.#stat !== undefined && provesContents(clock, this.#stat, this.#readAt)
  }

  /** Records the attributes that came with the content. */
  describe(stat: Iatt, readAt: number): void {
    this.#readAt = this.validatedAt = readAt
    this.#stat = stat.clone()
  }
}

/** What a file costs beside its content, so that many empty ones are not free. */
const OVERHEAD_BYTES = 256

export class SmallFiles {
  /** In the order of their use. */
  readonly #kept = new Set<SmallFile>()
  #limit: number
  #bytes = 0

  constructor(limit: number) {
    this.#limit = limit
  }

  get bytes(): number {
    return this.#bytes
  }

  get count(): number {
    return this.#kept.size
  }

  get limit(): number {
    return this.#limit
  }

  set limit(bytes: number) {
    this.#limit = bytes
    this.#shrink()
  }

  keep(file: SmallFile, content: Buffer): void {
    this.drop(file)
    file.content = content
    this.#kept.add(file)
    this.#bytes += content.length + OVERHEAD_BYTES
    this.#shrink()
  }

  used(file: SmallFile): void {
    if (this.#kept.delete(file)) this.#kept.add(file)
  }

  drop(file: SmallFile): void {
    if (!this.#kept.delete(file)) return
    this.#bytes -= (file.content as Buffer).length + OVERHEAD_BYTES
    file.content = undefined
  }

  clear(): void {
    for (const file of this.#kept) this.drop(file)
  }

  #shrink(): void {
    for (const file of this.#kept) {
      if (this.#bytes <= this.#limit) return
      this.drop(file)
    }
  }
}
