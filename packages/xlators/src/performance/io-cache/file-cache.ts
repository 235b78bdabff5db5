/**
 * FileCache: io-cache's state for one file: its pages, the times and size that they belong to, and
 * when those were last validated. Invariant: data requested before a change is never stored after
 * it (`generation`).
 */

import { EMPTY_IATT, type Failure, type Iatt, type ReadReply } from '@ashlar/core'
import { type FilePages, PAGE_BYTES, type PageStore } from './page-store.ts'

/** Maximum number of pages remembered as read once. A second read caches the page. */
const TOUCHED_MAX = 1024
/** The longest time by which replies are assumed to be reordered. */
const OVERTAKING_MS = 1000
/** Reads of at least this size are cached on first access. */
const LONG_READ_BYTES = 64 * 1024

export class FileCache {
  readonly pages: FilePages
  readonly #store: PageStore
  /** Grows with every change through this client. */
  generation = 0
  #stat: Iatt = EMPTY_IATT
  /** Time of the last validation; undefined if nothing is cached. */
  #validAt: number | undefined
  /** This client's changes in flight. */
  #changing = 0
  /** Where the last read ended. */
  #readEnd = 0
  readonly #touched = new Set<number>()
  /** Reads in flight, by first page, which concurrent readers share. */
  readonly fetching = new Map<number, Promise<ReadReply | Failure>>()
  /** The revalidating fstat in flight. */
  validation: Promise<void> | undefined

  constructor(store: PageStore, pages: FilePages) {
    this.#store = store
    this.pages = pages
  }

  get size(): number {
    return this.#stat.size
  }

  /** True if no change is in flight, so that data read now may be cached. */
  get quiet(): boolean {
    return this.#changing === 0
  }

  isFresh(now: number, timeoutMs: number): boolean {
    return this.#validAt !== undefined && now - this.#validAt < timeoutMs
  }

  /**
   * Validates the cache against attributes from the brick, dropping the pages if they differ.
   * Returns false if the attributes are older than the cached ones.
   */
  validate(stat: Iatt, now: number): boolean {
    const known = this.#validAt !== undefined
    const last = this.#stat
    const newer =
      (stat.mtime - last.mtime ||
        stat.mtimeNsec - last.mtimeNsec ||
        stat.ctime - last.ctime ||
        stat.ctimeNsec - last.ctimeNsec) > 0
    if (!known || !this.#stat.hasVersionOf(stat)) {
      // An older mtime is a reordered reply at first. Later it means that utimes set it back.
      if (known && !newer && now - (this.#validAt as number) < OVERTAKING_MS) return false
      this.#store.dropFile(this.pages)
      this.#stat = stat.clone()
    }
    this.#validAt = now
    return true
  }

  /** Drops the pages if they do not match attributes that were returned to the caller. */
  compare(stat: Iatt): void {
    if (this.#validAt !== undefined && !this.#stat.hasVersionOf(stat)) this.forget()
  }

  /** Drops all pages, and prevents replies in flight from being cached. */
  forget(): void {
    this.generation += 1
    this.#validAt = undefined
    this.#store.dropFile(this.pages)
    this.#touched.clear()
  }

  /** Called before a change by this client. */
  begin(): void {
    this.#changing += 1
    this.forget()
  }

  /** Called when the change is acknowledged. write-behind orders later reads after it. */
  end(): void {
    this.#changing -= 1
    this.forget()
  }

  /** True if a read should fetch whole pages: it is sequential, large, or a repeated access. */
  deservesPages(offset: number, size: number): boolean {
    const sequential = offset === this.#readEnd || offset === 0
    this.#readEnd = offset + size
    if (sequential || size >= LONG_READ_BYTES) return true
    const index = Math.floor(offset / PAGE_BYTES)
    if (this.#touched.delete(index)) return true
    if (this.#touched.size >= TOUCHED_MAX) this.#touched.clear()
    this.#touched.add(index)
    return false
  }
}
