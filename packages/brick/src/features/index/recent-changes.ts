/**
 * RecentChanges: an on-disk list of inodes whose entries, metadata or data are being
 * changed or were changed a moment ago. The brick reads it at its next start: if all bricks and
 * clients die at once, nothing else records where the replicas may differ.
 */

import type { Clock, Gfid, Timer } from '@ashlar/core'

/** How long an inode stays on the list after its last change. */
export const CHANGED_KEPT_MS = 2000
/** By then every file system has committed new entries: ext4 does so every 5 s, XFS every 30 s. */
export const UNSYNCED_KEPT_MS = 60_000
/** A minute of `chmod -R` lists 100,000 inodes, and each removal is a blocking unlink. */
const REMOVALS_PER_TICK = 256

/** A persistent set of gfids. */
export interface GfidList {
  add(gfid: Gfid): void
  remove(gfid: Gfid): void
  all(): Iterable<Gfid>
}

interface Use {
  /** Changes in flight. */
  changes: number
  /** When the last one ended, by the monotonic clock. */
  ended: number
}

export class RecentChanges {
  readonly #list: GfidList
  readonly #clock: Clock
  readonly #keptMs: number
  readonly #uses = new Map<Gfid, Use>()
  #timer: Timer | undefined

  /** `keptMs`: how long something stays on the list after its last change. */
  constructor(options: { list: GfidList; clock: Clock; keptMs: number }) {
    this.#list = options.list
    this.#clock = options.clock
    this.#keptMs = options.keptMs
  }

  /** Returns the gfids that the previous process left. They stay listed as if just changed. */
  takeOver(): Gfid[] {
    const left = [...this.#list.all()]
    for (const gfid of left) this.#uses.set(gfid, { changes: 0, ended: this.#clock.monotonic() })
    this.#arm()
    return left
  }

  has(gfid: Gfid): boolean {
    return this.#uses.has(gfid)
  }

  /** Before the change. */
  begin(gfid: Gfid): void {
    const use = this.#uses.get(gfid)
    if (use !== undefined) use.changes += 1
    else {
      this.#list.add(gfid)
      this.#uses.set(gfid, { changes: 1, ended: 0 })
      this.#arm()
    }
  }

  end(gfid: Gfid): void {
    const use = this.#uses.get(gfid)
    if (use === undefined) return
    use.changes -= 1
    use.ended = this.#clock.monotonic()
  }

  /** Call before a change that takes less time than `keptMs`. */
  touch(gfid: Gfid): void {
    this.begin(gfid)
    this.end(gfid)
  }

  /** Clean shutdown: removes the gfids whose last change is older than `keptMs`. */
  stop(keptMs = this.#keptMs): void {
    this.#timer?.cancel()
    this.#forget(keptMs, Number.POSITIVE_INFINITY)
  }

  #arm(ms = this.#keptMs): void {
    if (this.#timer !== undefined || this.#uses.size === 0) return
    this.#timer = this.#clock.after(ms, () => {
      this.#timer = undefined
      this.#arm(this.#forget(this.#keptMs, REMOVALS_PER_TICK) ? this.#keptMs : 1)
    })
  }

  /** Returns false if it has stopped after `countMax` removals. */
  #forget(keptMs: number, countMax: number): boolean {
    let count = 0
    const latest = this.#clock.monotonic() - keptMs
    for (const [gfid, use] of this.#uses) {
      if (use.changes > 0 || use.ended > latest) continue
      this.#uses.delete(gfid)
      this.#list.remove(gfid)
      if (++count === countMax) return false
    }
    return true
  }
}
