/**
 * AttributeRequests: holds a file's invalidations back while the kernel waits for its attributes.
 *
 * The kernel discards a reply to GETATTR that an invalidation has overtaken (`fuse_change_attributes`, Linux
 * fs/fuse/inode.c). A read then goes on with the previous size, and kernel-size.ts cannot lower that after a truncate.
 */

import type { Clock } from '@ashlar/core'
import type { Node } from './nodes.ts'

/** The caller has normally run by then, and the kernel has applied the reply. */
export const APPLIED_MS = 5
/** A request that waits for a brick must not keep the file's other users on a stale cache. */
const HELD_MS_MAX = 400

interface Held {
  /** The bits of the invalidations. */
  what: number
}

export class AttributeRequests {
  readonly #clock: Clock
  readonly #send: (node: Node, what: number) => void
  readonly #held = new Map<Node, Held>()

  constructor(clock: Clock, send: (node: Node, what: number) => void) {
    this.#clock = clock
    this.#send = send
  }

  begin({ cache }: Node): void {
    cache.getattrs += 1
  }

  end({ cache }: Node): void {
    cache.getattrs -= 1
    cache.getattrEndedAt = this.#clock.monotonic()
  }

  /** Returns true if it takes the invalidation, and sends it when the kernel has applied one reply. */
  holds(node: Node, what: number): boolean {
    const { cache, opened, inode } = node
    const since = this.#clock.monotonic() - APPLIED_MS
    const held = this.#held.get(node)
    if (opened === 0 || inode.isDirectory) return false
    if (cache.getattrs === 0 && cache.getattrEndedAt < since) return false
    if (held === undefined)
      this.#wait(node, { what }, cache.getattrs === 0 ? since : since + APPLIED_MS)
    else held.what |= what
    return true
  }

  /** The kernel is about to drop the pages and attributes. A held invalidation could then only overtake the next reply. */
  supersede(node: Node): void {
    this.#held.delete(node)
    node.cache.getattrEndedAt = Number.NEGATIVE_INFINITY
  }

  #wait(node: Node, held: Held, since: number): void {
    this.#held.set(node, held)
    const isLast =
      node.cache.getattrEndedAt >= since || this.#clock.monotonic() - since > HELD_MS_MAX
    this.#clock.after(APPLIED_MS, () => {
      if (this.#held.get(node) !== held) return
      if (!isLast) return this.#wait(node, held, since)
      this.#held.delete(node)
      this.#send(node, held.what)
    })
  }
}
