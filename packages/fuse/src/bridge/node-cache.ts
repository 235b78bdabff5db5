/** NodeCache: what the kernel caches of one node. Times are monotonic; see kernel-cache.ts. */

import type { Iatt } from '@ashlar/core'
import { AbsentXattrs } from './absent-xattrs.ts'
import { KernelSize } from './kernel-size.ts'

/** As in quick-read. A larger file is opened on the bricks at once, so that it survives an unlink. */
const HELD_BYTES_MAX = 64 * 1024
const NO_USER = -1

export class NodeCache {
  /** The attributes last reported to the kernel. */
  stat: Iatt | undefined
  readonly size = new KernelSize()
  readonly absent = new AbsentXattrs()
  /** Resolves when the running truncate has had its reply. */
  truncating: Promise<void> | undefined
  /** The end of the long timeouts; 0 if there is none. */
  attributesUntil = 0
  listingUntil = 0
  /** A directory's entries with a long timeout, and when the set was created. */
  names: Set<string> | undefined
  namesSince = 0
  /** The entries whose expiry is still to be repeated, because it may have overtaken their grant. */
  revokedNames: Set<readonly string[]> | undefined
  /** The last grant of a long timeout; 0 if there was none. */
  grantedAt = 0
  /** The last change through this mount. */
  changedAt = Number.NEGATIVE_INFINITY
  /** Another client has removed or renamed one of the file's entries. */
  mayBeUnlinked = false
  /** The file has changed since its last open, so the next open must drop the kernel's pages. */
  pagesOutdated = false
  /** The open file's pages must be dropped before a read. Until a GETATTR has done that, the kernel caches no attributes. */
  hasDoubtfulPages = false
  /** That GETATTR's drop, while it runs. */
  droppingPages: Promise<unknown> | undefined
  /** The write through the page cache that the graph has not answered. The kernel sends one at a time. */
  writing:
    | { readonly start: number; readonly end: number; readonly reply: Promise<unknown> }
    | undefined
  /** When the pages were last dropped, or known to be current. */
  pagesCurrentAt = Number.NEGATIVE_INFINITY
  /** A notification has ended the file's watch since then. A read of a shard does not renew that watch. */
  watchEnded = false
  /** The number of running GETATTRs and READs beyond the end, and when the last one has ended. */
  attributeRequests = 0
  attributesRepliedAt = Number.NEGATIVE_INFINITY
  /** The GETATTRs that precede a read or a seek. */
  sizeRequests = 0
  /** Set from a provisional entry until the kernel has real attributes, with the threads that repeat an open. */
  #provisional: { at: number; readonly repeating: Set<number> } | undefined
  /** The kernel has read the file from its start up to this offset. */
  #readTo = 0
  /** The user whose open last succeeded. Only a brick can evaluate ACLs and squashing. */
  #opener = NO_USER

  setAttributes(stat: Iatt, until: number): void {
    if (this.stat !== undefined && !this.stat.hasVersionOf(stat)) this.#forgetContents()
    this.stat = stat
    this.attributesUntil = until
  }

  /** The kernel gets an entry without attributes (provisional-entries.ts). */
  provisional(now: number): void {
    this.changed(now)
    this.size.lower(0)
    this.#provisional = { at: now, repeating: this.#provisional?.repeating ?? new Set() }
  }

  /** An invalidation makes the kernel discard the attributes that it has requested so far. */
  invalidated(now: number): void {
    if (this.#provisional !== undefined) this.#provisional.at = now
  }

  /** The kernel gets real attributes. It discards those that it had requested before a provisional entry. */
  confirmed(requestedAt: number): void {
    if (this.#provisional !== undefined && requestedAt >= this.#provisional.at)
      this.#provisional = undefined
  }

  /** True if this thread's open must fail with ESTALE, so that the kernel requests the attributes again. */
  needsLookup(pid: number): boolean {
    const repeating = this.#provisional?.repeating
    if (repeating === undefined || repeating.delete(pid)) return false
    repeating.add(pid)
    return true
  }

  opened(uid: number): void {
    this.#opener = uid
  }

  read(offset: number, length: number): void {
    if (offset <= this.#readTo) this.#readTo = Math.max(this.#readTo, offset + length)
  }

  /** True if the user's open is certain to succeed, and the kernel will serve the reads itself. */
  isHeld(uid: number, now: number): boolean {
    const { stat } = this
    if (stat === undefined || this.#opener !== uid || this.attributesUntil <= now) return false
    if (stat.isDirectory) return this.listingUntil > now
    return !this.pagesOutdated && stat.size <= Math.min(this.#readTo, HELD_BYTES_MAX)
  }

  changed(now: number): void {
    this.changedAt = now
    this.attributesUntil = 0
    this.#forgetContents()
  }

  revoke(): void {
    this.attributesUntil = 0
    this.listingUntil = 0
    this.#forgetContents()
  }

  takeNames(): string[] {
    const names = [...(this.names ?? [])]
    this.names = undefined
    return names
  }

  #forgetContents(): void {
    this.#readTo = 0
    this.#opener = NO_USER
  }
}
