/**
 * BatchSync: batches the fsyncs that no user waits for (core/sync-terms.ts): those before
 * replicate's post-op, and those of heals. Requests that arrive close together form a batch. A
 * large batch is served by one syncfs, which costs about as much as one fsync unless much else is
 * being written.
 *
 * Linux reports a writeback error to syncfs once for each descriptor. All syncfs calls on a running
 * brick's descriptor therefore go through its BatchSync, which remembers the error.
 */

import { assert, type Clock, Errno } from '@ashlar/core'
import * as sys from '@ashlar/sys'

/** How long the first request waits for others, if the previous batch had more than one. */
const GATHER_MS = 10
/** A batch of this many files or more uses syncfs. */
const WHOLE_FROM = 4
/**
 * If syncfs takes longer than this per file, it is avoided for `REST_FACTOR` times its duration.
 */
const FILE_MS_MAX = 20
const REST_FACTOR = 10
/**
 * syncfs(2) reports an error only once, and not for which file. For this long afterwards, only
 * fsync is trusted.
 */
const DISTRUST_MS = 60_000

/** Resolves with 0 or −errno once all earlier writes are on disk. */
export type Flush = () => Promise<number>

interface Waiting {
  readonly flush: Flush
  readonly done: (result: number) => void
}

/**
 * Before Linux 5.8, syncfs flushes everything, but returns 0 after a failed writeback. Before 5.17,
 * it still does so when the file system's journal cannot be committed (fs/sync.c,
 * `sync_filesystem`).
 */
export function syncfsReportsErrors(kernel: string = sys.kernelRelease()): boolean {
  const [major = 0, minor = 0] = kernel.split('.').map(part => Number.parseInt(part, 10))
  return major > 5 || (major === 5 && minor >= 17)
}

export class BatchSync {
  /** If false, only a file's own fsync shows whether the disk has stored its data. */
  readonly reportsErrors: boolean
  /** When the last syncfs began (monotonic). */
  wholeAt = Number.NEGATIVE_INFINITY
  readonly #clock: Clock
  readonly #syncfs: Flush
  #waiting: Waiting[] = []
  #lastWhole = Promise.resolve(0)
  #nextWhole: Promise<number> | undefined
  #running = false
  #gatherMs = 0
  #restUntil = Number.NEGATIVE_INFINITY
  #distrustUntil = Number.NEGATIVE_INFINITY

  constructor(clock: Clock, syncfs: Flush, reportsErrors: boolean = syncfsReportsErrors()) {
    this.reportsErrors = reportsErrors
    this.#clock = clock
    this.#syncfs = syncfs
  }

  /** Queues one file. `flush` is its fsync, which is skipped if a syncfs covers the batch. */
  file(flush: Flush): Promise<number> {
    return new Promise(done => {
      this.#waiting.push({ flush, done })
      if (!this.#running && this.#waiting.length === 1) this.#gather()
    })
  }

  /** Runs syncfs. 0, or −EIO if some file may not be on disk; but see `reportsErrors`. */
  whole(): Promise<number> {
    // A running call may miss the caller's changes. The callers that arrive meanwhile share the next.
    this.#nextWhole ??= this.#lastWhole.then(() => {
      this.#nextWhole = undefined
      return this.#syncAll()
    })
    this.#lastWhole = this.#nextWhole
    return this.#nextWhole
  }

  async #syncAll(): Promise<number> {
    const clock = this.#clock
    this.wholeAt = clock.monotonic()
    if ((await this.#syncfs().catch(() => -Errno.EIO)) < 0)
      this.#distrustUntil = clock.monotonic() + DISTRUST_MS
    return clock.monotonic() < this.#distrustUntil ? -Errno.EIO : 0
  }

  #gather(): void {
    this.#clock.after(this.#gatherMs, () => void this.#run())
  }

  async #run(): Promise<void> {
    assert(!this.#running, 'two batches of fsyncs overlap')
    const batch = this.#waiting
    this.#waiting = []
    this.#running = true
    this.#gatherMs = batch.length > 1 ? GATHER_MS : 0
    const flushed = await this.#together(batch.length)
    await Promise.all(batch.map(async ({ flush, done }) => done(flushed ? 0 : await flush())))
    this.#running = false
    if (this.#waiting.length > 0) this.#gather()
  }

  /** Tries one syncfs for the batch. False: each file still needs its own fsync. */
  async #together(files: number): Promise<boolean> {
    const start = this.#clock.monotonic()
    if (files < WHOLE_FROM || start < Math.max(this.#restUntil, this.#distrustUntil)) return false
    const result = await this.whole()
    const took = this.#clock.monotonic() - start
    if (took > files * FILE_MS_MAX) this.#restUntil = start + took * REST_FACTOR
    return result === 0 && this.reportsErrors
  }
}
