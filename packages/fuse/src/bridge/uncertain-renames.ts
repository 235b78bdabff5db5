/**
 * UncertainRenames: the files that a rename may have left under a wrong name in the kernel. It has failed but
 * may have happened on the bricks, or it has moved another file than the one that the kernel had cached.
 *
 * The kernel takes the invalidation of that name only after the rename has returned. An open or
 * truncate of the name could reach the wrong file first. Such a request names only the node, so it
 * fails once with ESTALE: the kernel then looks the whole path up again, and repeats the call.
 *
 * A stat sends no request that could fail. So the source of a repeated rename, which moves whichever file has that
 * name, gets no timeout in the kernel. Its dentry is then expired when it arrives under the new name.
 */

import type { Clock, Gfid, Inode, Loc } from '@ashlar/core'
import { entryKey } from './kernel-cache.ts'
import type { Node } from './nodes.ts'

/** A call that has resolved its path before the invalidation can arrive after it. */
export const LATE_CALL_MS_MAX = 1000

/** A rename can wait this long with a dentry of an earlier graph or process, beyond that dentry's timeout. */
const INHERITED_DENTRY_MS_MAX = 60_000

interface Doubt {
  /** By the monotonic clock. */
  until: number
  /** The threads whose next request is the repetition. */
  readonly repeating: Set<number>
}

export class UncertainRenames {
  readonly #clock: Clock
  readonly #doubts = new WeakMap<Node, Doubt>()
  /** The threads whose rename has just failed with ESTALE. */
  readonly #refused = new Set<number>()
  /** The sources of such renames and of their repetitions by `entryKey`, with the number of those requests. */
  readonly #sources = new Map<string, number>()
  /** The files that a lookup has found in place of the kernel's, with the last thread that has looked each up. */
  readonly #successors = new WeakMap<Inode, number>()
  /** Until then the kernel may use dentries that the graph lacks. By the monotonic clock. */
  #inheritedUntil = Number.NEGATIVE_INFINITY

  constructor(clock: Clock) {
    this.#clock = clock
  }

  async add(node: Node, invalidated: Promise<void>): Promise<void> {
    const doubt: Doubt = { until: Infinity, repeating: new Set() }
    this.#doubts.set(node, doubt)
    await invalidated
    doubt.until = this.#clock.monotonic() + LATE_CALL_MS_MAX
  }

  /** After a graph switch or a handover. */
  inherit(entryTimeoutSeconds: number): void {
    this.#inheritedUntil =
      this.#clock.monotonic() + entryTimeoutSeconds * 1000 + INHERITED_DENTRY_MS_MAX
  }

  /** A lookup by this thread has found `found` under a name for which the graph had `cached`. */
  lookedUp(cached: Inode | undefined, found: Inode, pid: number): void {
    const mayBeSuccessor =
      cached === undefined ? this.#clock.monotonic() < this.#inheritedUntil : found !== cached
    if (mayBeSuccessor || this.#successors.has(found)) this.#successors.set(found, pid)
  }

  /**
   * True, once, if this thread may have resolved its source before another thread's lookup found `inode` there. A
   * RENAME has only the names, and the kernel would move the dentry of the earlier file. No time limits that,
   * because the lookup of the target can wait for a brick.
   */
  mayHoldPredecessor(inode: Inode, pid: number): boolean {
    const informed = this.#successors.get(inode) ?? pid
    this.#successors.delete(inode)
    return informed !== pid
  }

  /** The kernel looks both names up again after this, and repeats the rename once. */
  refused(pid: number, source: Loc): void {
    this.#refused.add(pid)
    this.#clock.after(LATE_CALL_MS_MAX, () => this.#refused.delete(pid))
    this.holdSource(source)()
  }

  /** Keeps the kernel from caching this name. The returned function ends that, after a delay for late calls. */
  holdSource({ pargfid, name }: Loc): () => void {
    const key = entryKey(pargfid, name)
    const count = (change: number): void => {
      const holders = (this.#sources.get(key) ?? 0) + change
      if (holders > 0) this.#sources.set(key, holders)
      else this.#sources.delete(key)
    }
    count(1)
    return () => void this.#clock.after(LATE_CALL_MS_MAX, () => count(-1))
  }

  isHeldSource(directory: Gfid, name: string): boolean {
    return this.#sources.size > 0 && this.#sources.has(entryKey(directory, name))
  }

  /** True if this thread's rename is such a repetition, whose ESTALE would reach the program. */
  isRepeated(pid: number): boolean {
    return this.#refused.delete(pid)
  }

  /** True if this thread's request must fail with ESTALE. */
  needsLookup(node: Node | undefined, pid: number): boolean {
    const doubt = node && this.#doubts.get(node)
    if (doubt === undefined || this.#clock.monotonic() > doubt.until) return false
    if (doubt.repeating.delete(pid)) return false
    doubt.repeating.add(pid)
    return true
  }
}
