/**
 * AttributeCache: the attributes, dentries and xattrs that md-cache has from replies and upcalls,
 * and the set of xattrs to request with each lookup. It stores a reply only if the `ReplyGate` admits it.
 *
 * Invariant: nothing is served that predates the timeout, a brick disconnect, or a change that this
 * client has made or been notified of.
 */

import {
  type CacheInvalidation,
  type Change,
  type ChangeOutcome,
  type ContextKey,
  Dict,
  type DirentPlus,
  EMPTY_IATT,
  Errno,
  failure,
  type FopArgs,
  type Gfid,
  type Iatt,
  type Inode,
  LISTED_MS_MAX,
  type Loc,
  type LookupReply,
  NULL_GFID,
  type Reply,
  UpcallFlag,
  type XlatorSelf,
} from '@ashlar/core'
import type { ListingCache } from '../listing-cache.ts'
import { changesXattrs, parentGfid, type ReplyGate, type Sent } from '../reply-gate.ts'
import type { Listed } from './listed.ts'
import { isOlder, Metadata, sameContent } from './metadata.ts'
import type { mdCacheOptions } from './options.ts'

export type Self = XlatorSelf<typeof mdCacheOptions>

/** Maximum number of xattrs that are requested with every lookup. */
const WANTED_MAX = 32
const LOST = UpcallFlag.NLINK | UpcallFlag.RENAME | UpcallFlag.FORGET | UpcallFlag.INVAL_ATTR
const ATTRIBUTES =
  UpcallFlag.MODE |
  UpcallFlag.OWN |
  UpcallFlag.SIZE |
  UpcallFlag.TIMES |
  UpcallFlag.ATIME |
  UpcallFlag.PERM
const XATTRS = UpcallFlag.XATTR | UpcallFlag.XATTR_RM

export class AttributeCache {
  readonly #self: Self
  readonly #key: ContextKey<Metadata>
  /** Xattrs that a caller has read. */
  readonly #wanted = new Set<string>()
  /** Time of the last brick disconnect. Older entries are invalid. */
  #downAt = -Infinity
  /** When a file without a known directory was last locked, as after a graph switch. All older dentries are invalid. */
  #lockedAt = -Infinity
  readonly #listings: ListingCache
  readonly #gate: ReplyGate

  constructor(self: Self, listings: ListingCache) {
    this.#listings = listings
    this.#gate = listings.gate
    listings.onChange.push((change, outcome, sent) => this.#changed(change, outcome, sent))
    this.#self = self
    this.#key = self.contextKey<Metadata>()
  }

  /** Returns the inode's cache entry, creating an empty one if needed. */
  #of(inode: Inode): Metadata {
    return this.#key.get(inode) ?? this.#key.obtain(inode, () => new Metadata())
  }

  /** Drops the attributes, and those of the replies in flight. */
  invalidate(inode: Inode): void {
    this.#gate.attributes.changed(inode.gfid)
    this.#key.get(inode)?.invalidate()
  }

  /** Invalidates everything after a brick disconnect. */
  down(): void {
    this.#downAt = this.#now()
  }

  // Serving from the cache.

  /** The attributes, while they are fresh. */
  fresh(inode: Inode): Iatt | undefined {
    const metadata = this.#key.get(inode)
    return metadata?.statSince(this.#since(this.#now()))
  }

  /** Serves a lookup if the attributes, the dentry and all requested xattrs are cached. */
  lookup(loc: Loc, xdata: Dict | undefined): Reply<'lookup'> | undefined {
    const { inode, parent } = loc
    if (!inode.linked || loc.name === '' || parent === undefined) return undefined
    const metadata = this.#key.get(inode)
    if (metadata === undefined || this.#gate.names.isPending(inode.gfid)) return undefined
    const since = this.namesSince(parent)
    const stat = metadata.statSince(since)
    if (stat === undefined || !metadata.isNamed(parent.gfid, loc.name, since)) return undefined
    let found: Dict | undefined
    for (const key of xdata?.keys() ?? []) {
      if (key === 'gfid-req') continue
      if (!metadata.knowsXattr(key, since)) return undefined
      const value = metadata.xattr(key)
      if (value !== undefined) found = (found ?? new Dict()).set(key, value)
    }
    const postparent = this.#key.get(parent)?.statSince(since) ?? EMPTY_IATT
    return { ok: true, stat, postparent, xdata: found }
  }

  /** Serves a lookup, by name or by gfid, from an entry listed after `since`, and caches the entry. */
  listed(loc: Loc, entry: Listed, since: number): Reply<'lookup'> | undefined {
    const { parent } = loc
    const { gfid } = entry.stat
    if (loc.inode.linked && loc.inode.gfid !== gfid) return undefined
    const inode = this.#inodeOf(loc.inode, gfid)
    // Backdate it to expire with the listing: bricks may send no upcalls for it.
    const timeout = this.#self.options['md-cache-timeout'] * 1000
    const at = entry.at - Math.max(0, timeout - LISTED_MS_MAX)
    if (!this.seen(inode, entry.stat, { ...this.#gate.send(), at })) return undefined
    const metadata = this.#of(inode)
    if (parent !== undefined) metadata.named(parent.gfid, loc.name, at)
    // An xattr that has become wanted since the request is unknown, not absent.
    let requested = entry.xattrs ?? 0
    for (const name of this.#wanted) {
      if (requested-- === 0) break
      metadata.storeXattr(name, entry.dict?.get(name), at, since)
    }
    return {
      ok: true,
      stat: metadata.lastStat ?? entry.stat,
      postparent: (parent && this.#key.get(parent)?.statSince(since)) ?? EMPTY_IATT,
      xdata: entry.dict,
    }
  }

  /** Dentries of the directory cached after the returned time are fresh. */
  namesSince(directory: Inode): number {
    const lockedAt = this.#key.get(directory)?.lockedAt ?? -Infinity
    return Math.max(this.#since(this.#now()), lockedAt, this.#lockedAt)
  }

  // Read-only fops.

  /** Stores the attributes from a read-only fop. Returns false if they are not admitted. */
  seen(inode: Inode, stat: Iatt, sent: Sent): boolean {
    if (this.#store(inode, stat, sent, stat)) return true
    // The caller gets these attributes, so the cache must not serve older ones afterwards.
    const metadata = this.#of(inode)
    const isNewer = !stat.isDirectory && isOlder(metadata.lastStat ?? stat, stat)
    if (isNewer || stat.isEmpty || this.#gate.attributes.isPending(stat.gfid)) metadata.invalidate()
    return false
  }

  /** A read's link count is that of one brick, where a heal may be between the link and the unlink of a rename. */
  read(inode: Inode, stat: Iatt, sent: Sent): void {
    const metadata = this.#of(inode)
    const known = metadata.lastStat?.nlink
    if (known === stat.nlink) this.seen(inode, stat, sent)
    else if (known !== undefined) {
      this.seen(inode, Object.assign(stat.clone(), { nlink: known }), sent)
      metadata.invalidate()
    }
  }

  /** Stores a successful lookup, whose request had `xdata`. */
  found({ loc, xdata }: FopArgs['lookup'], reply: LookupReply, sent: Sent): void {
    const { gfid } = reply.stat
    const inode = this.#inodeOf(loc.inode, gfid)
    // The parent's attributes are not cached: the brick that replied may be stale for the parent.
    this.seen(inode, reply.stat, sent)
    if (loc.name !== '') this.#storeName(inode, gfid, loc, sent)
    if (!this.#gate.xattrs.admits(gfid, sent)) return
    // An xattr that has become wanted since the request is unknown, not absent.
    for (const name of this.#wanted)
      if (xdata?.has(name) === true)
        this.#of(inode).storeXattr(name, reply.xdata?.get(name), sent.at, this.#since(sent.at))
  }

  /** Renews cached attributes from a readdirp, whose page was requested at `at`. */
  seenEntries(entries: readonly DirentPlus[], at: number): void {
    const sent = { ...this.#gate.send(), at }
    for (const { stat } of entries) {
      const inode = stat.gfid === NULL_GFID ? undefined : this.#self.inodes.find(stat.gfid)
      if (inode === undefined || this.#listings.hasChangedSince(stat.gfid, at)) continue
      const metadata = this.#of(inode)
      if (metadata.lastStat !== undefined && metadata.statSince(at) === undefined)
        this.#store(inode, stat, sent)
    }
  }

  // Changes by this client.

  /** Replaces what a fop has changed by its reply, or drops it. */
  #changed(change: Change, outcome: ChangeOutcome, sent: Sent): void {
    const reply = outcome.ok ? outcome : undefined
    if (!('loc' in change)) {
      const { inode } = change
      if (changesXattrs(change)) this.#of(inode).invalidateXattrs()
      if (!this.#store(inode, reply?.poststat ?? EMPTY_IATT, sent, reply?.prestat))
        this.#of(inode).invalidate()
      return
    }
    const { kind, loc } = change
    this.#storeParent(loc, reply?.postparent ?? reply?.postnewparent, sent)
    if (kind === 'link') this.#of(change.inode).invalidate()
    if (kind === 'remove' || kind === 'rename') this.#unname(loc.inode)
    if (kind === 'rename') {
      this.#storeParent(change.oldloc, reply?.postoldparent, sent)
      this.#unname(change.oldloc.inode)
    }
    const stat = reply?.stat
    if (stat === undefined || stat.gfid === NULL_GFID) return
    const inode = this.#inodeOf((kind === 'rename' ? change.oldloc : loc).inode, stat.gfid)
    // Bricks rename whatever the name leads to, and another client may have replaced the file.
    if (kind === 'rename' && stat.gfid !== change.oldloc.inode.gfid) return this.#unname(inode)
    if (!this.#store(inode, stat, sent)) this.#of(inode).invalidate()
    this.#storeName(inode, stat.gfid, loc, sent)
  }

  #unname(inode: Inode): void {
    const metadata = this.#key.get(inode)
    metadata?.invalidate()
    metadata?.unname()
  }

  /** After a lock is granted: other clients may have changed the file and its sibling entries. */
  locked(inode: Inode): void {
    this.#of(inode).invalidate()
    const now = this.#now()
    if (inode.dentries.size === 0) this.#lockedAt = now
    for (const { parent } of inode.dentries) this.#of(parent).lockedAt = now
  }

  /**
   * Handles a stale inode. Some entry on its path now refers to another object, so all of them are
   * invalidated. Returns the inodes on that path.
   */
  stale(inode: Inode): ReadonlySet<Inode> {
    const metadata = this.#key.get(inode)
    metadata?.invalidate()
    metadata?.invalidateXattrs()
    const path = new Set([inode])
    for (const each of path) {
      this.#key.get(each)?.unname()
      for (const { parent } of each.dentries) path.add(parent)
    }
    return path
  }

  // Extended attributes.

  get wanted(): ReadonlySet<string> {
    return this.#wanted
  }

  wantNone(): void {
    this.#wanted.clear()
  }

  /** True if lookups already request every key of `xdata`. */
  wants(xdata: Dict | undefined): boolean {
    for (const key of xdata?.keys() ?? [])
      if (key !== 'gfid-req' && !this.#wanted.has(key)) return false
    return true
  }

  /** Returns `xdata` with the wanted xattrs added. */
  lookupXdata(xdata: Dict | undefined): Dict {
    const lookupXdata = xdata?.clone() ?? new Dict()
    for (const name of this.#wanted) if (!lookupXdata.has(name)) lookupXdata.setUint(name, 0)
    return lookupXdata
  }

  xattr(inode: Inode, name: string): Reply<'getxattr'> | undefined {
    const metadata = this.#key.get(inode)
    if (metadata?.knowsXattr(name, this.#since(this.#now())) !== true) return undefined
    const value = metadata.xattr(name)
    return value === undefined
      ? failure(Errno.ENODATA)
      : { ok: true, dict: new Dict().set(name, value) }
  }

  /** Fetches and caches an xattr, and adds it to those requested with every lookup. */
  async learn(
    inode: Inode,
    name: string,
    ask: () => Promise<Reply<'getxattr'>>,
  ): Promise<Reply<'getxattr'>> {
    if (this.#wanted.size < WANTED_MAX) this.#wanted.add(name)
    const sent = this.#gate.send()
    const reply = await ask()
    const value = reply.ok ? reply.dict.get(name) : undefined
    if ((reply.ok || reply.errno === Errno.ENODATA) && this.#gate.xattrs.admits(inode.gfid, sent))
      this.#of(inode).storeXattr(name, value, sent.at, this.#since(sent.at))
    return reply
  }

  // Applies a cache-invalidation upcall.

  upcall(change: CacheInvalidation): void {
    const inode = this.#self.inodes.find(change.gfid)
    const { flags } = change
    if ((flags & UpcallFlag.PARENT_TIMES) !== 0)
      for (const stat of [change.parentStat, change.oldParentStat]) this.#storeUpcall(stat)
    const metadata = inode === undefined ? undefined : this.#key.get(inode)
    if (metadata === undefined) return
    if ((flags & (LOST | UpcallFlag.EXPLICIT_LOOKUP)) !== 0) metadata.unname()
    if ((flags & LOST) !== 0) {
      metadata.invalidate()
      metadata.invalidateXattrs()
      return
    }
    if ((flags & ATTRIBUTES) !== 0) {
      metadata.invalidate()
      this.#storeUpcall(change.stat)
    }
    if ((flags & XATTRS) !== 0) metadata.invalidateXattrs()
  }

  /** Stores attributes from an upcall. */
  #storeUpcall(stat: Iatt): void {
    const inode = stat.isEmpty ? undefined : this.#self.inodes.find(stat.gfid)
    if (inode === undefined) return
    this.#of(inode).invalidate()
    // A directory exists on every subvolume, so one brick's attributes are incomplete.
    // An upcall has no request, so the gate cannot tell whether it predates a write to an open file.
    if (!stat.isDirectory && inode.fdCount === 0) this.#store(inode, stat, this.#gate.send())
  }

  // Internals.

  /**
   * Other changes of entries do not count here, because the ctime orders their replies. Parallel
   * creates would otherwise keep their directory out of the cache.
   */
  #storeParent({ parent }: Loc, stat: Iatt | undefined, sent: Sent): void {
    if (parent === undefined) return
    if (stat === undefined || stat.isEmpty) this.invalidate(parent)
    else if (!this.#gate.attributes.admits(parent.gfid, sent)) this.#of(parent).invalidate()
    else this.#of(parent).store(stat, sent.at, this.#since(sent.at))
  }

  #now(): number {
    return this.#self.env.clock.monotonic()
  }

  /** Entries cached after the returned time are fresh. */
  #since(now: number): number {
    const { options } = this.#self
    if (options['pass-through']) return Infinity
    return Math.max(this.#downAt, now - options['md-cache-timeout'] * 1000)
  }

  /** The inode a reply is about: a temporary one when the table does not have it yet. */
  #inodeOf(inode: Inode, gfid: Gfid): Inode {
    return inode.gfid === gfid ? inode : (this.#self.inodes.find(gfid) ?? inode)
  }

  /**
   * Returns false if the attributes are unknown or not admitted. `before` has those from before the fop: if
   * they differ from the cached ones, another client has written.
   */
  #store(inode: Inode, stat: Iatt, sent: Sent, before?: Iatt): boolean {
    if (stat.isEmpty || !this.#gate.admitsStat(inode.linked ? inode.gfid : stat.gfid, sent))
      return false
    const metadata = this.#of(inode)
    if (before?.isRegular === true && !sameContent(metadata.lastStat ?? before, before))
      this.#notifyExternalChange(inode)
    metadata.store(stat, sent.at, this.#since(sent.at))
    return true
  }

  #storeName(inode: Inode, gfid: Gfid, loc: Loc, sent: Sent): void {
    if (this.#gate.names.admits(gfid, sent))
      this.#of(inode).named(parentGfid(loc), loc.name, sent.at)
  }

  /** Notifies the caches above that another client has changed the file. */
  #notifyExternalChange(inode: Inode): void {
    if (inode.linked && this.#self.options['global-cache-invalidation'])
      this.#self.notify({ kind: 'inode-invalidate', inode })
  }
}
