/**
 * StalledNames: the nodes whose dentries the kernel cannot expire yet. An expiry needs the directory's lock, which a
 * call can hold for minutes while it waits for a brick. A path through such a dentry may lead to the wrong file, so a
 * call on the node, or on anything below it, must resolve its path again (stale-paths.ts).
 */

import { type Clock, type Gfid, type Inode, ROOT_GFID, S_IFLNK } from '@ashlar/core'
import { LATE_CALL_MS_MAX } from './uncertain-renames.ts'

/** Limit on the threads whose repetition is expected. The oldest is evicted first. */
const THREADS_MAX = 4096
/** A slower expiry counts as stalled whatever holds the lock, such as a call to a brick that has fallen silent. */
const EXPIRY_MS_MAX = 2000

export class StalledNames {
  readonly #clock: Clock
  /** The number of stalled expiries of each node. */
  readonly #stalled = new Map<Gfid, number>()
  /** The threads that repeat a call, with the stalled nodes that the repetition may pass. */
  readonly #repeating = new Map<number, Set<Gfid>>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get isEmpty(): boolean {
    return this.#stalled.size === 0
  }

  unlessOverdue<T>(expiry: Promise<T>): Promise<T | 'stalled'> {
    return new Promise((resolve, reject) => {
      const timer = this.#clock.after(EXPIRY_MS_MAX, () => resolve('stalled'))
      expiry.finally(() => timer.cancel()).then(resolve, reject)
    })
  }

  async add(inodes: readonly Inode[], expired: Promise<void>): Promise<void> {
    // A path through a symbolic link can end anywhere.
    const gfids = inodes.map(inode => (inode.type === S_IFLNK ? ROOT_GFID : inode.gfid))
    for (const gfid of gfids) this.#count(gfid, 1)
    await expired
    this.#clock.after(LATE_CALL_MS_MAX, () => {
      for (const gfid of gfids) this.#count(gfid, -1)
      if (this.isEmpty) this.#repeating.clear()
    })
  }

  /** Call when a thread has looked a node up. Its repetition can take another way than its first attempt. */
  found(pid: number, gfid: Gfid): void {
    if (this.#stalled.has(gfid)) this.#repeating.get(pid)?.add(gfid)
  }

  /** True if this thread's request on the inodes must fail with ESTALE. */
  needsLookup(inodes: readonly Inode[], pid: number): boolean {
    const passable = this.#repeating.get(pid)
    this.#repeating.delete(pid)
    const above = new Set(inodes)
    for (const { dentries } of above) for (const { parent } of dentries) above.add(parent)
    const stalled = [ROOT_GFID, ...[...above].map(({ gfid }) => gfid)].filter(gfid =>
      this.#stalled.has(gfid),
    )
    if (stalled.every(gfid => passable?.has(gfid) === true)) return false
    const [oldest = pid] = this.#repeating.keys()
    if (this.#repeating.size === THREADS_MAX) this.#repeating.delete(oldest)
    this.#repeating.set(pid, new Set(stalled))
    return true
  }

  #count(gfid: Gfid, change: number): void {
    const count = (this.#stalled.get(gfid) ?? 0) + change
    if (count === 0) this.#stalled.delete(gfid)
    else this.#stalled.set(gfid, count)
  }
}
