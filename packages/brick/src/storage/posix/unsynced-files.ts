/**
 * UnsyncedFiles: the files of the batches that the brick is creating, from their record until their
 * sync. A crash meanwhile removes them (`batch-record.ts`), so every request that names one by its
 * gfid must wait here first: it could otherwise store the only copy of a change in that file.
 */

import { type Env, Errno, errnoText, type Gfid, type Timer } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { BatchRecord, flushPath, isAbsence, type RecordedFile } from './batch-record.ts'
import type { BatchSync } from './batch-sync.ts'
import type { Tree } from './tree.ts'

const RETRY_MS = 1000

export class UnsyncedFiles {
  readonly #handles: Tree['handles']
  readonly #env: Env
  readonly #syncs: BatchSync
  readonly #record: BatchRecord
  #files: readonly RecordedFile[] = []
  readonly #held = new Set<Gfid>()
  /** Resolves with true when the held gfids are free, and with false if the disk has failed. */
  #settled = Promise.resolve(true)
  #retry: Timer | undefined
  #stopped = false

  constructor(tree: Tree, env: Env, syncs: BatchSync) {
    this.#handles = tree.handles
    this.#env = env
    this.#syncs = syncs
    this.#record = new BatchRecord(tree)
  }

  /** Undefined if requests may use the gfid now. Otherwise they wait, and fail on false. */
  wait(gfid: Gfid): Promise<boolean> | undefined {
    return this.holds(gfid) ? this.#settled : undefined
  }

  holds(gfid: Gfid): boolean {
    return this.#held.size > 0 && this.#held.has(gfid)
  }

  /** Like `wait`, for the files of a directory. The record would not find one that has been renamed. */
  waitForEntries(directory: Gfid): Promise<boolean> | undefined {
    return this.#files.some(({ parent }) => parent === directory) ? this.#settled : undefined
  }

  /** At start, before any fop: removes the files that the previous process has not synced. */
  recover(): void {
    const { log } = this.#env
    const files = this.#record.read()
    if (typeof files === 'number') {
      const error = errnoText(-files)
      log.error("the record of a heal's new files cannot be read: run 'volume check'", { error })
    } else if (files.length > 0) {
      log.info('removing the files of an interrupted heal', { files: files.length })
      this.#hold(files)
      this.#settled = this.#discard()
    }
  }

  /** Resolves when the files have left the record, or an attempt at that has failed. */
  idle(): Promise<boolean> {
    return this.#settled
  }

  /**
   * Records the files, calls `create`, and syncs the files that it made. Returns 0, or −errno if
   * none of them is left. `remove` is then called first, so that the translators above learn of it.
   * One call at a time, after `idle` has returned true.
   */
  async create(
    files: readonly RecordedFile[],
    steps: { create(): Promise<readonly Gfid[] | number>; remove(): Promise<void> },
  ): Promise<number> {
    const { promise, resolve: settle } = Promise.withResolvers<boolean>()
    this.#hold(files)
    this.#settled = promise
    let result: number = -Errno.EIO
    try {
      result =
        (await this.#record.write(files)) ||
        (await this.#sync(await steps.create())) ||
        (await this.#record.clear())
      if (result === 0) this.#hold([])
      else await steps.remove()
    } finally {
      settle(result === 0 || (await this.#discard()))
    }
    return result
  }

  stop(): void {
    this.#stopped = true
    this.#retry?.cancel()
  }

  #hold(files: readonly RecordedFile[]): void {
    this.#files = files
    this.#held.clear()
    for (const { gfid } of files) this.#held.add(gfid)
  }

  async #sync(gfids: readonly Gfid[] | number): Promise<number> {
    if (typeof gfids === 'number') return gfids
    if (this.#stopped) return -Errno.ENOTCONN
    const flushes = gfids.map(gfid => this.#syncs.file(() => flushPath(this.#handles.path(gfid))))
    return (await Promise.all(flushes)).find(result => result < 0) ?? 0
  }

  /**
   * Removes the recorded files durably, and then the record. Until that has succeeded, their
   * directories are held too, so that no heal can clear the blame by which the files will return.
   */
  async #discard(): Promise<boolean> {
    const env = this.#env
    if (this.#stopped) return false
    for (const { parent } of this.#files) this.#held.add(parent)
    const result =
      this.#record.removeFiles(this.#files) ||
      (await this.#syncRemovals()) ||
      (this.#stopped ? -Errno.ENOTCONN : await this.#record.clear())
    if (result === 0) this.#hold([])
    if (result === 0 || this.#stopped) return result === 0
    env.log.error('the files of a failed heal cannot be removed', { error: errnoText(-result) })
    this.#retry = env.clock.after(RETRY_MS, () => {
      this.#settled = this.#discard()
    })
    return false
  }

  /** After a write error, syncfs still flushes everything but reports EIO. The directories then decide. */
  async #syncRemovals(): Promise<number> {
    if ((await this.#syncs.whole()) === 0) return 0
    for (const parent of new Set(this.#files.map(file => file.parent))) {
      if (this.#stopped) return -Errno.ENOTCONN
      const fd = this.#handles.directory(parent)
      const result = fd < 0 ? fd : await flushPath(sys.pathAt(fd, '.'))
      if (result < 0 && !isAbsence(result)) return result
    }
    return 0
  }
}
