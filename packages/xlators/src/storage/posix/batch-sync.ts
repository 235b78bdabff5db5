/**
 * BatchSync: flushes that no user waits for (core/sync-terms.ts: replicate's before it takes marks back, and those
 * of heals). Those that come within a moment are served together; when they are many, by one flush of the whole
 * file system, which costs about as much as that of a single file unless much else is being written.
 */

import { type Clock, Errno } from '@ashlar/core'

/** How long the first one waits for others, if there were others the last time. */
const GATHER_MS = 10
/** From so many on the file system is flushed as a whole. */
const WHOLE_FROM = 4
/** When that takes longer for each of them it is not done again for a multiple of its time. */
const FILE_MS_MAX = 20
const REST_FACTOR = 10
/** syncfs(2) tells of an error once, and not of which file: for so long only each file's own flush is believed. */
const DISTRUST_MS = 60_000

/** Resolves with 0 or −errno when what was written before is on the disk. */
export type Flush = () => Promise<number>

interface Waiting {
  readonly flush: Flush
  readonly done: (result: number) => void
}

export class BatchSync {
  readonly #clock: Clock
  readonly #syncfs: Flush
  #waiting: Waiting[] = []
  #running = false
  #gatherMs = 0
  #restUntil = Number.NEGATIVE_INFINITY
  #distrustUntil = Number.NEGATIVE_INFINITY

  constructor(clock: Clock, syncfs: Flush) {
    this.#clock = clock
    this.#syncfs = syncfs
  }

  /** As `flush`, which is that of one file, and is called unless the whole file system's does for it. */
  file(flush: Flush): Promise<number> {
    return new Promise(done => {
      this.#waiting.push({ flush, done })
      if (!this.#running && this.#waiting.length === 1) this.#gather()
    })
  }

  /** Flushes the file system now. 0, or −EIO: some file may not be on the disk. */
  async whole(): Promise<number> {
    const clock = this.#clock
    if (clock.monotonic() < this.#distrustUntil) return -Errno.EIO
    if ((await this.#syncfs().catch(() => -Errno.EIO)) < 0)
      this.#distrustUntil = clock.monotonic() + DISTRUST_MS
    return clock.monotonic() < this.#distrustUntil ? -Errno.EIO : 0
  }

  #gather(): void {
    this.#clock.after(this.#gatherMs, () => void this.#run())
  }

  async #run(): Promise<void> {
    const batch = this.#waiting
    this.#waiting = []
    this.#running = true
    this.#gatherMs = batch.length > 1 ? GATHER_MS : 0
    const flushed = await this.#together(batch.length)
    await Promise.all(batch.map(async ({ flush, done }) => done(flushed ? 0 : await flush())))
    this.#running = false
    if (this.#waiting.length > 0) this.#gather()
  }

  /** False: each of so many files is still to be flushed. */
  async #together(files: number): Promise<boolean> {
    const start = this.#clock.monotonic()
    if (files < WHOLE_FROM || start < this.#restUntil) return false
    const result = await this.whole()
    const took = this.#clock.monotonic() - start
    if (took > files * FILE_MS_MAX) this.#restUntil = start + took * REST_FACTOR
    return result === 0
  }
}
