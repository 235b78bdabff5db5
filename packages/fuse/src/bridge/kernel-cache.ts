/**
 * KernelCache: decides how long the kernel may cache, and revokes what it has granted.
 *
 * While every set sends change notifications (core/change-watch.ts), attributes, entries and
 * listings get a long timeout. Everything else gets the mount's short timeouts. So do entries while the
 * bricks apply access rules that the kernel does not, because all users of a mount share its dentries.
 *
 * Invariant: a long timeout is granted only for a quiet object, one without a change during
 * `QUIET_MS`. A reply can be older than a notification that has overtaken it, or come from a cache in
 * the graph. Neither is older than `QUIET_MS`, so a stale reply never gets a long timeout.
 */

import {
  BrickRules,
  type CacheInvalidation,
  CAPABILITY_KEY,
  ChangeRecord,
  type Clock,
  type Gfid,
  type Graph,
  type Iatt,
  isAtLimit,
  isSnapshotGfid,
  isWatched,
  KERNEL_XATTR_KEYS,
  KernelXattrs,
  type Limited,
  limitOf,
  provesContents,
  QUIET_MS,
  REQUEST_MS_MAX,
  UNPROVEN_PAGES_MS_MAX,
  UpcallFlag,
  WATCHED_CACHE_MS,
} from '@ashlar/core'
import { Fopen } from '../protocol/constants.ts'
import { APPLIED_MS } from './attribute-requests.ts'
import { dependsOnPages } from './files.ts'
import type { Invalidations } from './invalidation.ts'
import type { NodeCache } from './node-cache.ts'
import type { Node, NodeTable } from './nodes.ts'
import type { Request } from './request.ts'

/**
 * The kernel applies a reply some time after it is written, and an invalidation can overtake it. So
 * an invalidation that follows a grant within this time is repeated after it.
 */
const REPEAT_MS = 500
/** A program such as tar closes a file within this time after it has set its attributes. */
const CLOSE_MS = 50

export class KernelCache {
  readonly #clock: Clock
  readonly #env: Limited
  readonly #nodes: NodeTable
  readonly #invalidations: Invalidations
  /** The kernel drops a file's pages when it sees another mtime or size. */
  readonly #validatesPages: boolean
  readonly #attributeMs: number
  /** When notifications may last have been missed. */
  #resetAt = Number.NEGATIVE_INFINITY
  /** Notified changes: of objects by gfid, of entries by `entryKey`. */
  readonly #recent: ChangeRecord
  /** The kernel and the mount's options allow long timeouts. */
  enabled = false
  /** The kernel evaluates POSIX ACLs. */
  checksAcls = false
  /** The kernel's permission checks are as strict as those of the bricks. */
  #grantsNames = false
  /** The time from which long timeouts are granted; Infinity while a set sends no notifications. */
  #activeFrom = Number.POSITIVE_INFINITY
  /** Something has been granted since the last `reset`. */
  #granted = false
  /** An upper bound of the number of granted names. */
  #nameCount = 0

  constructor(deps: {
    clock: Clock
    env: Limited
    nodes: NodeTable
    invalidations: Invalidations
    validatesPages: boolean
    /** The short timeout of attributes. */
    attributeMs: number
  }) {
    this.#attributeMs = deps.attributeMs
    this.#validatesPages = deps.validatesPages
    this.#clock = deps.clock
    this.#env = deps.env
    this.#recent = new ChangeRecord(deps.env)
    this.#nodes = deps.nodes
    this.#invalidations = deps.invalidations
  }

  /** Revokes everything. Granting resumes after `QUIET_MS` if all sets of `graph` are watched. */
  reset({ info }: Graph): void {
    this.#resetAt = this.#clock.monotonic()
    const watched = this.enabled && isWatched(info)
    this.#activeFrom = watched ? this.#clock.monotonic() + QUIET_MS : Number.POSITIVE_INFINITY
    const unchecked = BrickRules.IDENTITY | (this.checksAcls ? 0 : BrickRules.ACL)
    this.#grantsNames = [...info.watchedLeaves.values()].every(rules => (rules & unchecked) === 0)
    this.#revokeAll()
  }

  // Grants.

  /** Returns true if the attributes get the long timeout. */
  grantAttributes(request: Request, node: Node, stat: Iatt): boolean {
    const { cache } = node
    const now = this.#clock.monotonic()
    const isQuiet = this.#isQuiet(request, node, now)
    if (this.#comparePages(request, node, stat, isQuiet)) {
      cache.hasDoubtfulPages = true
      // A mapping is read without a GETATTR.
      this.#invalidations.data(node.inode)
    } else if (node.opened === 0) cache.hasDoubtfulPages = false
    const long = isQuiet && !cache.hasDoubtfulPages
    cache.size.found(stat.size, request.receivedAt)
    cache.confirmed(request.receivedAt)
    cache.setAttributes(stat, long ? now + WATCHED_CACHE_MS : 0)
    if (long) this.#noteGrant(cache, now)
    if ((stat.flags & KernelXattrs.PRESENT) !== 0) cache.absent.forget()
    else if ((stat.flags & KernelXattrs.ABSENT) !== 0) this.#foundAbsent(request, node, now)
    return long
  }

  /** True if the node is known to lack this xattr. */
  lacks({ cache: { absent } }: Node, name: string): boolean {
    if (!KERNEL_XATTR_KEYS.includes(name) || absent.learnedAt < this.#resetAt) return false
    const until = name === CAPABILITY_KEY ? absent.capabilityUntil : absent.aclsUntil
    return this.#clock.monotonic() < until
  }

  /** A new file has no capability, even if its bricks do not report that. Its first write requests it. */
  createdFile({ cache: { absent } }: Node): void {
    const now = this.#clock.monotonic()
    absent.learnedAt = now
    absent.capabilityUntil = Math.max(absent.capabilityUntil, now + this.#attributeMs)
  }

  /** Unlike a long timeout, the record survives this mount's writes, because they create no xattr. */
  #foundAbsent(request: Request, { cache: { absent }, gfid }: Node, now: number): void {
    // The reply can be older than the change.
    if (now - absent.setAt < QUIET_MS || isSlow(request, now)) return
    const isWatchedNow = now >= this.#activeFrom && !this.#isRecent(gfid, now)
    absent.learnedAt = now
    absent.capabilityUntil = now + (isWatchedNow ? WATCHED_CACHE_MS : this.#attributeMs)
    absent.aclsUntil = absent.capabilityUntil
  }

  /** Call before the reply to a GETATTR, whose read would overtake a later invalidation. True: drop the pages first. */
  doubtsPages(request: Request, node: Node, stat: Iatt): boolean {
    const isQuiet = this.#isQuiet(request, node, this.#clock.monotonic())
    return this.#comparePages(request, node, stat, isQuiet) || node.cache.hasDoubtfulPages
  }

  /** Returns true if the entry gets the long timeout. */
  grantName(request: Request, parent: Node, name: string): boolean {
    const now = this.#clock.monotonic()
    if (now < this.#activeFrom || parent.shared || isSlow(request, now)) return false
    if (this.#isRecent(entryKey(parent.gfid, name), now)) return false
    if (this.#isRecent(entryKey(parent.gfid, ''), now)) return false
    return this.#addName(parent, name, now)
  }

  /** Returns the `FOPEN_*` flags for a directory that has been opened. */
  grantListing(request: Request, node: Node): number {
    const { cache } = node
    const now = this.#clock.monotonic()
    if (node.shared || !this.#isQuiet(request, node, now)) return 0
    if (cache.listingUntil > now) return Fopen.CACHE_DIR | Fopen.KEEP_CACHE
    cache.listingUntil = now + WATCHED_CACHE_MS
    this.#noteGrant(cache, now)
    return Fopen.CACHE_DIR
  }

  /**
   * The kernel keeps the entries of a listing that has failed. If a later listing ends at the same
   * offset, the kernel mistakes those entries for the whole directory.
   */
  dropListing(node: Node): void {
    node.cache.listingUntil = 0
    this.#invalidations.data(node.inode)
  }

  /** Returns true if these attributes prove the kernel's pages current. Otherwise the caller must drop them. */
  confirmPages(cache: NodeCache, stat: Iatt): boolean {
    const isSame = cache.stat?.hasVersionOf(stat) === true
    if (!this.#validatesPages) return isSame
    const wasWatched = this.#wasWatched(cache)
    // A power failure can undo a change, and so restore the version from before the pages got its data.
    const isUntouched = !cache.watchEnded && cache.pagesCurrentAt - cache.changedAt >= QUIET_MS
    if (
      isSame &&
      !wasWatched &&
      isUntouched &&
      provesContents(this.#clock, stat, cache.pagesCurrentAt)
    )
      return true
    cache.pagesCurrentAt = this.#clock.monotonic()
    cache.watchEnded = false
    return isSame && wasWatched
  }

  // Changes by this mount.

  /** The kernel updates its own cache, but the graph may return approximate attributes for a while. */
  changedHere(node: Node | undefined): void {
    node?.cache.changed(this.#clock.monotonic())
  }

  /**
   * Call before the reply to a SETATTR. The kernel takes its mtime without dropping pages, and would never notice
   * another client's write. The delay spares a file that is closed next, whose next open drops them.
   */
  changedAttributes(node: Node, stat: Iatt): void {
    const last = node.cache.stat
    if (node.opened === 0 || !stat.isRegular || !this.#validatesPages) return
    if (last?.mtime === stat.mtime && last.mtimeNsec === stat.mtimeNsec) return
    this.#clock.after(CLOSE_MS, () => {
      if (node.opened > 0) this.#invalidations.data(node.inode)
    })
  }

  /** The kernel keeps the timeout of a renamed dentry, so the grant moves with it. */
  renamed(from: Node, oldName: string, to: Node, newName: string): void {
    const expiring = this.#invalidations.expiringNames(from).includes(oldName)
    if (from.cache.names?.delete(oldName) !== true && !expiring) return
    const now = this.#clock.monotonic()
    const raced = expiring || this.#isRecent(entryKey(to.gfid, newName), now)
    if (!raced && !to.shared && this.#addName(to, newName, now)) return
    this.#nodes.ledger?.names.add(to.id, newName)
    void this.#invalidations.expireNames(to, [newName])
  }

  // Revocation.

  /** Handles a brick's notification. `name` is the changed entry of a directory, or empty. */
  notified({ gfid, flags }: CacheInvalidation, name: string): void {
    const now = this.#clock.monotonic()
    const lookUpAgain = (flags & UpcallFlag.EXPLICIT_LOOKUP) !== 0
    this.#recent.add(gfid, now)
    if (name !== '' || lookUpAgain) this.#recent.add(entryKey(gfid, name), now)
    const node = this.#nodes.find(gfid)
    if (node === undefined) return
    const { cache, inode } = node
    // A change of an entry leaves its directory's xattrs, and its watch, as they are.
    if (name === '') cache.absent.forget()
    let names: string[] = []
    if (name !== '') {
      if (cache.names?.delete(name) === true || inode.children.has(name)) names = [name]
    } else if (lookUpAgain && inode.isDirectory) {
      names = cache.takeNames()
      this.#expireDentries(node)
    }
    const unlinked = (flags & UpcallFlag.NLINK) !== 0
    cache.watchEnded = true
    if (unlinked) cache.mayBeUnlinked = true
    // The watch has ended, so a write that follows is not reported. Only a file that may have been
    // deleted keeps its pages, for the fds whose open was deferred.
    this.#revoke(node, names, !unlinked || !dependsOnPages(inode))
  }

  /** Revokes the names and the listing of a directory, and resolves when the kernel has done so. */
  async revokeNames(directory: Node): Promise<void> {
    directory.cache.listingUntil = 0
    await this.#invalidations.expireNames(directory, directory.cache.takeNames())
  }

  /**
   * Revokes what the previous process has granted, whose watches have ended. Its record of the files'
   * versions is gone too, so their pages are dropped: now if they are open, and otherwise at the next open.
   */
  revokeInherited(names: ReadonlyMap<number, readonly string[]>): void {
    const nodes = [...this.#nodes]
    const invalidate = (): void => {
      for (const node of nodes) {
        this.#invalidations.attributes(node)
        if (!node.inode.isDirectory) continue
        void this.#invalidations.expireNames(node, names.get(node.id) ?? [])
      }
    }
    for (const { cache } of nodes) {
      cache.pagesOutdated = true
      cache.size.lower(0)
    }
    // The requests that have queued up in the kernel come first; see attribute-requests.ts.
    this.#clock.after(APPLIED_MS, () => {
      invalidate()
      for (const node of nodes) if (node.opened > 0) this.#invalidations.data(node.inode)
    })
    this.#clock.after(REPEAT_MS, invalidate)
  }

  #revokeAll(): void {
    if (!this.#granted) return
    this.#granted = false
    this.#nameCount = 0
    // File contents stay until `#comparePages` sees that the file may have changed.
    for (const node of this.#nodes)
      if (node.cache.grantedAt > 0) this.#revoke(node, node.cache.takeNames(), false)
  }

  #revoke(node: Node, names: readonly string[], contents: boolean): void {
    const { cache, inode } = node
    // An fd that is still open refills a directory's listing without a new grant.
    const pages = contents || inode.isDirectory
    const invalidate = (): void => {
      this.#invalidations.attributes(node)
      if (pages) this.#invalidations.data(inode)
      if (names.length > 0) void this.#invalidations.expireNames(node, names)
    }
    const now = this.#clock.monotonic()
    cache.revoke()
    cache.invalidated(now)
    invalidate()
    if (now - cache.grantedAt >= REPEAT_MS) return
    if (names.length > 0) (cache.revokedNames ??= new Set()).add(names)
    this.#clock.after(REPEAT_MS, () => {
      cache.revokedNames?.delete(names)
      invalidate()
    })
  }

  /** Makes the kernel look a directory up by name, which refreshes distribute's layout. */
  #expireDentries(node: Node): void {
    for (const { parent, name } of node.inode.dentries) {
      const directory = this.#nodes.find(parent.gfid)
      if (directory?.cache.names?.delete(name) === true)
        void this.#invalidations.expireNames(directory, [name])
    }
  }

  /**
   * The kernel keeps a file's pages while mtime and size stay the same, and utimes can restore the mtime
   * after an overwrite. Without a watch on the file, only the ctime reveals that change, and nothing a late write.
   * Returns true if the caller must drop the pages.
   */
  #comparePages(
    request: Request,
    { cache, inode, opened }: Node,
    stat: Iatt,
    long: boolean,
  ): boolean {
    if (!stat.isRegular || !this.#validatesPages) return false
    if (stat.nlink === 0 && dependsOnPages(inode)) return false
    const last = cache.stat
    // A drop invalidates the attributes too, so the kernel's next request must not cause another.
    const isRecent = this.#clock.monotonic() - cache.pagesCurrentAt < UNPROVEN_PAGES_MS_MAX
    if (isRecent && !long && last?.hasVersionOf(stat) === true) return false
    // The kernel does not compare the mtime of a reply that a write has overtaken.
    const mayGoUnnoticed =
      !this.#wasWatched(cache) &&
      cache.pagesCurrentAt < request.receivedAt &&
      cache.size.overlapsWrite(request)
    if (this.confirmPages(cache, stat) || last === undefined) return false
    cache.pagesOutdated = true
    const sameMtime = last.mtime === stat.mtime && last.mtimeNsec === stat.mtimeNsec
    // A new size proves no drop: the kernel has it already if it comes from this mount's write.
    return opened > 0 && (sameMtime || mayGoUnnoticed)
  }

  #wasWatched({ watchEnded, pagesCurrentAt }: NodeCache): boolean {
    return !watchEnded && pagesCurrentAt >= this.#activeFrom
  }

  #isQuiet(request: Request, { cache, gfid }: Node, now: number): boolean {
    // No brick reports that a snapshot has come or gone.
    if (now < this.#activeFrom || isSnapshotGfid(gfid)) return false
    // The caches in the graph now hold a slow reply too.
    if (isSlow(request, now)) cache.changed(now)
    return now - cache.changedAt >= QUIET_MS && !this.#isRecent(gfid, now)
  }

  #isRecent(key: string, now: number): boolean {
    return this.#recent.hasSince(key, now - QUIET_MS)
  }

  #addName(parent: Node, name: string, now: number): boolean {
    const { cache } = parent
    if (!this.#grantsNames) return false
    if (isAtLimit(this.#env, 'grantedNamesOfMount', this.#nameCount) && !this.#recountNames(now))
      return false
    if (cache.names === undefined) {
      cache.names = new Set()
      cache.namesSince = now
    }
    const before = cache.names.size
    if (isAtLimit(this.#env, 'grantedNames', before) && !cache.names.has(name)) {
      // The set also holds names that have been removed or have expired.
      if (now - cache.namesSince > WATCHED_CACHE_MS) this.#revoke(parent, cache.takeNames(), false)
      return false
    }
    if (this.#nodes.ledger?.names.add(parent.id, name) === false) return false
    this.#nameCount += cache.names.add(name).size - before
    this.#noteGrant(cache, now)
    return true
  }

  /** Revokes everything and returns false if too many names are still granted. */
  #recountNames(now: number): boolean {
    this.#nameCount = 0
    for (const { cache } of this.#nodes) this.#nameCount += cache.names?.size ?? 0
    if (this.#nameCount < limitOf(this.#env, 'grantedNamesOfMount') / 2) return true
    this.#activeFrom = Math.max(this.#activeFrom, now + QUIET_MS)
    this.#revokeAll()
    return false
  }

  #noteGrant(cache: NodeCache, now: number): void {
    cache.grantedAt = now
    this.#granted = true
  }
}

export function isSlow(request: Request, now: number): boolean {
  return now - request.receivedAt > REQUEST_MS_MAX
}

/** The empty name stands for all entries of the directory. */
export function entryKey(gfid: Gfid, name: string): string {
  return `${gfid}/${name}`
}
