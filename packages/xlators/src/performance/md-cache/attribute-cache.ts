/**
 * AttributeCache: the attributes, dentries and xattrs that md-cache has from replies and upcalls,
 * and the set of xattrs to request with each lookup. The calls around a fop are:
 *
 *   read-only            `tickets` before; `seen` or `found` after
 *   changes attributes   `begin` before; `end` after
 *   creates an entry     `entryTicket` before; `created` after
 *   removes an entry     `entryTicket` and `beginRemoval` before; `renamed` or `removed` after
 *
 * Invariant: nothing is served that predates the timeout, a brick disconnect, or a change that this
 * client has made or been notified of.
 */

import {
  type CacheInvalidation,
  type ContextKey,
  Dict,
  type DictValue,
  type DirentPlus,
  EMPTY_IATT,
  Errno,
  failure,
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
import type { Listed } from './listed.ts'
import { Metadata, sameContent } from './metadata.ts'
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

/** Generation numbers taken before a request. Its reply is cached only if they are unchanged. */
interface Tickets {
  readonly stat: number
  readonly xattrs: number
  readonly names: number
  /** The monotonic time of the request. The reply may be as old as that, however late it arrives. */
  readonly at: number
}

/** Like `Tickets`, for a change. */
interface Ticket {
  readonly number: number
  readonly at: number
}

export type Changed = { ok: true; prestat: Iatt; poststat: Iatt } | { ok: false }
type CreateResult = { ok: true; stat: Iatt; postparent: Iatt } | { ok: false }
type RemoveResult = { ok: true; postparent: Iatt } | { ok: false }

export class AttributeCache {
  readonly #self: Self
  readonly #key: ContextKey<Metadata>
  /** Xattrs that a caller has read. */
  readonly #wanted = new Set<string>()
  /** Time of the last brick disconnect. Older entries are invalid. */
  #downAt = -Infinity
  /** Counts the invalidations of dentries, and this client's changes of attributes. */
  #serial = 0

  constructor(self: Self) {
    this.#self = self
    this.#key = self.contextKey<Metadata>()
  }

  /** Returns the inode's cache entry, creating an empty one if needed. */
  of(inode: Inode): Metadata {
    return this.#key.get(inode) ?? this.#key.obtain(inode, () => new Metadata())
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
    if (metadata === undefined) return undefined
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
    if (this.of(inode).changing > 0) return undefined
    // Backdate it to expire with the listing: bricks may send no upcalls for it.
    const timeout = this.#self.options['md-cache-timeout'] * 1000
    const at = entry.at - Math.max(0, timeout - LISTED_MS_MAX)
    const metadata = this.seen(inode, entry.stat, this.tickets(inode), at)
    if (parent !== undefined) metadata.named(parent.gfid, loc.name, at)
    // An xattr that has become wanted since the request is unknown, not absent.
    let requested = entry.xattrs ?? 0
    for (const name of this.#wanted) {
      if (requested-- === 0) break
      metadata.storeXattr(name, entry.dict?.get(name), at, since, metadata.xattrTicket)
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
    return Math.max(this.#since(this.#now()), lockedAt)
  }

  // Read-only fops.

  tickets(inode: Inode): Tickets {
    const metadata = this.of(inode)
    return {
      stat: metadata.ticket,
      xattrs: metadata.xattrTicket,
      names: this.#serial,
      at: this.#now(),
    }
  }

  /** Stores the attributes from a read-only fop. A difference means that another client wrote. */
  seen(inode: Inode, stat: Iatt, before: Tickets, at = before.at): Metadata {
    const metadata = this.of(inode)
    const last = metadata.lastStat
    if (
      last !== undefined &&
      metadata.changing === 0 &&
      metadata.ticket === before.stat &&
      stat.isRegular &&
      !sameContent(last, stat)
    )
      this.#notifyExternalChange(inode)
    metadata.store(stat, at, this.#since(at), before.stat)
    return metadata
  }

  /** Stores a successful lookup. `before` belongs to the inode in the request's loc. */
  found(loc: Loc, reply: LookupReply, before: Tickets): void {
    const inode = this.#inodeOf(loc.inode, reply.stat.gfid)
    const { at } = before
    const metadata = this.seen(inode, reply.stat, before)
    // The parent's attributes are not cached: the brick that replied may be stale for the parent.
    if (loc.name !== '' && metadata.unnamedBy <= before.names)
      metadata.named(parentGfid(loc), loc.name, at)
    if (inode === loc.inode || metadata.xattrTicket === before.xattrs)
      for (const name of this.#wanted)
        metadata.storeXattr(name, reply.xdata?.get(name), at, this.#since(at), before.xattrs)
  }

  /** Stores the attributes from a readdirp that was sent at `started`. */
  seenEntries(entries: readonly DirentPlus[], started: number): void {
    const { inodes } = this.#self
    for (const { stat } of entries) {
      const inode = stat.gfid === NULL_GFID ? undefined : inodes.find(stat.gfid)
      // There are no tickets for the entries, so keep anything cached since the request.
      if (inode === undefined || this.of(inode).statSince(started) !== undefined) continue
      const metadata = this.of(inode)
      if (metadata.lastStat !== undefined && metadata.changing === 0)
        this.#store(inode, stat, started)
    }
  }

  // Changes by this client.

  /** Returns the ticket for `end`. */
  begin(inode: Inode): Ticket {
    const metadata = this.of(inode)
    metadata.changing += 1
    return { number: metadata.ticket, at: this.#now() }
  }

  end(inode: Inode, reply: Changed, ticket: Ticket): void {
    const metadata = this.of(inode)
    metadata.changing -= 1
    metadata.changedBy = ++this.#serial
    if (!reply.ok) {
      metadata.invalidate()
      return
    }
    const { prestat, poststat } = reply
    const last = metadata.lastStat
    const alone = metadata.changing === 0 && metadata.ticket === ticket.number
    if (last !== undefined && alone && prestat.isRegular && !sameContent(last, prestat))
      this.#notifyExternalChange(inode)
    // With concurrent changes it is unknown which reply has the latest attributes.
    if (!alone) metadata.invalidate()
    else metadata.changed(poststat, ticket.at, this.#since(ticket.at))
  }

  /** The ticket for `created`, `renamed` and `removed`. */
  entryTicket(): Ticket {
    return { number: this.#serial, at: this.#now() }
  }

  /**
   * Caches a new entry, unless a removal has overtaken the reply. A create without O_EXCL can open an
   * existing file, which another thread is renaming.
   */
  created(loc: Loc, reply: CreateResult, ticket: Ticket): void {
    if (!reply.ok) {
      this.#forgetParent(loc)
      return
    }
    const { at } = ticket
    if (loc.parent !== undefined) this.#storeParent(loc.parent, reply.postparent, at)
    if (reply.stat.gfid === NULL_GFID) return
    const inode = this.#inodeOf(loc.inode, reply.stat.gfid)
    this.#storeUnlessChanged(inode, reply.stat, ticket)
    if (this.of(inode).unnamedBy > ticket.number) this.of(inode).invalidate()
    else this.of(inode).named(parentGfid(loc), loc.name, at)
  }

  /** Called before an unlink, rmdir or rename removes the entry. */
  beginRemoval(loc: Loc): void {
    this.of(loc.inode).removals += 1
  }

  #endRemoval(loc: Loc): void {
    const metadata = this.of(loc.inode)
    metadata.removals -= 1
    metadata.invalidate()
    metadata.unname(++this.#serial)
  }

  renamed(oldloc: Loc, newloc: Loc, reply: Reply<'rename'>, ticket: Ticket): void {
    const metadata = this.of(oldloc.inode)
    this.#endRemoval(oldloc)
    this.#endRemoval(newloc)
    if (!reply.ok) {
      this.#forgetParent(oldloc)
      this.#forgetParent(newloc)
      return
    }
    const { at } = ticket
    // Bricks rename whatever the name leads to, and another client may have replaced the file.
    if (reply.stat.gfid === oldloc.inode.gfid) {
      if (!reply.stat.isEmpty) this.#storeUnlessChanged(oldloc.inode, reply.stat, ticket)
      metadata.named(parentGfid(newloc), newloc.name, at)
    }
    if (oldloc.parent !== undefined) this.#storeParent(oldloc.parent, reply.postoldparent, at)
    if (newloc.parent !== undefined) this.#storeParent(newloc.parent, reply.postnewparent, at)
  }

  removed(loc: Loc, reply: RemoveResult, { at }: Ticket): void {
    this.#endRemoval(loc)
    if (!reply.ok) this.#forgetParent(loc)
    else if (loc.parent !== undefined) this.#storeParent(loc.parent, reply.postparent, at)
  }

  /** After a lock is granted: other clients may have changed the file and its sibling entries. */
  locked(inode: Inode): void {
    this.of(inode).invalidate()
    const now = this.#now()
    for (const { parent } of inode.dentries) this.of(parent).lockedAt = now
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
      this.#key.get(each)?.unname(++this.#serial)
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
    const metadata = this.of(inode)
    const ticket = metadata.xattrTicket
    const at = this.#now()
    const reply = await ask()
    const keep = (value: DictValue | undefined): void =>
      metadata.storeXattr(name, value, at, this.#since(at), ticket)
    if (reply.ok) keep(reply.dict.get(name))
    else if (reply.errno === Errno.ENODATA) keep(undefined)
    return reply
  }

  /** An xattr change also changes the ctime and, for an ACL, the mode. */
  xattrsChanged(inode: Inode): void {
    const metadata = this.of(inode)
    metadata.invalidateXattrs()
    metadata.invalidate()
  }

  // Applies a cache-invalidation upcall.

  upcall(change: CacheInvalidation): void {
    const inode = this.#self.inodes.find(change.gfid)
    const { flags } = change
    if ((flags & UpcallFlag.PARENT_TIMES) !== 0)
      for (const stat of [change.parentStat, change.oldParentStat]) this.#storeUpcall(stat)
    const metadata = inode === undefined ? undefined : this.#key.get(inode)
    if (metadata === undefined) return
    if ((flags & (LOST | UpcallFlag.EXPLICIT_LOOKUP)) !== 0) metadata.unname(++this.#serial)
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
    this.of(inode).invalidate()
    // A directory exists on every subvolume, so one brick's attributes are incomplete.
    // Those of an open file can lack a write that write-behind has acknowledged.
    if (!stat.isDirectory && inode.fdCount === 0) this.#store(inode, stat, this.#now())
  }

  // Internals.

  /** The reply of an entry fop can be older than a chmod or chown of its directory that has ended meanwhile. */
  #storeParent(parent: Inode, stat: Iatt, now: number): void {
    const metadata = this.of(parent)
    const { mode, uid, gid } = metadata.everStored ?? stat
    if (stat.isEmpty || (mode === stat.mode && uid === stat.uid && gid === stat.gid))
      this.#store(parent, stat, now)
    else metadata.invalidate()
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

  #store(inode: Inode, stat: Iatt, now: number): void {
    const metadata = this.of(inode)
    metadata.store(stat, now, this.#since(now), metadata.ticket)
  }

  /** The reply of an entry fop can be older than a change of its inode that has ended meanwhile. */
  #storeUnlessChanged(inode: Inode, stat: Iatt, ticket: Ticket): void {
    if (this.of(inode).changedBy > ticket.number) this.of(inode).invalidate()
    else this.#store(inode, stat, ticket.at)
  }

  #forgetParent(loc: Loc): void {
    if (loc.parent !== undefined) this.of(loc.parent).invalidate()
  }

  /** Notifies the caches above that another client has changed the file. */
  #notifyExternalChange(inode: Inode): void {
    if (inode.linked && this.#self.options['global-cache-invalidation'])
      this.#self.notify({ kind: 'inode-invalidate', inode })
  }
}

function parentGfid(loc: Loc): Gfid {
  return loc.parent?.gfid ?? loc.pargfid
}
