/**
 * performance/quick-read: prefetches a small file's content with its lookup and serves reads from
 * it. With open-behind below, reading a small file takes one round trip.
 *
 * Prefetching costs a disk read and bandwidth, so it continues only while files that are looked up
 * are also read; a stat-only scan soon turns it off. While many small files are read, content is
 * also requested with readdirp from Ashlar bricks.
 *
 * Source: xlators/performance/quick-read/src/quick-read.c.
 */

import {
  type Ctx,
  defineXlator,
  Dict,
  EMPTY_IATT,
  type FopArgs,
  type GraphEvent,
  type Iatt,
  type Inode,
  layered,
  LISTED_CONTENT,
  LISTED_MS_MAX,
  OpenFlag,
  type Reply,
  type Subvolume,
  takesLock,
  UpcallFlag,
  type Xlator,
  type XlatorSelf,
} from '@ashlar/core'
import { LOOKUP_CONTENT } from '@ashlar/formats'
import { type ListingCache, ListingCaches } from '../listing-cache.ts'
import { passingAttributes } from '../passing-attributes.ts'
import { changesContent, type Sent, subjectOf } from '../reply-gate.ts'
import { ListedDirectory } from './listed-directory.ts'
import { quickReadOptions } from './options.ts'
import { ReadingShare } from './reading-share.ts'
import { SmallFile, SmallFiles } from './small-files.ts'

type Self = XlatorSelf<typeof quickReadOptions>

/** In a reply: the replicas differ, so the file must not be cached. */
const BAD_INODE = 'glusterfs.bad-inode'
const CHANGED = UpcallFlag.SIZE | UpcallFlag.TIMES | UpcallFlag.FORGET | UpcallFlag.INVAL_ATTR

/** An open is deferred only if the content stays valid this long, enough for the read to arrive. */
const READING_MS = 200

/** Maximum prefetch credit. Each lookup that prefetches content costs 1. */
const PREFETCH_CREDIT_MAX = 64
/** The credit earned by reading a small file. */
const READ_WEIGHT = 2
/** Maximum number of unread files prefetched by readdirp. */
const LISTED_MAX = 4096

class QuickRead implements Xlator {
  readonly #self: Self
  readonly #child: Subvolume
  readonly #key
  readonly #directories
  readonly #files: SmallFiles
  readonly #listings: ListingCache
  readonly #share = new ReadingShare()
  /** Prefetch credit, from 0 (prefetch is off) to `PREFETCH_CREDIT_MAX`. */
  #credit = PREFETCH_CREDIT_MAX / 2
  #downAt = -Infinity
  #hits = 0
  #misses = 0

  constructor(self: Self, listings: ListingCache) {
    this.#self = self
    this.#child = self.child
    this.#listings = listings
    listings.onUnread = files => this.#share.expired(files)
    listings.onChange.push((change, outcome) => {
      const gfid = (outcome.ok ? outcome.stat?.gfid : undefined) ?? subjectOf(change)
      const inode = 'inode' in change ? change.inode : self.inodes.find(gfid)
      if (inode !== undefined && changesContent(change)) this.forget(inode)
    })
    this.#key = self.contextKey<SmallFile>()
    this.#directories = self.contextKey<ListedDirectory>()
    this.#files = new SmallFiles(self.options['cache-size'])
  }

  layered(): Xlator {
    return layered<Xlator>(
      this,
      passingAttributes(this.#self, (inode, stat) => this.#validate(inode, stat)),
    )
  }

  reconfigure(): void {
    this.#files.limit = this.#self.options['cache-size']
  }

  dump(): Readonly<Record<string, unknown>> {
    const { bytes, limit, count } = this.#files
    const listed = this.#listings.contents
    return {
      bytes,
      limit,
      count,
      listed,
      hits: this.#hits,
      misses: this.#misses,
      interest: this.#credit,
      share: this.#share.share,
    }
  }

  forget(inode: Inode): void {
    const file = this.#key.get(inode)
    if (file !== undefined) this.#files.drop(file)
  }

  expireCaches(): void {
    this.#files.clear()
  }

  notify(event: GraphEvent): void {
    if (event.kind === 'child-down' || event.kind === 'some-descendent-down')
      this.#downAt = this.#now()
    else if (event.kind === 'cache-invalidation' && (event.change.flags & CHANGED) !== 0) {
      const inode = this.#self.inodes.find(event.change.gfid)
      if (inode !== undefined) this.#prune(inode)
    }
    this.#self.notify(event)
  }

  async lookup(ctx: Ctx, args: FopArgs['lookup']): Promise<Reply<'lookup'>> {
    const { loc, xdata } = args
    if (this.#self.options['pass-through'] || loc.inode.isDirectory)
      return this.#child.lookup(ctx, args)
    const known = this.#key.get(loc.inode)
    const isCached =
      known?.content !== undefined &&
      (this.#isFresh(known, READING_MS) || known.isRenewable(this.#self.env.clock))
    const prefetches = loc.name !== '' && !isCached && this.#credit > 0
    const sent = this.#listings.gate.send()
    const reply = await this.#child.lookup(
      ctx,
      prefetches ? { loc, xdata: this.#withContentRequest(xdata) } : args,
    )
    if (loc.name !== '' && !(reply.ok && reply.stat.isDirectory)) this.#share.lookedUp()
    if (!reply.ok) {
      this.#prune(loc.inode)
      return reply
    }
    const { stat } = reply
    if (!stat.isRegular) return reply
    const inode = this.#self.inodes.find(stat.gfid) ?? loc.inode
    const content = prefetches ? reply.xdata?.getBytes(LOOKUP_CONTENT) : undefined
    if (prefetches && stat.size <= this.#self.options['max-file-size']) this.#credit -= 1
    if (reply.xdata?.has(BAD_INODE) === true) {
      this.#prune(inode)
      this.#listings.changed(stat.gfid)
    } else if (content?.length === stat.size) this.#take(inode, stat, content, sent)
    else this.#validate(inode, stat)
    return reply
  }

  /** Sends a readdirp, requesting content while small files are being read. */
  readdirp(ctx: Ctx, args: FopArgs['readdirp']): Promise<Reply<'readdirp'>> {
    const limit = this.#self.options['max-file-size']
    const prefetches = this.#wantsListedContents()
    if (args.offset === 0n) {
      const until =
        this.#now() + Math.min(this.#self.options['cache-timeout'] * 1000, LISTED_MS_MAX)
      const directory = this.#directories.obtain(args.fd.inode, () => new ListedDirectory())
      directory.listed(prefetches ? until : undefined)
    }
    if (!prefetches) return this.#child.readdirp(ctx, args)
    const xdata = (args.xdata?.clone() ?? new Dict()).setUint(LISTED_CONTENT, limit)
    return this.#child.readdirp(ctx, { ...args, xdata })
  }

  #wantsListedContents(): boolean {
    const { options } = this.#self
    if (options['pass-through'] || options['max-file-size'] === 0) return false
    return this.#share.isWorth && this.#listings.contents < LISTED_MAX
  }

  /** Records a miss. Returns the file's directory if that should be listed again for its contents. */
  #worthRelisting({ firstDentry }: Inode): Inode | undefined {
    const directory = firstDentry?.parent
    if (directory === undefined) return undefined
    // Only Ashlar bricks send contents with a listing, and only they are watched.
    if (!this.#wantsListedContents() || this.#self.graph.watchedLeaves.size === 0) return undefined
    return this.#directories.get(directory)?.missed(this.#now()) === true ? directory : undefined
  }

  /** Moves content prefetched by readdirp into the main cache. */
  #promoteListed(inode: Inode): SmallFile | undefined {
    const listed = this.#listings.takeContent(inode.gfid)
    if (listed?.content === undefined) return undefined
    const file = this.#key.obtain(inode, () => new SmallFile())
    this.#share.took()
    this.#files.keep(file, listed.content)
    file.describe(listed.stat, listed.contentAt ?? listed.at)
    if (file.isRenewable(this.#self.env.clock)) file.validatedAt = listed.at
    return file
  }

  /** Returns the file if its content is cached and fresh. */
  #held(inode: Inode): SmallFile | undefined {
    if (this.#listings.gate.content.isPending(inode.gfid)) return undefined
    const known = this.#key.get(inode)
    if (known !== undefined && this.#isFresh(known)) return known
    const file = this.#promoteListed(inode)
    return file !== undefined && this.#isFresh(file) ? file : undefined
  }

  open(ctx: Ctx, args: FopArgs['open']): Promise<Reply<'open'>> {
    const reads = (args.flags & OpenFlag.ACCMODE) === OpenFlag.RDONLY
    const file = reads ? this.#held(args.loc.inode) : undefined
    if (file !== undefined && this.#isFresh(file, READING_MS)) this.#listings.servedFds.add(args.fd)
    return this.#child.open(ctx, args)
  }

  async readv(ctx: Ctx, args: FopArgs['readv']): Promise<Reply<'readv'>> {
    const { fd, offset, size, flags, xdata } = args
    if (xdata === undefined && ((fd.flags | flags) & OpenFlag.DIRECT) === 0) {
      const file = this.#held(fd.inode)
      const content = file?.content
      if (file !== undefined && content !== undefined && offset < content.length) {
        this.#files.used(file)
        this.#hits += 1
        if (offset === 0) this.#earnCredit()
        const data = content.subarray(offset, offset + size)
        // The cache does not know the current attributes.
        return { ok: true, data, stat: EMPTY_IATT, eof: offset + data.length === content.length }
      }
    }
    const reply = await this.#child.readv(ctx, args)
    if (reply.ok && offset === 0 && reply.eof && this.#isSmall(reply.data.length)) {
      this.#misses += 1
      this.#earnCredit()
      const directory = this.#worthRelisting(fd.inode)
      if (directory !== undefined) this.#listings.prefetcher?.relist(ctx, directory)
    }
    return reply
  }

  /** A new lock holder must see the previous holder's writes, so drop the cached content. */
  async lk(ctx: Ctx, args: FopArgs['lk']): Promise<Reply<'lk'>> {
    const reply = await this.#child.lk(ctx, args)
    if (reply.ok && takesLock(args)) this.#prune(args.fd.inode)
    return reply
  }

  #now(): number {
    return this.#self.env.clock.monotonic()
  }

  #isSmall(size: number): boolean {
    return size <= this.#self.options['max-file-size']
  }

  #earnCredit(): void {
    this.#credit = Math.min(PREFETCH_CREDIT_MAX, this.#credit + READ_WEIGHT)
    this.#share.read()
  }

  #withContentRequest(xdata: Dict | undefined): Dict {
    return (xdata?.clone() ?? new Dict()).setUint(
      LOOKUP_CONTENT,
      this.#self.options['max-file-size'],
    )
  }

  /** True if the content is valid and stays so for `forMs` milliseconds. */
  #isFresh(file: SmallFile, forMs = 0): boolean {
    if (file.content === undefined || file.validatedAt <= this.#downAt) return false
    const { options } = this.#self
    if (options['quick-read-cache-invalidation']) return true
    return this.#now() + forMs - file.validatedAt < options['cache-timeout'] * 1000
  }

  /** Caches content from a lookup. */
  #take(inode: Inode, stat: Iatt, content: Buffer, sent: Sent): void {
    if (!this.#listings.gate.content.admits(stat.gfid, sent)) return
    const file = this.#key.obtain(inode, () => new SmallFile())
    this.#files.keep(file, content)
    file.describe(stat, sent.at)
  }

  /** Renews the cached content if `stat` proves it current, and drops it if they do not match. */
  #validate(inode: Inode, stat: Iatt): void {
    this.#listings.compare(stat)
    const file = this.#key.get(inode)
    if (file?.content === undefined) return
    if (!file.isOf(stat)) this.#prune(inode)
    else if (file.isRenewable(this.#self.env.clock)) file.validatedAt = this.#now()
  }

  /** Drops the content, and that of the replies in flight. */
  #prune(inode: Inode): void {
    this.#listings.gate.content.changed(inode.gfid)
    this.forget(inode)
  }
}

export const quickRead = defineXlator({
  type: 'performance/quick-read',
  options: quickReadOptions,
  services: ListingCaches,
  create: (self, caches) => caches.share(self, (fed, cache) => new QuickRead(fed, cache).layered()),
})
