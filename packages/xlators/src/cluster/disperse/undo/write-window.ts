/**
 * WriteWindow: holds back a client's overwrites while the undo log of a brick is full.
 *
 * A write waits before any brick has it. If bricks held writes, each could fill its log with those that
 * another one holds, and no session could end (deadlock). During a hold a write also waits outside its
 * lock, because releasing the lock is what frees the records.
 */

import { type Env, exceeds, type Gfid, type Inode, onBug } from '@ashlar/core'

/** After this time writes are sent again. A brick whose log has reached its limit fails them. */
const HOLD_MS_MAX = 10_000
/** The files whose locks have been released are first removed from the list at this length. */
const PRUNED_FROM = 1024

export interface EagerLocks {
  holds(inode: Inode): boolean
  released(gfid: Gfid): Promise<void>
}

interface Waiter {
  readonly ticket: number
  readonly bytes: number
  readonly resolve: (admitted: boolean) => void
}

export class WriteWindow {
  /** Resolves when the hold ends. Undefined if there is none. */
  hold: Promise<void> | undefined
  readonly #env: Env
  readonly #locks: EagerLocks
  /** The files that may have records of this client. */
  readonly #written = new Map<Gfid, Inode>()
  /** By ticket. */
  readonly #waiting: Waiter[] = []
  #pruneAt = PRUNED_FROM
  #bytes = 0
  #tickets = 0

  constructor(env: Env, locks: EagerLocks) {
    this.#env = env
    this.#locks = locks
  }

  /** A write keeps its ticket, and thereby its place, across holds. */
  ticket(): number {
    return ++this.#tickets
  }

  /**
   * Call under the file's lock. If true, `leave` must follow. If false, the caller leaves the lock, awaits
   * `hold` and starts again. A write that replaces no bytes is admitted immediately.
   */
  enter(ticket: number, bytes: number): boolean | Promise<boolean> {
    if (bytes === 0) return true
    if (this.hold !== undefined) return false
    const waiting = this.#waiting
    if (waiting.length === 0 && this.#take(bytes)) return true
    return new Promise(resolve => {
      const at = waiting.findLastIndex(each => each.ticket < ticket) + 1
      waiting.splice(at, 0, { ticket, bytes, resolve })
    })
  }

  /** `isFull`: a brick has replied with `UndoFlag.FULL`. */
  leave(bytes: number, isFull: boolean): void {
    this.#bytes -= bytes
    if (isFull && this.hold === undefined) this.#beginHold()
    const waiting = this.#waiting
    while (waiting[0] !== undefined && this.#take(waiting[0].bytes)) waiting.shift()?.resolve(true)
  }

  /** Call before a write is sent. */
  writing(inode: Inode): void {
    const written = this.#written
    if (written.size >= this.#pruneAt) {
      for (const [gfid, each] of written) if (!this.#locks.holds(each)) written.delete(gfid)
      this.#pruneAt = Math.max(PRUNED_FROM, 2 * written.size)
    }
    written.set(inode.gfid, inode)
  }

  #take(bytes: number): boolean {
    if (this.#bytes > 0 && exceeds(this.#env, 'undoWindowBytes', this.#bytes + bytes)) return false
    this.#bytes += bytes
    return true
  }

  #beginHold(): void {
    const env = this.#env
    const releases = [...this.#written.keys()].map(gfid => this.#locks.released(gfid))
    this.#written.clear()
    this.hold = new Promise<void>(resolve => {
      const timer = env.clock.after(HOLD_MS_MAX, resolve)
      Promise.all(releases)
        .then(() => {
          timer.cancel()
          resolve()
        })
        .catch(onBug(env, 'the release of a lock'))
    }).then(() => (this.hold = undefined))
    for (const { resolve } of this.#waiting.splice(0)) resolve(false)
  }
}
