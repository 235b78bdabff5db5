/**
 * performance/md-cache: serves lookups, attributes and xattrs from replies of the last second
 * (longer with cache invalidation). Every reply updates the cache, notably the parent's attributes
 * after a create or unlink, which the kernel requests next. Source:
 * xlators/performance/md-cache/src/md-cache.c.
 *
 * This file has the fops and events; the cache is in `attribute-cache.ts` and the readdirp prefetch
 * in `look-ahead.ts` and `walk-ahead.ts`. Invariant: cache and prefetch learn of every change, and of
 * every stale inode (`stale-inodes.ts`).
 */

import {
  type CacheInvalidation,
  type Ctx,
  defineXlator,
  Dict,
  Errno,
  failure,
  type Fd,
  type FopArgs,
  type Fops,
  type GraphEvent,
  type Inode,
  IPC_UPCALL,
  isWatched,
  type Loc,
  onBug,
  type OnFd,
  type OnLoc,
  OpenFlag,
  type Reply,
  ROOT_CTX,
  SetAttr,
  type Subvolume,
  takesLock,
  targetOf,
  type Xlator,
} from '@ashlar/core'
import { type ListingCache, ListingCaches, mayMissChanges } from '../listing-cache.ts'
import { AttributeCache, type Changed, type Self } from './attribute-cache.ts'
import { LookAhead } from './look-ahead.ts'
import { watchStale } from './stale-inodes.ts'
import { CachedNames, mdCacheOptions } from './options.ts'

class MdCache implements Xlator {
  readonly #self: Self
  readonly #child: Subvolume
  readonly #cache: AttributeCache
  readonly #listings: ListingCache
  readonly #ahead: LookAhead
  #names: CachedNames

  constructor(self: Self, listings: ListingCache) {
    this.#self = self
    this.#listings = listings
    this.#child = watchStale(self.child, inode => this.#onStale(inode))
    this.#cache = new AttributeCache(self)
    this.#names = new CachedNames(self.options)
    this.#ahead = new LookAhead({
      clock: self.env.clock,
      child: this.#child,
      onBug: onBug(self.env, 'a prefetch'),
      inodes: self.inodes,
      listings,
      usages: self.contextKey(),
      adopted: self.contextKey(),
      isWatched: () => isWatched(self.graph),
      namesSince: directory => this.#cache.namesSince(directory),
      openFd: inode => self.openFd(inode, { flags: OpenFlag.RDONLY, pid: 0 }),
      lookupXdata: () =>
        this.#cache.wanted.size === 0 ? undefined : this.#cache.lookupXdata(undefined),
      timeout: () => (self.options['pass-through'] ? 0 : self.options['md-cache-timeout'] * 1000),
    })
    listings.prefetcher = this.#ahead
  }

  /** Invalidates a stale inode and every cached entry on the path to it. */
  #onStale(inode: Inode): void {
    this.#ahead.stale(inode)
    for (const { gfid } of this.#cache.stale(inode)) this.#listings.changed(gfid)
  }

  stop(): void {
    this.#ahead.clear()
  }

  release(fd: Fd): void {
    this.#ahead.walk.release(fd)
  }

  reconfigure(): void {
    this.#names = new CachedNames(this.#self.options)
    this.#cache.wantNone()
    this.#ahead.clear()
    if (this.#self.options['cache-invalidation']) this.#register()
  }

  dump(): Readonly<Record<string, unknown>> {
    return {
      wanted: [...this.#cache.wanted],
      timeout: this.#self.options['md-cache-timeout'],
      ahead: this.#ahead.dump(),
      walkedAhead: this.#ahead.walk.size,
    }
  }

  notify(event: GraphEvent): void {
    if (mayMissChanges(event)) {
      this.#cache.down()
      this.#ahead.clear()
    } else if (event.kind === 'names-recall') this.#ahead.recalled(event.gfid)
    else if (event.kind === 'child-up') this.#register()
    else if (event.kind === 'cache-invalidation' && this.#obeys(event.change))
      this.#cache.upcall(event.change)
    this.#self.notify(event)
  }

  #obeys(change: CacheInvalidation): boolean {
    return change.watched !== undefined || this.#self.options['cache-invalidation']
  }

  /** Registers the cached xattrs with the bricks' upcall translator. */
  #register(): void {
    if (!this.#self.options['cache-invalidation'] || this.#names.names.length === 0) return
    const xdata = new Dict()
    for (const name of this.#names.names) xdata.setString(name, '')
    this.#child.ipc(ROOT_CTX, { op: IPC_UPCALL, xdata }).then(
      reply => {
        if (!reply.ok)
          this.#self.env.log.debug('registering xattrs for upcalls failed', { errno: reply.errno })
      },
      onBug(this.#self.env, 'registering xattrs for upcalls'),
    )
  }

  // Lookups and attributes.

  async lookup(ctx: Ctx, args: FopArgs['lookup']): Promise<Reply<'lookup'>> {
    const { loc, xdata } = args
    const known =
      args.opening === true
        ? this.#recentlyListed(loc)
        : (this.#cache.lookup(loc, xdata) ?? this.#listed(loc, xdata))
    if (known !== undefined) return known
    const walked = this.#walked(ctx, args)
    const ahead = walked === undefined ? undefined : await walked
    if (ahead !== undefined) return ahead
    const before = this.#cache.tickets(loc.inode)
    const reply = await this.#child.lookup(
      ctx,
      this.#cache.wanted.size === 0 ? args : { ...args, xdata: this.#cache.lookupXdata(xdata) },
    )
    this.#ahead.answered(loc, reply.ok ? reply.stat : undefined)
    if (!reply.ok) {
      if (loc.inode.linked) this.#cache.of(loc.inode).invalidate()
      if (reply.errno === Errno.ENOENT) this.#ahead.asked(ctx, loc, false)
      return reply
    }
    this.#ahead.asked(ctx, loc, true)
    this.#cache.found(loc, reply, before)
    return reply
  }

  /** Serves the lookup by gfid that precedes an open from the listing that has returned the inode. */
  #recentlyListed(loc: Loc): Reply<'lookup'> | undefined {
    const { gfid, firstDentry } = loc.inode
    if (firstDentry === undefined) return undefined
    const since = this.#cache.namesSince(firstDentry.parent)
    const entry = this.#listings.get(gfid)
    return entry === undefined || entry.at <= since
      ? undefined
      : this.#cache.listed(loc, entry, since)
  }

  /** Serves the lookup of a subdirectory that has been looked up ahead of the caller's walk. */
  #walked(ctx: Ctx, args: FopArgs['lookup']): Promise<Reply<'lookup'> | undefined> | undefined {
    const { loc, xdata } = args
    const { parent } = loc
    if (parent === undefined || !this.#cache.wants(xdata)) return undefined
    return this.#ahead.walk
      .lookup(ctx, loc)
      ?.then(entry => entry && this.#cache.listed(loc, entry, this.#cache.namesSince(parent)))
  }

  /** Serves a lookup from the prefetched listing, if possible. */
  #listed(loc: Loc, xdata: Dict | undefined): Reply<'lookup'> | undefined {
    const { parent } = loc
    if (this.#ahead.idle || loc.name === '' || parent === undefined) return undefined
    // Internal entries of the root are hidden from listings, so their absence proves nothing.
    const hidden = parent.isRoot && loc.name.startsWith('.')
    if (!loc.inode.linked && !hidden && this.#ahead.isKnownAbsent(loc)) return failure(Errno.ENOENT)
    if (!this.#cache.wants(xdata)) return undefined
    const since = this.#cache.namesSince(parent)
    const entry = this.#ahead.take(loc, since)
    return entry === undefined ? undefined : this.#cache.listed(loc, entry, since)
  }

  stat: Fops['stat'] = (ctx, args) => this.#stat(args, () => this.#child.stat(ctx, args))
  fstat: Fops['fstat'] = (ctx, args) => this.#stat(args, () => this.#child.fstat(ctx, args))

  async #stat(args: OnLoc | OnFd, send: () => Promise<Reply<'stat'>>): Promise<Reply<'stat'>> {
    const inode = targetOf(args)
    const stat = args.xdata === undefined ? this.#cache.fresh(inode) : undefined
    if (stat !== undefined) return { ok: true, stat }
    const before = this.#cache.tickets(inode)
    const reply = await send()
    if (reply.ok) this.#cache.seen(inode, reply.stat, before)
    else this.#cache.of(inode).invalidate()
    return reply
  }

  readdir(ctx: Ctx, args: FopArgs['readdir']): Promise<Reply<'readdir'>> {
    return this.#self.options['force-readdirp']
      ? this.readdirp(ctx, args)
      : this.#child.readdir(ctx, this.#ahead.walk.redirect(args))
  }

  async readdirp(ctx: Ctx, args: FopArgs['readdirp']): Promise<Reply<'readdirp'>> {
    const started = this.#self.env.clock.monotonic()
    const { walk } = this.#ahead
    const reply = walk.page(args) ?? (await this.#child.readdirp(ctx, walk.redirect(args)))
    if (!reply.ok) return reply
    walk.listed(ctx, args, reply)
    this.#cache.seenEntries(reply.entries, reply.askedAt ?? started)
    return reply
  }

  // Opening.

  async open(ctx: Ctx, args: FopArgs['open']): Promise<Reply<'open'>> {
    // O_TRUNC changes the attributes, and the reply does not return them.
    const truncates = (args.flags & OpenFlag.TRUNC) !== 0
    const metadata = this.#cache.of(args.loc.inode)
    if (truncates) metadata.changing += 1
    const reply = await this.#child.open(ctx, args)
    if (truncates) metadata.changing -= 1
    if (truncates || !reply.ok) metadata.invalidate()
    if (!reply.ok) this.#listings.changed(args.loc.inode.gfid)
    return reply
  }

  async opendir(ctx: Ctx, args: FopArgs['opendir']): Promise<Reply<'opendir'>> {
    const adopting = this.#ahead.walk.opendir(ctx, args)
    if (adopting !== false && (await adopting)) this.#listings.servedFds.add(args.fd)
    const reply = await this.#child.opendir(ctx, args)
    if (!reply.ok) this.#cache.of(args.loc.inode).invalidate()
    return reply
  }

  async readlink(ctx: Ctx, args: FopArgs['readlink']): Promise<Reply<'readlink'>> {
    const reply = await this.#child.readlink(ctx, args)
    if (!reply.ok) this.#cache.of(args.loc.inode).invalidate()
    return reply
  }

  // Data: it changes size and times.

  async readv(ctx: Ctx, args: FopArgs['readv']): Promise<Reply<'readv'>> {
    const before = this.#cache.tickets(args.fd.inode)
    const reply = await this.#child.readv(ctx, args)
    // The attributes are unknown while write-behind holds a write, which a read of another range overtakes.
    const isKnown = this.#cache.of(args.fd.inode).lastStat !== undefined
    if (reply.ok && !reply.stat.isEmpty && isKnown)
      this.#cache.seen(args.fd.inode, reply.stat, before)
    return reply
  }

  writev: Fops['writev'] = (ctx, args) =>
    this.#change(args.fd.inode, () => this.#child.writev(ctx, args))

  truncate: Fops['truncate'] = (ctx, args) =>
    this.#change(args.loc.inode, () => this.#child.truncate(ctx, args))

  ftruncate: Fops['ftruncate'] = (ctx, args) =>
    this.#change(args.fd.inode, () => this.#child.ftruncate(ctx, args))

  fallocate: Fops['fallocate'] = (ctx, args) =>
    this.#change(args.fd.inode, () => this.#child.fallocate(ctx, args))

  discard: Fops['discard'] = (ctx, args) =>
    this.#change(args.fd.inode, () => this.#child.discard(ctx, args))

  zerofill: Fops['zerofill'] = (ctx, args) =>
    this.#change(args.fd.inode, () => this.#child.zerofill(ctx, args))

  copy_file_range: Fops['copy_file_range'] = (ctx, args) =>
    this.#change(args.target.inode, () => this.#child.copy_file_range(ctx, args))

  /** Runs a fop that changes the attributes. `valid`: the `SetAttr` bits of a setattr. */
  async #change<R extends Changed>(inode: Inode, change: () => Promise<R>, valid = 0): Promise<R> {
    const ticket = this.#cache.begin(inode)
    const reply = await change()
    // A mode is a part of the ACL.
    if ((valid & SetAttr.MODE) !== 0) this.#cache.of(inode).invalidateXattrs()
    this.#cache.end(inode, reply, ticket)
    return reply
  }

  async fsync(ctx: Ctx, args: FopArgs['fsync']): Promise<Reply<'fsync'>> {
    const { inode } = args.fd
    const before = this.#cache.tickets(inode)
    const reply = await this.#child.fsync(ctx, args)
    if (reply.ok && !reply.poststat.isEmpty) this.#cache.seen(inode, reply.poststat, before)
    return reply
  }

  /**
   * A new lock holder must see the previous holder's changes. Invalidates the file and its sibling
   * entries, because a database creates and removes its journal under the database's locks.
   */
  async lk(ctx: Ctx, args: FopArgs['lk']): Promise<Reply<'lk'>> {
    const reply = await this.#child.lk(ctx, args)
    if (reply.ok && takesLock(args)) this.#cache.locked(args.fd.inode)
    return reply
  }

  setattr: Fops['setattr'] = (ctx, args) =>
    this.#change(args.loc.inode, () => this.#child.setattr(ctx, args), args.valid)

  fsetattr: Fops['fsetattr'] = (ctx, args) =>
    this.#change(args.fd.inode, () => this.#child.fsetattr(ctx, args), args.valid)

  // Entries.

  async create(ctx: Ctx, args: FopArgs['create']): Promise<Reply<'create'>> {
    const ticket = this.#cache.entryTicket()
    const reply = await this.#child.create(ctx, args)
    this.#cache.created(args.loc, reply, ticket)
    this.#distrustIfOpen(reply)
    return reply
  }

  /**
   * The reply to a create, link or rename of an existing file can be older than a write that
   * write-behind has acknowledged meanwhile. Its attributes would hide that write.
   */
  #distrustIfOpen(reply: Reply<'create' | 'link' | 'rename'>): void {
    const inode = reply.ok ? this.#self.inodes.find(reply.stat.gfid) : undefined
    if (inode !== undefined && inode.fdCount > 0) this.#cache.of(inode).invalidate()
  }

  async mknod(ctx: Ctx, args: FopArgs['mknod']): Promise<Reply<'mknod'>> {
    const ticket = this.#cache.entryTicket()
    const reply = await this.#child.mknod(ctx, args)
    this.#cache.created(args.loc, reply, ticket)
    return reply
  }

  async mkdir(ctx: Ctx, args: FopArgs['mkdir']): Promise<Reply<'mkdir'>> {
    const ticket = this.#cache.entryTicket()
    const reply = await this.#child.mkdir(ctx, args)
    this.#cache.created(args.loc, reply, ticket)
    if (reply.ok) this.#ahead.made(args.loc.inode)
    return reply
  }

  async symlink(ctx: Ctx, args: FopArgs['symlink']): Promise<Reply<'symlink'>> {
    const ticket = this.#cache.entryTicket()
    const reply = await this.#child.symlink(ctx, args)
    this.#cache.created(args.loc, reply, ticket)
    return reply
  }

  async link(ctx: Ctx, args: FopArgs['link']): Promise<Reply<'link'>> {
    this.#cache.of(args.oldloc.inode).invalidate()
    const ticket = this.#cache.entryTicket()
    const reply = await this.#child.link(ctx, args)
    this.#cache.created(args.newloc, reply, ticket)
    this.#distrustIfOpen(reply)
    return reply
  }

  async unlink(ctx: Ctx, args: FopArgs['unlink']): Promise<Reply<'unlink'>> {
    const ticket = this.#cache.entryTicket()
    this.#cache.beginRemoval(args.loc)
    const reply = await this.#child.unlink(ctx, args)
    this.#cache.removed(args.loc, reply, ticket)
    return reply
  }

  async rmdir(ctx: Ctx, args: FopArgs['rmdir']): Promise<Reply<'rmdir'>> {
    const ticket = this.#cache.entryTicket()
    this.#cache.beginRemoval(args.loc)
    const reply = await this.#child.rmdir(ctx, args)
    this.#cache.removed(args.loc, reply, ticket)
    return reply
  }

  async rename(ctx: Ctx, args: FopArgs['rename']): Promise<Reply<'rename'>> {
    this.#cache.beginRemoval(args.oldloc)
    this.#cache.beginRemoval(args.newloc)
    const ticket = this.#cache.entryTicket()
    const reply = await this.#child.rename(ctx, args)
    this.#cache.renamed(args.oldloc, args.newloc, reply, ticket)
    this.#distrustIfOpen(reply)
    return reply
  }

  // Extended attributes.

  async getxattr(ctx: Ctx, args: FopArgs['getxattr']): Promise<Reply<'getxattr'>> {
    const { name, loc } = args
    if (!this.#names.has(name)) return this.#child.getxattr(ctx, args)
    return (
      this.#cache.xattr(loc.inode, name) ??
      this.#cache.learn(loc.inode, name, () => this.#child.getxattr(ctx, args))
    )
  }

  async fgetxattr(ctx: Ctx, args: FopArgs['fgetxattr']): Promise<Reply<'fgetxattr'>> {
    const { name, fd } = args
    if (!this.#names.has(name)) return this.#child.fgetxattr(ctx, args)
    return (
      this.#cache.xattr(fd.inode, name) ??
      this.#cache.learn(fd.inode, name, () => this.#child.fgetxattr(ctx, args))
    )
  }

  async setxattr(ctx: Ctx, args: FopArgs['setxattr']): Promise<Reply<'setxattr'>> {
    const reply = await this.#child.setxattr(ctx, args)
    this.#cache.xattrsChanged(args.loc.inode)
    return reply
  }

  async fsetxattr(ctx: Ctx, args: FopArgs['fsetxattr']): Promise<Reply<'fsetxattr'>> {
    const reply = await this.#child.fsetxattr(ctx, args)
    this.#cache.xattrsChanged(args.fd.inode)
    return reply
  }

  async removexattr(ctx: Ctx, args: FopArgs['removexattr']): Promise<Reply<'removexattr'>> {
    const reply = await this.#child.removexattr(ctx, args)
    this.#cache.xattrsChanged(args.loc.inode)
    return reply
  }

  async fremovexattr(ctx: Ctx, args: FopArgs['fremovexattr']): Promise<Reply<'fremovexattr'>> {
    const reply = await this.#child.fremovexattr(ctx, args)
    this.#cache.xattrsChanged(args.fd.inode)
    return reply
  }
}

export const mdCache = defineXlator({
  type: 'performance/md-cache',
  options: mdCacheOptions,
  services: ListingCaches,
  create: (self, caches) => caches.share(self, (fed, listings) => new MdCache(fed, listings)),
})
