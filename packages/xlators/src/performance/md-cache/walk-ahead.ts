/**
 * WalkAhead: opens and lists the directories that a tree walk (walks.ts) will reach next. quick-read
 * adds the small files' contents to those listings while such files are being read.
 *
 *   lookup     served if the prefetch needed one, because the parent's listing had no attributes
 *   opendir    deferred by open-behind; the walker's fd adopts the prefetch's fd
 *   readdirp   served from the prefetched pages; beyond them, sent on the adopted fd, because an
 *              offset is valid only on the replica that returned it
 *
 * Invariants: a prefetch runs with the walker's credentials, and is served only to a caller with the
 * same ones. It is served only while every brick sends change notifications, within
 * `LISTED_MS_MAX`, and if no change of the directory has been made or notified since it began.
 * An entry that has changed since then is served without attributes.
 */

import {
  type Clock,
  type ContextKey,
  type Ctx,
  type Dict,
  EMPTY_IATT,
  entryLoc,
  type Fd,
  type FopArgs,
  type Gfid,
  type Inode,
  inodeLoc,
  type InodeTable,
  LISTED_MS_MAX,
  type Loc,
  NULL_GFID,
  type ReaddirpReply,
  S_IFDIR,
  type Subvolume,
  type Timer,
} from '@ashlar/core'
import type { ListingCache } from '../listing-cache.ts'
import { type Listed, PIECE_BYTES, prefetchBackoff } from './listed.ts'
import { type Directory, type Walk, Walks } from './walks.ts'

/** Maximum number of prefetches in flight. */
export const RUNNING_MAX = 32
/** Maximum number of prefetched directories, each with an open fd. The oldest is evicted first. */
export const HELD_MAX = 64
/** No further page of a directory is prefetched after this many entries. */
export const WALK_ENTRIES_MAX = 512
/** Prefetches that one step of the walker may start, as a multiple of its window. */
const STARTS_PER_WINDOW = 2
/** A used prefetch earns `USED_CREDIT`, and an unused one costs 1. At zero, prefetch backs off. */
export const CREDIT_FIRST = 16
const CREDIT_MAX = 128
const USED_CREDIT = 2

export interface WalkAheadDeps {
  readonly clock: Clock
  readonly child: Subvolume
  readonly inodes: InodeTable
  readonly listings: ListingCache
  readonly adopted: ContextKey<Prefetch>
  readonly onBug: (bug: unknown) => void
  openFd(inode: Inode): Fd
  /** The xattrs that lookups request. */
  lookupXdata(): Dict | undefined
  /** md-cache's timeout in milliseconds; 0 disables caching. */
  timeout(): number
  /** True while every brick sends change notifications. */
  isWatched(): boolean
  /** Only entries of the directory that were requested after the returned time are fresh. */
  namesSince(directory: Inode): number
}

class Prefetch {
  readonly directory: Directory
  readonly began: number
  /** Resolve when the lookup, and the whole prefetch, have ended in any way. */
  found: Promise<unknown> = Promise.resolve()
  ended: Promise<unknown> = Promise.resolve()
  /** The result of the lookup, until it is served. */
  entry: Listed | undefined
  /** Set once the directory is open. */
  fd: Fd | undefined
  /** By the offset that each follows. */
  readonly pages = new Map<bigint, ReaddirpReply>()
  used = false
  /** An fd of the walker has adopted `fd`. Two listings cannot share it. */
  adopted = false
  dropped = false
  expiry: Timer | undefined

  constructor(directory: Directory, began: number) {
    this.directory = directory
    this.began = began
  }
}

export class WalkAhead {
  readonly #deps: WalkAheadDeps
  readonly #walks: Walks
  /** Oldest first. */
  readonly #held = new Map<Directory, Prefetch>()
  /** The prefetch that was served last. It stays, because `rm -r` lists each directory twice. */
  #served: Prefetch | undefined
  #running = 0
  /** Prefetches that may start before the next step of a walker. */
  #starts = 0
  #credit = CREDIT_FIRST
  readonly #backoff = prefetchBackoff()

  constructor(deps: WalkAheadDeps) {
    this.#deps = deps
    this.#walks = new Walks(deps.clock)
  }

  /** The number of prefetched directories. */
  get size(): number {
    return this.#held.size
  }

  /** The prefetched result of a lookup, or undefined if there is no prefetch to wait for. */
  lookup(ctx: Ctx, { parent, name }: Loc): Promise<Listed | undefined> | undefined {
    if (this.#held.size === 0 || parent === undefined) return undefined
    const directory = this.#walks.find(ctx, parent, name)
    const prefetch = directory === undefined ? undefined : this.#held.get(directory)
    return prefetch?.found.then(() => {
      const { entry } = prefetch
      prefetch.entry = undefined
      if (entry === undefined || !this.#isFresh(prefetch, parent)) return undefined
      // Other entries of the parent may have changed: a rename or removal changes the directory itself.
      return this.#hasChanged(entry.stat.gfid, prefetch) ? undefined : entry
    })
  }

  /** Records an opendir. True if `fd` has adopted a prefetch, so that the open is certain to succeed. */
  opendir(ctx: Ctx, { fd, xdata, kernelHeld }: FopArgs['opendir']): Promise<boolean> | false {
    if (xdata !== undefined || !this.#deps.isWatched()) return false
    const directory = this.#walks.opened(ctx, fd.inode)
    const prefetch = directory === undefined ? this.#served : this.#held.get(directory)
    if (kernelHeld === true) return false
    if (directory !== undefined) {
      if (this.#served !== undefined) this.#drop(this.#served)
      this.#served = prefetch
      if (prefetch !== undefined) this.#use(prefetch)
      this.#step(directory.walk)
    }
    if (prefetch?.directory.gfid !== fd.inode.gfid || !prefetch.directory.walk.isOf(ctx))
      return false
    return prefetch.ended.then(() => this.#adopt(prefetch, fd))
  }

  #adopt(prefetch: Prefetch, fd: Fd): boolean {
    if (prefetch.fd?.inode !== fd.inode || prefetch.adopted || prefetch.pages.size === 0)
      return false
    if (!this.#isValid(prefetch, fd.inode)) return false
    prefetch.adopted = true
    prefetch.fd.ref()
    this.#deps.adopted.set(fd, prefetch)
    return true
  }

  /** Returns the prefetched page for a readdirp, if there is one and it is still valid. */
  page({ fd, offset, size, xdata }: FopArgs['readdirp']): ReaddirpReply | undefined {
    const prefetch = this.#deps.adopted.get(fd)
    const page = prefetch?.pages.get(offset)
    if (prefetch === undefined || page === undefined) return undefined
    if (size < PIECE_BYTES || xdata !== undefined || !this.#isValid(prefetch, fd.inode))
      return undefined
    const entries = page.entries.map(entry =>
      this.#hasChanged(entry.stat.gfid, prefetch)
        ? { ...entry, stat: EMPTY_IATT, dict: undefined }
        : entry,
    )
    return { ...page, entries, askedAt: prefetch.began }
  }

  /** Returns the arguments with which a listing is sent to the bricks. */
  redirect(args: FopArgs['readdirp']): FopArgs['readdirp'] {
    const prefetch = this.#deps.adopted.get(args.fd)
    if (prefetch?.fd === undefined) return args
    // The request may restart the listing on another replica.
    this.#drop(prefetch)
    return { ...args, fd: prefetch.fd }
  }

  /** Records a page that a caller has received. */
  listed(ctx: Ctx, { fd, offset }: FopArgs['readdirp'], { entries }: ReaddirpReply): void {
    if (!this.#deps.isWatched() || this.#deps.timeout() <= 0) return
    const walk = this.#walks.listed(ctx, fd.inode, offset === 0n, entries)
    if (walk !== undefined) this.#step(walk)
  }

  release(fd: Fd): void {
    const prefetch = this.#deps.adopted.get(fd)
    if (prefetch === undefined) return
    this.#deps.adopted.set(fd, undefined)
    prefetch.adopted = false
    prefetch.fd?.unref()
  }

  /** Repeats the prefetches that have not been used yet. */
  repeatAll(): void {
    const walks = new Set<Walk>()
    for (const [directory, prefetch] of this.#held) {
      if (prefetch.used) continue
      this.#drop(prefetch)
      directory.prefetched = false
      walks.add(directory.walk)
    }
    for (const walk of walks) this.#step(walk)
  }

  clear(): void {
    this.#starts = 0
    this.#walks.clear()
    for (const prefetch of this.#held.values()) this.#drop(prefetch)
  }

  #isValid(prefetch: Prefetch, directory: Inode): boolean {
    return this.#isFresh(prefetch, directory) && !this.#hasChanged(directory.gfid, prefetch)
  }

  #hasChanged(gfid: Gfid, { began }: Prefetch): boolean {
    return this.#deps.listings.hasChangedSince(gfid, began)
  }

  #isFresh({ dropped, began }: Prefetch, directory: Inode): boolean {
    const deps = this.#deps
    if (dropped || !deps.isWatched() || began <= deps.namesSince(directory)) return false
    return deps.clock.monotonic() - began < LISTED_MS_MAX
  }

  #step(walk: Walk): void {
    if (walk.window === 0) return
    this.#starts = walk.window * STARTS_PER_WINDOW
    this.#fill(walk)
  }

  /** Starts a prefetch for each directory in the walk's window that has had none. */
  #fill(walk: Walk): void {
    if (this.#deps.timeout() <= 0) return
    let room = walk.window
    for (const directory of walk.ahead(each => this.#held.has(each))) {
      if (room === 0 || this.#starts === 0 || this.#running >= RUNNING_MAX) return
      if (this.#backoff.isPaused(this.#deps.clock.monotonic())) return
      if (!directory.prefetched) this.#start(directory)
      if (this.#held.has(directory)) room -= 1
    }
  }

  #start(directory: Directory): void {
    const { clock } = this.#deps
    const prefetch = new Prefetch(directory, clock.monotonic())
    directory.prefetched = true
    this.#starts -= 1
    this.#running += 1
    this.#held.set(directory, prefetch)
    const lifetime = Math.min(this.#deps.timeout(), LISTED_MS_MAX)
    prefetch.expiry = clock.after(lifetime, () => this.#expire(prefetch))
    const found = this.#find(prefetch)
    prefetch.found = Promise.allSettled([found])
    prefetch.ended = found
      .then(inode => (inode === undefined ? undefined : this.#list(prefetch, inode)))
      .catch((bug: unknown) => {
        this.#drop(prefetch)
        this.#deps.onBug(bug)
      })
      .then(() => {
        this.#running -= 1
        if (!prefetch.dropped) this.#fill(directory.walk)
      })
    for (const oldest of this.#held.values()) {
      if (this.#held.size <= HELD_MAX) return
      this.#expire(oldest)
    }
  }

  /** Returns the directory's inode, referenced. Looks it up if its gfid is unknown. */
  async #find(prefetch: Prefetch): Promise<Inode | undefined> {
    const { child, inodes } = this.#deps
    const { directory } = prefetch
    if (directory.gfid !== NULL_GFID) return this.#link(inodes.create(), directory.gfid)
    const parent = inodes.find(directory.parent?.gfid ?? NULL_GFID)
    if (parent === undefined) return undefined
    const loc = entryLoc(inodes.ref(parent), directory.name, inodes.create())
    const xdata = this.#deps.lookupXdata()
    const xattrs = xdata?.size ?? 0
    const reply = await child.lookup(directory.walk.caller, { loc, xdata })
    inodes.unref(parent)
    if (!reply.ok || !reply.stat.isDirectory || prefetch.dropped) return undefined
    directory.gfid = reply.stat.gfid
    prefetch.entry = { stat: reply.stat, dict: reply.xdata, at: prefetch.began, xattrs }
    return this.#link(loc.inode, directory.gfid)
  }

  /** The inode gets no dentry, because a rename may have overtaken the reply that named it. */
  #link(candidate: Inode, gfid: Gfid): Inode {
    const { inodes } = this.#deps
    const known = inodes.find(gfid)
    if (known !== undefined) return inodes.ref(known)
    candidate.needsLookup = true
    return inodes.link(inodes.ref(candidate), { gfid, type: S_IFDIR })
  }

  /** Opens the directory and reads its first pages. Consumes the reference on `inode`. */
  async #list(prefetch: Prefetch, inode: Inode): Promise<void> {
    const { child, inodes } = this.#deps
    const { directory } = prefetch
    const { caller } = directory.walk
    const fd = this.#deps.openFd(inode)
    try {
      if (prefetch.dropped) return
      const opened = await child.opendir(caller, { loc: inodeLoc(inode), fd })
      if (!opened.ok || prefetch.dropped) return
      prefetch.fd = fd.bind().ref()
      for (let offset = 0n, count = 0; count < WALK_ENTRIES_MAX;) {
        const page = await child.readdirp(caller, { fd, size: PIECE_BYTES, offset })
        if (!page.ok || prefetch.dropped) return
        prefetch.pages.set(offset, page)
        directory.add(page.entries)
        const last = page.entries.at(-1)
        if (page.eof || last === undefined) return
        offset = last.offset
        count += page.entries.length
      }
    } finally {
      fd.unref()
      inodes.unref(inode)
    }
  }

  #use(prefetch: Prefetch): void {
    prefetch.used = true
    this.#credit = Math.min(this.#credit + USED_CREDIT, CREDIT_MAX)
    if (this.#credit === CREDIT_MAX) this.#backoff.reset()
  }

  /** Drops a prefetch, and backs off exponentially if too many have gone unused. */
  #expire(prefetch: Prefetch): void {
    this.#drop(prefetch)
    const now = this.#deps.clock.monotonic()
    if (prefetch.used || this.#backoff.isPaused(now)) return
    this.#credit -= 1
    if (this.#credit > 0) return
    this.#credit = CREDIT_FIRST
    this.#backoff.pause(now)
  }

  #drop(prefetch: Prefetch): void {
    if (prefetch.dropped) return
    prefetch.dropped = true
    prefetch.expiry?.cancel()
    prefetch.pages.clear()
    prefetch.fd?.unref()
    this.#held.delete(prefetch.directory)
    if (this.#served === prefetch) this.#served = undefined
  }
}
