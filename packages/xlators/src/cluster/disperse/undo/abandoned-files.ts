/**
 * AbandonedFiles: the files whose appending session this client could not end. Until such a file is
 * recovered, a power failure can cut off its new stripes, even after a sync of the whole bricks.
 */

import type { Failure, Gfid } from '@ashlar/core'

/** From this number on, the files are recovered without a sync. None is forgotten before that. */
const FILES_MAX = 65_536

export class AbandonedFiles {
  readonly #files = new Set<Gfid>()
  readonly #recover: (gfid: Gfid) => Promise<Failure | undefined>
  readonly #onBug: (error: unknown) => void
  readonly #filesMax: number
  #isShrinking = false

  constructor(
    recover: (gfid: Gfid) => Promise<Failure | undefined>,
    onBug: (error: unknown) => void,
    filesMax = FILES_MAX,
  ) {
    this.#recover = recover
    this.#onBug = onBug
    this.#filesMax = filesMax
  }

  add(gfid: Gfid): void {
    this.#files.add(gfid)
    if (this.#files.size < this.#filesMax || this.#isShrinking) return
    this.#isShrinking = true
    this.recoverAll()
      .catch(this.#onBug)
      .finally(() => (this.#isShrinking = false))
  }

  /** Returns the first failure. The files that have failed are kept for the next call. */
  async recoverAll(): Promise<Failure | undefined> {
    let first: Failure | undefined
    for (const gfid of [...this.#files]) {
      if (!this.#files.has(gfid)) continue
      const failed = await this.#recover(gfid)
      if (failed === undefined) this.#files.delete(gfid)
      first ??= failed
    }
    return first
  }
}
