/**
 * AttributeRequests: holds a file's invalidations back while the kernel waits for its attributes.
 *
 * The kernel discards a reply to GETATTR that an invalidation has overtaken (`fuse_change_attributes`, Linux
 * fs/fuse/inode.c). A read then goes on with the previous size, and kernel-size.ts cannot lower that after a truncate.
 * A short reply to READ lowers it under the same condition, so a READ beyond the end counts as such a request.
 */

import type { Clock } from '@ashlar/core'
import type { Node } from './nodes.ts'

/** The caller has normally run by then, and the kernel has applied the reply. */
export const APPLIED_MS = 5
/** A request that waits for a brick must not keep the file's other users on a stale cache. */
export const HELD_MS_MAX = 400

interface Held {
  /** The bits of the invalidations. */
  what: number
  readonly deadline: number
  /** The replies for which it may still wait: that to a GETATTR, and that to the following READ. */
  replies: number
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
    cache.attributeRequests += 1
  }

  end({ cache }: Node): void {
    cache.attributeRequests -= 1
    cache.attributesRepliedAt = this.#clock.monotonic()
  }

  /** Returns true if it takes the invalidation, and sends it when the kernel has applied the replies. */
  holds(node: Node, what: number): boolean {
    if (node.opened === 0 || node.inode.isDirectory || !this.#isAwaited(node)) return false
    const held = this.#held.get(node)
    const deadline = this.#clock.monotonic() + HELD_MS_MAX
    if (held === undefined) this.#awaitReply(node, { what, deadline, replies: 2 })
    else held.what |= what
    return true
  }

  /** The kernel is about to drop the pages and attributes. A held invalidation could then only overtake the next reply. */
  supersede(node: Node): void {
    this.#held.delete(node)
    node.cache.attributesRepliedAt = Number.NEGATIVE_INFINITY
  }

  #isAwaited({ cache }: Node): boolean {
    return (
      cache.attributeRequests > 0 ||
      cache.attributesRepliedAt > this.#clock.monotonic() - APPLIED_MS
    )
  }

  #awaitReply(node: Node, held: Held): void {
    const { attributeRequests, attributesRepliedAt } = node.cache
    held.replies -= 1
    this.#held.set(node, held)
    this.#wait(node, held, attributeRequests === 0 ? attributesRepliedAt : this.#clock.monotonic())
  }

  #wait(node: Node, held: Held, since: number): void {
    const isLast =
      node.cache.attributesRepliedAt >= since || this.#clock.monotonic() > held.deadline
    this.#clock.after(APPLIED_MS, () => {
      if (this.#held.get(node) !== held) return
      if (!isLast) return this.#wait(node, held, since)
      if (held.replies > 0 && this.#isAwaited(node)) return this.#awaitReply(node, held)
      this.#held.delete(node)
      this.#send(node, held.what)
    })
  }
}
