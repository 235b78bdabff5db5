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
  layered,
  type Loc,
  MODIFYING_FOPS,
  onBug,
  type OnFd,
  type OnLoc,
  OpenFlag,
  type Reply,
  ROOT_CTX,
  type Subvolume,
  takesLock,
  targetOf,
  wrapFops,
  type Xlator,
} from '@ashlar/core'
import { type ListingCache, ListingCaches, mayMissChanges } from '../listing-cache.ts'
import { AttributeCache, type Self } from './attribute-cache.ts'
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
    this.#cache = new AttributeCache(self, listings)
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

  /** The listing cache reports the changing fops. They pass here only to reveal stale inodes. */
  layered(): Xlator {
    return { ...wrapFops(this.#child, MODIFYING_FOPS, call => call), ...layered<Xlator>(this) }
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

  expireCaches(): void {
    this.#cache.down()
    this.#ahead.clear()
  }

  notify(event: GraphEvent): void {
    if (mayMissChanges(event)) this.expireCaches()
    else if (event.kind === 'names-recall') this.#ahead.recalled(event.gfid)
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
    const sent = this.#listings.gate.send(loc.inode.gfid)
    const request =
      this.#cache.wanted.size === 0 ? args : { ...args, xdata: this.#cache.lookupXdata(xdata) }
    const reply = await this.#child.lookup(ctx, request)
    this.#ahead.answered(loc, reply.ok ? reply.stat : undefined)
    if (!reply.ok) {
      if (loc.inode.linked) this.#cache.invalidate(loc.inode)
      if (reply.errno === Errno.ENOENT) this.#ahead.asked(ctx, loc, false)
      return reply
    }
    this.#ahead.asked(ctx, loc, true)
    this.#cache.found(request, reply, sent)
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
    const sent = this.#listings.gate.send(inode.gfid)
    const reply = await send()
    if (reply.ok) this.#cache.seen(inode, reply.stat, sent)
    else this.#cache.invalidate(inode)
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

  // Open files.

  async open(ctx: Ctx, args: FopArgs['open']): Promise<Reply<'open'>> {
    const reply = await this.#child.open(ctx, args)
    if (!reply.ok) this.#cache.invalidate(args.loc.inode)
    if (!reply.ok) this.#listings.changed(args.loc.inode.gfid)
    return reply
  }

  async opendir(ctx: Ctx, args: FopArgs['opendir']): Promise<Reply<'opendir'>> {
    const adopting = this.#ahead.walk.opendir(ctx, args)
    if (adopting !== false && (await adopting)) this.#listings.servedFds.add(args.fd)
    const reply = await this.#child.opendir(ctx, args)
    if (!reply.ok) this.#cache.invalidate(args.loc.inode)
    return reply
  }

  async readlink(ctx: Ctx, args: FopArgs['readlink']): Promise<Reply<'readlink'>> {
    const reply = await this.#child.readlink(ctx, args)
    if (!reply.ok) this.#cache.invalidate(args.loc.inode)
    return reply
  }

  async readv(ctx: Ctx, args: FopArgs['readv']): Promise<Reply<'readv'>> {
    const sent = this.#listings.gate.send()
    const reply = await this.#child.readv(ctx, args)
    if (reply.ok && !reply.stat.isEmpty) this.#cache.read(args.fd.inode, reply.stat, sent)
    return reply
  }

  async fsync(ctx: Ctx, args: FopArgs['fsync']): Promise<Reply<'fsync'>> {
    const { inode } = args.fd
    const sent = this.#listings.gate.send(inode.gfid)
    const reply = await this.#child.fsync(ctx, args)
    if (reply.ok && !reply.poststat.isEmpty) this.#cache.seen(inode, reply.poststat, sent)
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

  async mkdir(ctx: Ctx, args: FopArgs['mkdir']): Promise<Reply<'mkdir'>> {
    const reply = await this.#child.mkdir(ctx, args)
    if (reply.ok) this.#ahead.made(args.loc.inode)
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
}

export const mdCache = defineXlator({
  type: 'performance/md-cache',
  options: mdCacheOptions,
  services: ListingCaches,
  create: (self, caches) =>
    caches.share(self, (fed, listings) => new MdCache(fed, listings).layered()),
})
