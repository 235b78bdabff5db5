/**
 * Distribution: the state that all parts of cluster/distribute share: the subvolumes and which are
 * up, and each inode's cached subvolume or layout.
 */

import { setMaxListeners } from 'node:events'
import {
  type ContextKey,
  type Ctx,
  Errno,
  failure,
  type Failure,
  type Fd,
  type Gfid,
  type Inode,
  isGone,
  type Loc,
  MdataFlag,
  NULL_GFID,
  type OpTime,
  type Subvolume,
  type XlatorSelf,
} from '@ashlar/core'
import { onBehalfOf } from '@ashlar/formats'
import { AbsentNames } from './absent-names.ts'
import { recordingEntries } from './changed-entries.ts'
import { FreeSpace } from './free-space.ts'
import { NameHash } from './hash.ts'
import { ListedDirectories } from './listing/listed-directories.ts'
import { ListingPrefetch } from './listing/listing-prefetch.ts'
import type { Layout } from './layout.ts'
import { OpenFiles } from './migration/open-files.ts'
import type { distributeOptions } from './options.ts'
import { PartialListings } from './listing/partial-listings.ts'
import { Placements } from './listing/placements.ts'
import { UpperLocks } from './locks/upper-locks.ts'

/** Distribute's context of an inode. */
export interface InodeState {
  /** Files: the cached subvolume, which has the data. */
  cached?: Subvolume | undefined
  /** Files: last seen in phase 1 of a migration. */
  migrating?: boolean
  /** Directories: the ranges of all subvolumes. */
  layout?: Layout | undefined
  /** Directories: when each subvolume last confirmed its range. */
  rangesCheckedAt?: number[]
  /** Directories: the MDS, whose owner, mode and xattrs are authoritative. */
  mds?: Subvolume | undefined
}

export type Self = XlatorSelf<typeof distributeOptions>

interface ListingState {
  /** The directory's layout when the listing began. */
  readonly layout: Layout | undefined
  /** The subdirectories seen so far whose hashed subvolume is still to be listed. */
  readonly awaited: Map<string, Subvolume>
  /** The other ones, with the subvolume that shows them. */
  readonly settled: Map<string, Subvolume>
}

export class Distribution {
  readonly self: Self
  readonly children: readonly Subvolume[]
  readonly childUp: boolean[]
  /** How often a brick or subvolume has gone down, which releases this client's locks there. */
  outages = 0
  readonly states: ContextKey<InodeState>
  /** By directory; see layout-sync.ts. */
  readonly layoutSyncs: ContextKey<{ layout: Layout; ended: Promise<Failure | undefined> }>
  readonly files: OpenFiles
  readonly space: FreeSpace
  readonly ahead: ListingPrefetch
  readonly directories: ListedDirectories
  readonly listed: Placements
  readonly absent: AbsentNames
  /** The layouts that directories had before this client's rmdir removed them from some subvolumes. */
  readonly formerLayouts = new WeakMap<Inode, Layout>()
  /** By parent and name: the latest rename to that name whose outcome is unknown. */
  readonly #unanswered = new Map<string, symbol>()
  /** By fd. */
  readonly listings: ContextKey<ListingState>
  readonly partialListings: PartialListings
  names: NameHash
  /** Subvolumes that are being removed. */
  decommissioned: ReadonlySet<string> = new Set()
  /** The root's `…dht.commithash`. A layout is current if all its ranges carry this value. */
  volumeCommitHash = 0
  /** When a brick last returned `volumeCommitHash`. */
  commitHashReadAt = Number.NEGATIVE_INFINITY
  /** The root's layout has been audited (layout-audit.ts). */
  rootAudited = false
  /** Aborted when the translator stops; ends asynchronous recoveries. */
  readonly ended = new AbortController()
  #transactions = 0
  readonly upperLocks = new UpperLocks()

  constructor(self: Self) {
    // Each pending repair listens to it.
    setMaxListeners(0, this.ended.signal)
    this.self = self
    this.childUp = self.children.map(() => false)
    this.children = self.children.map(child => recordingEntries(self, child, this.childUp))
    this.layoutSyncs = self.contextKey()
    this.states = self.contextKey<InodeState>()
    this.files = new OpenFiles(self.contextKey(), self.env.log)
    this.space = new FreeSpace(this)
    this.ahead = new ListingPrefetch(self.env.clock, self.contextKey())
    this.directories = new ListedDirectories(
      this.children.length,
      () => this.mdsKey,
      self.contextKey(),
    )
    this.listed = new Placements(self.env.clock)
    this.absent = new AbsentNames(self.env.clock)
    this.listings = self.contextKey()
    this.partialListings = new PartialListings(this.childUp)
    this.names = this.#nameHash()
    this.reconfigure()
  }

  get single(): boolean {
    return this.children.length === 1
  }

  get layoutKey(): string {
    return this.self.options['xattr-name']
  }

  get linktoKey(): string {
    return `${this.layoutKey}.linkto`
  }

  get mdsKey(): string {
    return `${this.layoutKey}.mds`
  }

  get commitHashKey(): string {
    return `${this.layoutKey}.commithash`
  }

  reconfigure(): void {
    this.names = this.#nameHash()
    this.decommissioned = new Set(
      (this.self.options['decommissioned-bricks'] ?? '')
        .split(/[\s,]+/)
        .filter(name => name !== ''),
    )
  }

  /** An invalid regex is logged and ignored, because it must not fail a mount. */
  #nameHash(): NameHash {
    const options = this.self.options
    try {
      return new NameHash({
        extraRegex: options['extra-hash-regex'],
        rsyncRegex: options['rsync-hash-regex'],
      })
    } catch (error) {
      this.self.env.log.warning('ignoring an invalid hash regex', {
        error: String(error),
      })
      return new NameHash({ rsyncRegex: undefined })
    }
  }

  childByName(name: string): Subvolume | undefined {
    return this.children.find(child => child.name === name)
  }

  /** The volume has subvolumes that this graph lacks, and that may have its directories. */
  get isOutgrown(): boolean {
    return this.self.graph.outgrownLeaves.size > 0
  }

  /** Files can migrate, though perhaps only to a subvolume that this graph lacks. */
  get filesCanMove(): boolean {
    return !this.single || this.isOutgrown
  }

  upChildren(): Subvolume[] {
    return this.children.filter((_, i) => this.childUp[i])
  }

  /** The first subvolume that is up. It lists the subdirectories whose hashed subvolume is down. */
  firstUp(): Subvolume | undefined {
    return this.children.find((_, i) => this.childUp[i])
  }

  /**
   * The hashed subvolume of a name; undefined if the parent's layout is not cached or has a hole
   * there.
   */
  hashedChild(parent: Inode | undefined, name: string): Subvolume | undefined {
    if (this.single) return this.children[0]
    if (parent === undefined) return undefined
    return this.#placeIn(this.states.get(parent)?.layout, name)
  }

  #placeIn(layout: Layout | undefined, name: string): Subvolume | undefined {
    const index = layout?.search(this.names.hash(name))
    return index === undefined ? undefined : this.children[index]
  }

  /**
   * Marks a name as the target of a rename with an unknown outcome, until the returned function is
   * called.
   */
  markUncertain({ pargfid, name }: Pick<Loc, 'pargfid' | 'name'>): () => void {
    const key = `${pargfid}/${name}`
    const rename = Symbol(key)
    this.#unanswered.set(key, rename)
    return () => {
      if (this.#unanswered.get(key) === rename) this.#unanswered.delete(key)
    }
  }

  /**
   * True for such a name while its hashed subvolume is down. Other subvolumes may have either the
   * renamed file or the old target, so neither may be shown.
   */
  isUncertain(parent: Inode | undefined, name: string): boolean {
    // Fast path: this runs for every lookup and listed entry, and the map is almost always empty.
    if (this.#unanswered.size === 0 || parent === undefined) return false
    if (!this.#unanswered.has(`${parent.gfid}/${name}`)) return false
    const hashed = this.hashedChild(parent, name)
    return hashed !== undefined && this.childUp[hashed.index] !== true
  }

  /** Pins the layout for one listing, so that a refresh cannot duplicate or omit a subdirectory. */
  beginListing(fd: Fd): void {
    const layout = this.states.get(fd.inode)?.layout
    this.listings.set(fd, { layout, awaited: new Map(), settled: new Map() })
  }

  /**
   * The subvolume from which this listing shows a subdirectory; undefined if the layout is unknown.
   */
  listedChild(fd: Fd, name: string): Subvolume | undefined {
    const begun = this.listings.get(fd)
    return begun === undefined
      ? this.hashedChild(fd.inode, name)
      : (begun.settled.get(name) ?? this.#placeIn(begun.layout, name))
  }

  /**
   * The error for a name without a hashed subvolume: ENOTCONN if a subvolume is down, else EIO for
   * a hole.
   */
  unplaced(): Failure {
    return failure(this.childUp.includes(false) ? Errno.ENOTCONN : Errno.EIO)
  }

  /** The inode's cached state, or the subvolume on which a recent listing has found it. */
  placed(inode: Inode): InodeState | undefined {
    const state = this.states.get(inode)
    if (state !== undefined || this.single || !inode.linked || inode.isDirectory) return state
    const child = this.listed.find(inode.gfid)
    if (child === undefined) return undefined
    const found = { cached: child }
    this.states.set(inode, found)
    return found
  }

  /**
   * Caches the state on `inode`, and on the table's inode for the gfid if the lookup used a
   * temporary one.
   */
  remember(inode: Inode, gfid: Gfid, state: InodeState): void {
    this.states.set(inode, state)
    const known = this.self.inodes.find(gfid)
    if (known !== undefined && known !== inode) this.states.set(known, state)
  }

  /** A lock owner that is unique to one operation of this client. */
  transactionOwner(): string {
    this.#transactions = (this.#transactions + 1) % 2 ** 48
    const owner = Buffer.alloc(8)
    owner.writeUIntLE(this.#transactions, 0, 6)
    owner[6] = 0x44 // keeps them apart from the kernel's owners
    owner[7] = this.self.graph.id & 0xff
    return owner.latin1Slice()
  }
}

/** The context of distribute's internal fops: root, on behalf of the caller, with `lkOwner`. */
export function internalCtx(ctx: Ctx, lkOwner = ctx.lkOwner): Ctx {
  return { ...ctx, uid: 0, gid: 0, groups: onBehalfOf(ctx), lkOwner }
}

/** The time of a fop that must not change the stored times of its file or directory. */
export const NO_TIMES: OpTime = { flags: 0, sec: 1, nsec: 0 }

/** The time of a fop that creates an entry for internal reasons: its directory keeps its times. */
export function ownTimesOnly({ self }: Distribution): OpTime {
  const flags = MdataFlag.ATIME | MdataFlag.MTIME | MdataFlag.CTIME
  return { flags, ...self.env.clock.wall() }
}

/**
 * Selects the error to return. Any other errno ranks above ENOTCONN, which ranks above ENOENT
 * because a subvolume that is down may have the entry. ENOENT ranks above ESTALE because it shows
 * that the parent exists.
 */
export function worstFailure(failures: readonly Failure[]): Failure {
  const telling = failures.find(each => !isGone(each) && each.errno !== Errno.ENOTCONN)
  return (
    telling ??
    failures.find(each => each.errno === Errno.ENOTCONN) ??
    failures.find(each => each.errno === Errno.ENOENT) ??
    failures[0] ??
    failure(Errno.ENOTCONN)
  )
}

/** A loc that addresses the object of `loc` by gfid alone. */
export function namelessLoc(loc: Loc, gfid: Gfid): Loc {
  return { gfid, pargfid: NULL_GFID, name: '', path: loc.path, inode: loc.inode, parent: undefined }
}

/** The same name with a fresh inode. */
export function newInodeLoc(loc: Loc): Loc {
  const inode = loc.inode.table.create()
  return { ...loc, gfid: inode.gfid, inode }
}
