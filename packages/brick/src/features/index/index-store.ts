/**
 * The heal index on disk, `.glusterfs/indices`: the inodes with pending heals, the dirty inodes,
 * and the granular entry index of each directory. It may list too much, but never too little.
 */

import {
  assert,
  type Clock,
  type ContextKey,
  Errno,
  type Gfid,
  gfidText,
  type Inode,
  type Log,
  parseGfid,
  type Random,
  type Timer,
} from '@ashlar/core'
import * as sys from '@ashlar/sys'
import type { IndexObserver } from '../../services.ts'
import type { GfidList } from './recent-changes.ts'
import type { Listed } from './dirty-list.ts'
import { LinkDirectory, syncPaths } from './link-directory.ts'
import { Watch } from './watch-list.ts'

/** A cache of the indices that list an inode, as Watch bits; filled on first use. */
export interface Indexed {
  /** Kinds for which `held` is certain. */
  known: number
  held: number
}

/** Entries that a full or failing disk has refused are tried again at this interval, up to this number. */
const RETRY_MS = 5000
const REFUSED_MAX = 65_536

export class IndexStore {
  readonly pending: LinkDirectory
  readonly dirty: LinkDirectory
  readonly entryChanges: LinkDirectory
  /** For RecentChanges and TornFiles. GlusterFS ignores these three directories. */
  readonly changing: GfidList
  readonly unsynced: GfidList
  readonly torn: GfidList
  readonly #indexed: ContextKey<Indexed>
  readonly #random: Random
  readonly #log: Log
  readonly #clock: Clock
  /** The kinds of index that should list each gfid, but do not yet. */
  readonly #refused = new Map<Gfid, number>()
  /** Refused entries that did not fit into that table. */
  #forgotten = 0
  #retry: Timer | undefined
  readonly #names: LinkDirectory
  /** Counts the additions to `unsynced`, and how many of them a sync has covered. */
  #namesAdded = 0
  #namesSynced = 0
  #pendingCount: number
  #dirtyCount: number

  constructor(options: {
    base: string
    clock: Clock
    random: Random
    log: Log
    indexed: ContextKey<Indexed>
    observers: Iterable<IndexObserver>
  }) {
    const { base, random, observers } = options
    // Only root can use a directory without search permission.
    const mode = sys.geteuid() === 0 ? 0o600 : 0o700
    sys.mkdirat(sys.AT_FDCWD, base, mode)
    // One uuid for this start of the brick names the base files of all indices.
    const start = random.uuid()
    const directory = (kind: string): LinkDirectory =>
      new LinkDirectory({
        path: `${base}/${kind}`,
        kind,
        start,
        random,
        mode,
        changed: (folder, name) => {
          for (const observe of observers) observe(kind, folder, name)
        },
      })
    this.pending = directory('xattrop')
    this.dirty = directory('dirty')
    this.entryChanges = directory('entry-changes')
    for (const { path } of [this.pending, this.dirty, this.entryChanges])
      sys.mkdirat(sys.AT_FDCWD, path, mode)
    this.changing = gfidList(directory('recently-changed'))
    this.#names = directory('unsynced-names')
    const names = gfidList(this.#names)
    this.unsynced = {
      ...names,
      add: gfid => {
        names.add(gfid)
        this.#namesAdded += 1
      },
    }
    this.torn = gfidList(directory('torn'))
    this.#indexed = options.indexed
    this.#random = random
    this.#log = options.log
    this.#clock = options.clock
    this.#pendingCount = count(this.pending.names())
    this.#dirtyCount = count(this.dirty.names())
  }

  /** The gfids in the dirty index. */
  dirtyGfids(): Iterable<Gfid> {
    return gfidList(this.dirty).all()
  }

  /** The inodes that may have a pending counter. `isComplete` is false if a full disk has hidden some. */
  pendingGfids(): { gfids: Gfid[]; isComplete: boolean } {
    const gfids = [...gfidList(this.pending).all(), ...this.#refused.keys()]
    return { gfids, isComplete: this.#forgotten === 0 }
  }

  get pendingCount(): number {
    return this.#pendingCount
  }

  /** The inodes that the indices should list, but do not. */
  get unindexedCount(): number {
    return this.#refused.size + this.#forgotten
  }

  get dirtyCount(): number {
    return this.#dirtyCount
  }

  /** Syncs the pending and the dirty index, or the granular index of `directory`. 0 or −errno. */
  sync(directory?: Inode): Promise<number> {
    if (directory === undefined) return syncPaths([this.pending.path, this.dirty.path])
    return syncPaths([`${this.entryChanges.path}/${gfidText(directory.gfid)}`])
  }

  /** Syncs `unsynced`. Returns undefined if it has gained no entry since its last sync. */
  syncNames(): Promise<number> | undefined {
    const added = this.#namesAdded
    if (added === this.#namesSynced) return undefined
    return syncPaths([this.#names.path]).then(result => {
      if (result === 0) this.#namesSynced = Math.max(this.#namesSynced, added)
      return result
    })
  }

  /** Adds the inode to the indices of these kinds. */
  add(inode: Inode, kinds: number): void {
    if ((kinds & Watch.PENDING) !== 0) this.#addOrDefer(inode, Watch.PENDING, this.pending)
    if ((kinds & Watch.DIRTY) !== 0) this.#addOrDefer(inode, Watch.DIRTY, this.dirty)
  }

  stop(): void {
    this.#retry?.cancel()
  }

  /** Lists a file as dirty. */
  addDirty(inode: Inode): Listed {
    return this.#add(inode, Watch.DIRTY, this.dirty)
  }

  remove(inode: Inode, kinds: number): void {
    if ((kinds & Watch.PENDING) !== 0) this.#remove(inode, Watch.PENDING, this.pending)
    if ((kinds & Watch.DIRTY) !== 0) this.#remove(inode, Watch.DIRTY, this.dirty)
  }

  /** True if the index of this kind lists the inode, from the cache if possible. */
  has(inode: Inode, kind: number): boolean {
    const state = this.#indexed.get(inode)
    if (state !== undefined && (state.known & kind) !== 0) return (state.held & kind) !== 0
    const directory = kind === Watch.PENDING ? this.pending : this.dirty
    return exists(`${directory.path}/${gfidText(inode.gfid)}`)
  }

  /**
   * Removes a deleted inode from the indices. `inode` is undefined if it is not in the inode table.
   */
  drop(gfid: Gfid, inode: Inode | undefined): void {
    const state = inode === undefined ? undefined : this.#indexed.get(inode)
    for (const kind of [Watch.PENDING, Watch.DIRTY]) {
      if (this.#refused.size > 0) this.#unrefuse(gfid, kind)
      const count = kind === Watch.PENDING ? this.#pendingCount : this.#dirtyCount
      const absent = state !== undefined && (state.known & ~state.held & kind) !== 0
      if (count > 0 && !absent) this.removeNamed(kind, gfidText(gfid), inode)
    }
  }

  /** Removes an entry by name, for a heal that found nothing to do. 0 or −errno. */
  removeNamed(kind: number, name: string, inode: Inode | undefined): number {
    const directory = kind === Watch.PENDING ? this.pending : this.dirty
    if (directory.isBase(name)) return -Errno.EPERM
    const result = directory.remove(name)
    if (result === 0) this.#count(kind, -1)
    else if (result !== -Errno.ENOENT) return result
    const state = inode === undefined ? undefined : this.#indexed.get(inode)
    if (state !== undefined) state.held &= ~kind
    return result
  }

  /** Adds `name` to a directory's granular entry index. 0, 1 if it was there already, or −errno. */
  addName(directory: Inode, name: string): number {
    return this.entryChanges.add(name, gfidText(directory.gfid))
  }

  removeName(directory: string, name: string): number {
    return this.entryChanges.remove(name, directory)
  }

  /** Rolls back `addName` for a directory that does not exist; other names stay. */
  rollBackName(directory: string, name: string): void {
    this.removeName(directory, name)
    const path = `${this.entryChanges.path}/${directory}`
    sys.unlinkat(sys.AT_FDCWD, path, sys.AT_REMOVEDIR)
  }

  /** Removes a directory's whole granular entry index. 0 or −errno. */
  purgeNames(directory: string): number {
    const path = `${this.entryChanges.path}/${directory}`
    const result = sys.unlinkat(sys.AT_FDCWD, path, sys.AT_REMOVEDIR)
    if (result !== -Errno.ENOTEMPTY && result !== -Errno.EEXIST) return result
    // Rename it out of sight now, and delete the entries in the background.
    const folder = gfidText(this.#random.uuid())
    const aside = `${this.entryChanges.path}/${folder}`
    const renamed = sys.renameat2(sys.AT_FDCWD, path, sys.AT_FDCWD, aside)
    if (renamed < 0) return renamed
    void this.entryChanges.removeFolder(folder).then(removed => {
      if (removed === 0 || removed === -Errno.ENOENT) return
      this.#log.warning('cannot remove the granular entry index of a healed directory', {
        path: aside,
        errno: -removed,
      })
    })
    return 0
  }

  #addOrDefer(inode: Inode, kind: number, directory: LinkDirectory): void {
    if (this.#add(inode, kind, directory) !== 'refused') return
    if (this.#refused.size >= REFUSED_MAX && !this.#refused.has(inode.gfid)) {
      if (this.#forgotten++ === 0)
        this.#log.error("the heal index is incomplete: free space, and run 'volume heal VOL full'")
      return
    }
    this.#refused.set(inode.gfid, (this.#refused.get(inode.gfid) ?? 0) | kind)
    this.#state(inode).known &= ~kind
    this.#retry ??= this.#clock.after(RETRY_MS, () => this.#addRefused())
  }

  /** Stops at the first failure. A heal removes an entry that has become unnecessary. */
  #addRefused(): void {
    this.#retry = undefined
    for (const [gfid, kinds] of this.#refused)
      for (const kind of [Watch.PENDING, Watch.DIRTY].filter(each => (kinds & each) !== 0)) {
        const result = (kind === Watch.PENDING ? this.pending : this.dirty).add(gfidText(gfid))
        if (result < 0) {
          this.#retry = this.#clock.after(RETRY_MS, () => this.#addRefused())
          return
        }
        if (result === 0) this.#count(kind, 1)
        this.#unrefuse(gfid, kind)
      }
  }

  #unrefuse(gfid: Gfid, kind: number): void {
    const left = (this.#refused.get(gfid) ?? 0) & ~kind
    if (left === 0) this.#refused.delete(gfid)
    else this.#refused.set(gfid, left)
  }

  #add(inode: Inode, kind: number, directory: LinkDirectory): Listed {
    const state = this.#state(inode)
    if ((state.held & kind) !== 0) return 'there'
    const name = gfidText(inode.gfid)
    const result = directory.add(name)
    if (result < 0) {
      // The xattrop goes ahead, so a lookup of the file can still find the pending heal. Failing
      // the xattrop would lose the counters too.
      this.#log.warning('cannot add a file to the heal index', {
        gfid: name,
        errno: -result,
      })
      return 'refused'
    }
    if (result === 0) this.#count(kind, 1)
    // A later retry would add the entry behind the cached state, and no xattrop would remove it.
    if (this.#refused.size > 0) this.#unrefuse(inode.gfid, kind)
    state.known |= kind
    state.held |= kind
    return result === 1 ? 'there' : 'new'
  }

  #remove(inode: Inode, kind: number, directory: LinkDirectory): void {
    if (this.#refused.size > 0) this.#unrefuse(inode.gfid, kind)
    const state = this.#state(inode)
    if ((state.known & kind) !== 0 && (state.held & kind) === 0) return
    const result = directory.remove(gfidText(inode.gfid))
    if (result === 0) this.#count(kind, -1)
    if (result < 0 && result !== -Errno.ENOENT) return
    state.known |= kind
    state.held &= ~kind
  }

  #state(inode: Inode): Indexed {
    const state = this.#indexed.obtain(inode, () => ({ known: 0, held: 0 }))
    assert((state.held & ~state.known) === 0, 'an index entry is cached only if it is known')
    return state
  }

  #count(kind: number, by: number): void {
    if (kind === Watch.PENDING) this.#pendingCount = Math.max(0, this.#pendingCount + by)
    else this.#dirtyCount = Math.max(0, this.#dirtyCount + by)
  }
}

function gfidList(directory: LinkDirectory): GfidList {
  return {
    add: gfid => void directory.add(gfidText(gfid)),
    remove: gfid => void directory.remove(gfidText(gfid)),
    all: () => [...directory.names()].flatMap(name => parseGfid(name) ?? []),
  }
}

function exists(path: string): boolean {
  return sys.statat(sys.AT_FDCWD, path, new sys.Stat()) === 0
}

function count(names: IterableIterator<string>): number {
  let found = 0
  while (names.next().done !== true) found += 1
  return found
}
