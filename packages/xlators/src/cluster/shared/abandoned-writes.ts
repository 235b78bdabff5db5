/**
 * AbandonedWrites: the unsynced writes under locks of disperse that have ended without a quorum. Any client's recovery
 * decides them, so a sync must ask the bricks whether they are still there (../disperse/undo/undone.ts).
 */

import {
  type Failure,
  forEachConcurrently,
  type Gfid,
  isAtLimit,
  isGone,
  type Limited,
} from '@ashlar/core'

const PARALLEL_FILES = 16

export interface AbandonedLock {
  /** The file's data versions under the lock. */
  readonly firstVersion: number
  readonly lastVersion: number
  /** The number of the last acknowledged change, and the size after it. */
  readonly number: number
  readonly size: number
}

export interface Verification {
  readonly ok: true
  readonly isUndone: boolean
}

export type Verifier = (gfid: Gfid, lock: AbandonedLock) => Promise<Verification | Failure>

interface Entry {
  /** The file that reports the loss: the written one, or the one of which that is a block. */
  readonly file: Gfid
  readonly lock: AbandonedLock
}

export class AbandonedWrites {
  verifier: Verifier | undefined
  readonly #entries = new Map<Gfid, Entry>()
  readonly #reportLoss: (file: Gfid) => void
  readonly #env: Limited

  constructor(env: Limited, reportLoss: (file: Gfid) => void) {
    this.#env = env
    this.#reportLoss = reportLoss
  }

  get isEmpty(): boolean {
    return this.#entries.size === 0
  }

  has(gfid: Gfid): boolean {
    return this.#entries.has(gfid)
  }

  add(gfid: Gfid, { file, lock }: Entry): void {
    const other = this.#entries.get(gfid)?.lock
    if (other === undefined && isAtLimit(this.#env, 'unsyncedFiles', this.#entries.size))
      return this.#reportLoss(file)
    // The numbers of two locks cannot be compared, so whatever is undone counts.
    const merged = other && {
      ...lock,
      firstVersion: Math.min(lock.firstVersion, other.firstVersion),
      number: Number.POSITIVE_INFINITY,
    }
    this.#entries.set(gfid, { file, lock: merged ?? lock })
  }

  delete(gfid: Gfid): void {
    this.#entries.delete(gfid)
  }

  /** Decides the writes to one file and its blocks, or to all. Returns a failure if some remain. */
  async verify(of?: Gfid): Promise<Failure | undefined> {
    let failed: Failure | undefined
    await forEachConcurrently(this.#select(of), PARALLEL_FILES, async ([gfid, entry]) => {
      const found = await (this.verifier as Verifier)(gfid, entry.lock)
      if (!found.ok && !isGone(found)) failed = found
      else if (this.#entries.get(gfid) === entry) {
        this.#entries.delete(gfid)
        // A file that has migrated has taken no evidence with it.
        if (!found.ok || found.isUndone) this.#reportLoss(entry.file)
      }
    })
    return failed
  }

  /** Takes the remaining writes for lost. */
  lose(of?: Gfid): void {
    for (const [gfid, { file }] of this.#select(of)) {
      this.#entries.delete(gfid)
      this.#reportLoss(file)
    }
  }

  passTo(heir: AbandonedWrites): void {
    for (const [gfid, entry] of this.#entries) heir.add(gfid, entry)
    this.#entries.clear()
  }

  #select(of: Gfid | undefined): [Gfid, Entry][] {
    return [...this.#entries].filter(
      ([gfid, { file }]) => of === undefined || of === gfid || of === file,
    )
  }
}
