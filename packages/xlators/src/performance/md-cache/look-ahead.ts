/**
 * LookAhead: readdirp prefetch. After a run of lookups in one directory, the directory is listed in
 * the background, in large batches that bricks read in parallel, and later lookups are served from
 * the listing. A scan by name (`stat`, `rsync`, `git status`, `rm`) then runs at listing speed.
 *
 *   listed entry    served once, within md-cache's timeout and `LISTED_MS_MAX`
 *   unlisted name   ENOENT, if the listing is complete and the entry lease (core/names-lease.ts)
 *                   is held; this saves a lookup per create in `tar x` or `cp -r`
 *   anything else   sent to the bricks
 *
 * An entry is not served if the listing cache has recorded a change of its object since the listing began.
 */

import {
  type ContextKey,
  type Ctx,
  Dict,
  type DirentPlus,
  type Fd,
  type Gfid,
  type Iatt,
  type Inode,
  inodeLoc,
  leaseOf,
  LISTED_MS_MAX,
  type Loc,
  nameByteLength,
  NAMES_LEASE,
  NAMES_LEASE_MS,
  NULL_GFID,
  type Reply,
  ROOT_CTX,
  type Timer,
} from '@ashlar/core'
import type { Prefetcher } from '../listing-cache.ts'
import { type Listed, PIECE_BYTES, prefetchBackoff } from './listed.ts'
import { WalkAhead, type WalkAheadDeps } from './walk-ahead.ts'

/** Number of consecutive cache misses that start a prefetch. */
const RUN = 8
/** The same for the first listing of a directory that this client has made, which costs little. */
const RUN_IN_NEW = 2
/** Maximum interval between two misses of a run. */
const STEP_MS_MAX = 250
/** Entries prefetched per miss of the run, which limits wasted work. */
const ENTRIES_PER_LOOKUP = 64
const ENTRIES_MAX = 20_000
/** If less than this share of a listing is used, prefetch backs off for the directory. */
const USED_SHARE_MIN = 1 / 4
/** Entries that are listed again for their contents. */
const RELISTED_MAX = 1024
/** The client expires a lease this much earlier than the brick, to allow for clock drift. */
const LEASE_MARGIN_MS = 50
/** The leases that are renewed ahead of a scan that is repeated. */
const RENEWED_AHEAD = 8
/** Longest name that a brick has (limits.h NAME_MAX). */
const NAME_BYTES_MAX = 255
/** Maximum number of cached listings. The oldest is evicted first. */
const DIRECTORIES_MAX = 256
/** Maximum number of names in all listings. */
const NAMES_MAX = 200_000

/** The prefetched listing of one directory. */
class Listing {
  readonly inode: Inode
  readonly began: number
  /** Entries with attributes. Each is served once. */
  readonly entries = new Map<string, Listed>()
  /** All listed names, and those that this client has created since. */
  readonly names = new Set<string>()
  /** Names whose listed entry is outdated. */
  readonly newerNames = new Set<string>()
  listed = 0
  used = 0
  /** Number of misses for entries that had already been served. */
  again = 0
  /** The current limit on entries to prefetch. */
  limit: number
  /** Resumes a listing that has paused at its limit. */
  resume: (() => void) | undefined
  /** No further readdirp will be sent. */
  ended = false
  /** The listing has been discarded. */
  dropped = false
  /** All names have been listed under the lease. */
  complete = false
  lease: string | undefined
  /** The listing has no lease, or its lease was recalled. */
  shared = false
  leasedUntil = Number.NEGATIVE_INFINITY
  renewing = false
  /** The directory in which a missing name was looked up next, the last time. */
  successor: Gfid | undefined
  /** It was started for the contents of files that are opened by gfid, without a lookup by name. */
  relisted = false
  expiry: Timer | undefined

  constructor(inode: Inode, began: number, limit: number) {
    this.inode = inode
    this.began = began
    this.limit = limit
  }
}

/**
 * True if the listing was useful and its entries are being looked up again: a new scan has begun.
 */
function isSpent({ ended, used, listed, again }: Listing): boolean {
  return ended && again >= RUN && used >= listed * USED_SHARE_MIN
}

/** The access pattern of one directory. */
class Usage {
  run = 0
  /** The run that starts a prefetch. */
  runMin = RUN
  /** Lookups of the run that found an entry. */
  found = 0
  lastAt = Number.NEGATIVE_INFINITY
  listing: Listing | undefined
  readonly backoff = prefetchBackoff()
  /** No lease is requested during this pause, because other clients create entries here. */
  readonly shared = prefetchBackoff()
}

export interface LookAheadDeps extends WalkAheadDeps {
  readonly usages: ContextKey<Usage>
}

export class LookAhead implements Prefetcher {
  readonly #deps: LookAheadDeps
  /** Listings by directory, oldest first. */
  readonly #listings = new Map<Gfid, Listing>()
  /** The listings that still have attributes. */
  readonly #attributed = new Set<Listing>()
  readonly walk: WalkAhead
  #relistedAt = Number.NEGATIVE_INFINITY
  #names = 0
  /** The last lookup of an unlisted name. */
  #missed: { readonly listing: Listing; readonly at: number } | undefined

  constructor(deps: LookAheadDeps) {
    this.#deps = deps
    this.walk = new WalkAhead(deps)
  }

  /**
   * Lists a directory again, because its files are being read and quick-read lacks their contents.
   * It then lacks those of the directories that were listed ahead of the walk too.
   */
  relist(ctx: Ctx, inode: Inode): void {
    const before = this.#listings.get(inode.gfid)
    if (this.#deps.timeout() <= 0 || before?.relisted === false) return
    if (before !== undefined) this.#drop(before)
    const now = this.#deps.clock.monotonic()
    const listing = new Listing(inode, now, RELISTED_MAX)
    listing.shared = true
    listing.relisted = true
    this.#run(ctx, listing, true)
    if (now - this.#relistedAt >= LISTED_MS_MAX) this.walk.repeatAll()
    this.#relistedAt = now
  }

  /** Records a lookup that went to the bricks. `found`: the entry exists. */
  asked(ctx: Ctx, { parent, name }: Loc, found: boolean): void {
    if (parent === undefined || name === '') return
    const usage = this.#deps.usages.obtain(parent, () => new Usage())
    const now = this.#deps.clock.monotonic()
    if (now - usage.lastAt < STEP_MS_MAX) usage.run += 1
    else {
      usage.run = 1
      usage.found = 0
    }
    usage.lastAt = now
    if (found) usage.found += 1
    const listing = this.#listings.get(parent.gfid)
    if (listing?.ended === false) this.#extend(listing, usage)
    else if (usage.run >= usage.runMin) this.#begin(ctx, parent, usage, now)
  }

  /** Records that this client has made the directory. */
  made(directory: Inode): void {
    this.#deps.usages.obtain(directory, () => new Usage()).runMin = RUN_IN_NEW
  }

  /** Records a lookup reply (undefined: it failed), which supersedes the listed entry. */
  answered(loc: Loc, stat: Iatt | undefined): void {
    const listing = this.#listingOf(loc)
    if (listing === undefined) return
    const { name } = loc
    // The entry was listed and has already been served.
    const told = listing.names.has(name) && !listing.entries.has(name)
    if (told && stat?.isDirectory === false && !listing.newerNames.has(name)) listing.again += 1
    this.#supersede(listing, name)
    if (stat !== undefined) this.#know(listing, name)
  }

  /** Removes and returns the prefetched entry, if it was requested after `since`. */
  take(loc: Loc, since: number): Listed | undefined {
    if (this.#attributed.size === 0) return undefined
    const listing = this.#listingOf(loc)
    const entry = listing?.entries.get(loc.name)
    if (listing === undefined || entry === undefined) return undefined
    const youngest = this.#deps.clock.monotonic() - LISTED_MS_MAX
    if (entry.at <= since || entry.at <= youngest || listing.newerNames.has(loc.name))
      return undefined
    if (this.#deps.listings.hasChangedSince(entry.stat.gfid, listing.began)) return undefined
    listing.entries.delete(loc.name)
    listing.used += 1
    return entry
  }

  /** True if the name is known not to exist. */
  isKnownAbsent(loc: Loc): boolean {
    const { name } = loc
    const listing = this.#listingOf(loc)
    if (listing === undefined || !listing.complete || listing.names.has(name)) return false
    // Let the brick return ENAMETOOLONG.
    if (name.length * 3 > NAME_BYTES_MAX && nameByteLength(name) > NAME_BYTES_MAX) return false
    const now = this.#deps.clock.monotonic()
    this.#renew(listing, now)
    this.#renewAhead(listing, now)
    if (listing.leasedUntil <= now) return false
    listing.used += 1
    return true
  }

  /**
   * `git status` and compilers look for missing names in the same directories each time, by when the
   * leases have expired. Once such a sequence repeats, the next ones are renewed before they are needed.
   */
  #renewAhead(listing: Listing, now: number): void {
    const last = this.#missed
    this.#missed = { listing, at: now }
    if (last === undefined || last.listing === listing || now - last.at >= STEP_MS_MAX) return
    const repeats = last.listing.successor === listing.inode.gfid
    last.listing.successor = listing.inode.gfid
    if (!repeats) return
    for (let count = 0, { successor } = listing; count < RENEWED_AHEAD; count++) {
      const next = successor && this.#listings.get(successor)
      if (!next || !next.complete) return
      this.#renew(next, now)
      successor = next.successor
    }
  }

  get idle(): boolean {
    return this.#listings.size === 0
  }

  /** Drops the listing of a stale inode, and its entries in its parents' listings. */
  stale({ gfid, dentries }: Inode): void {
    const listing = this.#listings.get(gfid)
    if (listing !== undefined) this.#drop(listing)
    for (const { parent, name } of dentries) {
      const beside = this.#listings.get(parent.gfid)
      if (beside !== undefined) this.#supersede(beside, name)
    }
  }

  entryChanges(loc: Loc): void {
    const listing = this.#listingOf(loc)
    if (listing === undefined) return
    // The old object loses a link, so the nlink listed under its other names is stale.
    const before = listing.entries.get(loc.name)
    if (before !== undefined && before.stat.gfid !== loc.inode.gfid)
      this.#deps.listings.changed(before.stat.gfid)
    this.#supersede(listing, loc.name)
    this.#know(listing, loc.name)
  }

  /** Handles a lease recall: another client is about to create an entry in the directory. */
  recalled(directory: Gfid): void {
    const listing = this.#listings.get(directory)
    if (listing === undefined) return
    const usage = this.#deps.usages.obtain(listing.inode, () => new Usage())
    usage.shared.pause(this.#deps.clock.monotonic())
    // The attributes of existing entries stay valid.
    if (this.#attributed.has(listing)) this.#unlease(listing)
    else this.#drop(listing)
  }

  /** Drops all listings. */
  clear(): void {
    this.walk.clear()
    for (const listing of this.#listings.values()) this.#drop(listing)
  }

  dump(): Readonly<Record<string, number>> {
    let entries = 0
    for (const listing of this.#attributed) entries += listing.entries.size
    return {
      listings: this.#listings.size,
      names: this.#names,
      entries,
    }
  }

  #listingOf({ parent, pargfid, name }: Loc): Listing | undefined {
    return name === '' ? undefined : this.#listings.get(parent?.gfid ?? pargfid)
  }

  #supersede(listing: Listing, name: string): void {
    if (!this.#attributed.has(listing)) return
    listing.entries.delete(name)
    listing.newerNames.add(name)
  }

  #begin(ctx: Ctx, inode: Inode, usage: Usage, now: number): void {
    usage.runMin = RUN
    if (usage.backoff.isPaused(now) || this.#deps.timeout() <= 0) return
    const before = this.#listings.get(inode.gfid)
    // Keep a listing that is in progress or still mostly unused.
    if (before !== undefined && this.#attributed.has(before) && !isSpent(before)) return
    this.#backOffIfUnused(usage, now)
    if (usage.backoff.isPaused(now)) return
    if (before !== undefined) this.#drop(before)
    const listing = new Listing(inode, now, usage.run * ENTRIES_PER_LOOKUP)
    listing.shared = usage.shared.isPaused(now)
    usage.listing = listing
    this.#run(ctx, listing, usage.found >= usage.run / 2)
  }

  #run(ctx: Ctx, listing: Listing, attributes: boolean): void {
    this.#listings.set(listing.inode.gfid, listing)
    this.#attributed.add(listing)
    if (this.#listings.size > DIRECTORIES_MAX) this.#dropOldest()
    this.#list(ctx, listing, attributes).then(
      () => this.#ended(listing),
      (bug: unknown) => {
        this.#drop(listing)
        this.#deps.onBug(bug)
      },
    )
  }

  /** Raises the listing's limit as the misses continue. */
  #extend(listing: Listing, usage: Usage): void {
    listing.limit = Math.min(usage.run * ENTRIES_PER_LOOKUP, ENTRIES_MAX)
    if (listing.listed < listing.limit) listing.resume?.()
  }

  /** Waits until the listing may continue. Returns false if it should stop. */
  async #extended(listing: Listing): Promise<boolean> {
    if (listing.listed < listing.limit) return true
    if (listing.listed >= ENTRIES_MAX) return false
    return new Promise(resolve => {
      const timer = this.#deps.clock.after(STEP_MS_MAX, () => {
        listing.resume = undefined
        resolve(false)
      })
      listing.resume = () => {
        listing.resume = undefined
        timer.cancel()
        resolve(!listing.dropped)
      }
    })
  }

  /** Backs off exponentially if too little of the last listing was used. */
  #backOffIfUnused(usage: Usage, now: number): void {
    const { listing } = usage
    usage.listing = undefined
    if (listing === undefined) return
    if (listing.used >= listing.listed * USED_SHARE_MIN) usage.backoff.reset()
    else usage.backoff.pause(now)
  }

  /** Lists the directory. Without a lease it does so only if `attributes` are wanted. */
  async #list({ uid, gid, groups }: Ctx, listing: Listing, attributes: boolean): Promise<void> {
    const { child, clock } = this.#deps
    // List with the caller's credentials, because the reply may include file contents.
    const caller: Ctx = { ...ROOT_CTX, uid, gid, groups }
    // Opened as root. The kernel checks the search permission that lookups require.
    using fd = this.#deps.openFd(listing.inode)
    if (!(await this.#open(listing, fd)).ok) return
    if (listing.lease === undefined && !attributes) return
    let offset = 0n
    while (!listing.dropped) {
      const asked = clock.monotonic()
      const xdata = this.#deps.lookupXdata() ?? new Dict()
      const xattrs = xdata.size
      // Under a lease the listing must also include hidden entries.
      if (listing.lease !== undefined) xdata.setString(NAMES_LEASE, listing.lease)
      const reply = await child.readdirp(caller, { fd, size: PIECE_BYTES, offset, xdata })
      if (!reply.ok || listing.dropped) return
      const at = reply.askedAt ?? asked
      for (const entry of reply.entries) this.#take(listing, entry, at, xattrs)
      const last = reply.entries.at(-1)
      if (reply.eof || last === undefined) {
        listing.complete = listing.lease !== undefined
        return
      }
      if (!(await this.#extended(listing))) return
      offset = last.offset
    }
  }

  /** Opens the directory and requests its entry lease. */
  async #open(listing: Listing, fd: Fd): Promise<Reply<'opendir'>> {
    const { child, clock } = this.#deps
    const asked = clock.monotonic()
    const xdata = listing.shared ? undefined : new Dict().setString(NAMES_LEASE, 'wanted')
    const reply = await child.opendir(ROOT_CTX, { loc: inodeLoc(listing.inode), fd, xdata })
    if (!reply.ok) return reply
    fd.bind()
    if (listing.shared) return reply
    const lease = leaseOf(reply)
    // The lease was broken, so unlisted entries may have been created.
    if (listing.lease !== undefined && lease !== listing.lease) this.#drop(listing)
    listing.lease = lease
    if (lease !== undefined) listing.leasedUntil = asked + NAMES_LEASE_MS - LEASE_MARGIN_MS
    return reply
  }

  #renew(listing: Listing, now: number): void {
    if (listing.renewing || listing.dropped || listing.leasedUntil - now >= NAMES_LEASE_MS / 2)
      return
    listing.renewing = true
    const fd = this.#deps.openFd(listing.inode)
    this.#open(listing, fd).then(
      reply => {
        listing.renewing = false
        if (!reply.ok) this.#drop(listing)
        fd.unref()
      },
      (bug: unknown) => {
        this.#drop(listing)
        fd.unref()
        this.#deps.onBug(bug)
      },
    )
  }

  #take(
    listing: Listing,
    { name, stat, dict, askedAt }: DirentPlus,
    at: number,
    xattrs: number,
  ): void {
    // A subdirectory is listed once per subvolume; the last occurrence has the attributes.
    if (!listing.names.has(name)) listing.listed += 1
    this.#know(listing, name)
    if (listing.newerNames.has(name)) return
    if (stat.isEmpty || stat.gfid === NULL_GFID) return
    listing.entries.set(name, { stat, dict, at: askedAt ?? at, xattrs })
  }

  #know(listing: Listing, name: string): void {
    if (listing.dropped || listing.names.has(name)) return
    listing.names.add(name)
    this.#names += 1
    while (this.#names > NAMES_MAX && this.#listings.size > 0) this.#dropOldest()
  }

  #unlease(listing: Listing): void {
    listing.shared = true
    listing.complete = false
    listing.lease = undefined
    listing.leasedUntil = Number.NEGATIVE_INFINITY
  }

  /** Schedules the expiry of the attributes. A complete list of names outlives them. */
  #ended(listing: Listing): void {
    listing.ended = true
    if (listing.dropped) return
    const kept = Math.min(this.#deps.timeout(), LISTED_MS_MAX)
    listing.expiry = this.#deps.clock.after(kept, () => {
      this.#forgetAttributes(listing)
      if (!listing.complete) this.#drop(listing)
    })
  }

  #forgetAttributes(listing: Listing): void {
    this.#attributed.delete(listing)
    listing.entries.clear()
    listing.newerNames.clear()
  }

  #dropOldest(): void {
    for (const listing of this.#listings.values()) {
      this.#drop(listing)
      return
    }
  }

  #drop(listing: Listing): void {
    if (listing.dropped) return
    listing.dropped = true
    listing.ended = true
    listing.complete = false
    listing.expiry?.cancel()
    listing.resume?.()
    this.#forgetAttributes(listing)
    const { gfid } = listing.inode
    if (this.#listings.get(gfid) === listing) this.#listings.delete(gfid)
    this.#names -= listing.names.size
    listing.names.clear()
  }
}
