/**
 * The inode table: what a graph knows of the files in use.
 *
 * Inodes by gfid, dentries by (parent, name), and three lists: `active` (referenced: in a fop, open,
 * or a parent), `lru` (unreferenced, but looked up: worth keeping), `purge` (about to be forgotten).
 * The lru list is bounded by `lruLimit`. Semantics as in libglusterfs/src/inode.c,
 * without its locks: one graph, one thread.
 *
 *     new Inode ──link──▶ active ──unref──▶ lru (nlookup > 0) ──limit──▶ purge ──▶ forgotten
 *                            ▲                │                            ▲
 *                            └──────ref───────┘        unref, nlookup = 0 ─┘
 */

import { assert } from '../base/assert.ts'
import type { Fd } from './fd.ts'
import { type Gfid, gfidText, NULL_GFID, ROOT_GFID } from '../base/gfid.ts'
import { S_IFDIR } from '../base/iatt.ts'

/** A name of an inode in a directory. Holds a reference on its parent. */
export interface Dentry {
  readonly parent: Inode
  readonly name: string
  readonly inode: Inode
}

/** Limits every walk towards the root. */
const PATH_DEPTH_MAX = 4096

const NONE: ReadonlySet<never> = new Set()
const NO_CHILDREN: ReadonlyMap<string, Dentry> = new Map()

export class Inode {
  readonly table: InodeTable
  gfid: Gfid = NULL_GFID
  /** S_IF* type bits; 0 until it is linked. */
  type = 0
  /** Lookups returned to the kernel (or the client library) and not yet forgotten. */
  nlookup = 0
  /** References: fops in progress, open fds, children's dentries. */
  ref = 0
  // Allocated lazily: most inodes are not open and not directories, and bricks keep no dentries.
  #fds: Set<Fd> | undefined
  #dentries: Set<Dentry> | undefined
  #children: Map<string, Dentry> | undefined
  /** The oldest of its dentries. */
  firstDentry: Dentry | undefined = undefined
  /** By translator slot. Use a `ContextKey`. */
  contexts: unknown[] = []
  /** Known only from readdirp; the first real use must send a lookup. */
  needsLookup = false
  /** Intrusive list links; owned by InodeList. */
  list: InodeList | undefined = undefined
  previous: Inode | undefined = undefined
  next: Inode | undefined = undefined

  constructor(table: InodeTable) {
    this.table = table
  }

  get fds(): ReadonlySet<Fd> {
    return this.#fds ?? NONE
  }

  get dentries(): ReadonlySet<Dentry> {
    return this.#dentries ?? NONE
  }

  /** Entries of this directory, by name. */
  get children(): ReadonlyMap<string, Dentry> {
    return this.#children ?? NO_CHILDREN
  }

  get fdCount(): number {
    return this.fds.size
  }

  get isDirectory(): boolean {
    return this.type === S_IFDIR
  }

  get isRoot(): boolean {
    return this.gfid === ROOT_GFID
  }

  /** True once the inode is in its table under a gfid. */
  get linked(): boolean {
    return this.gfid !== NULL_GFID
  }

  addFd(fd: Fd): void {
    if (this.fds.has(fd)) return
    this.#fds ??= new Set()
    this.#fds.add(fd)
    this.table.ref(this)
  }

  removeFd(fd: Fd): void {
    if (this.#fds?.delete(fd) === true) this.table.unref(this)
  }

  /** Lets `using` drop the reference that `InodeTable.ref` has returned. */
  [Symbol.dispose](): void {
    this.table.unref(this)
  }

  /** Adds a dentry of this inode. Only for `InodeTable`, which counts the references. */
  attach(dentry: Dentry): void {
    dentry.parent.#children ??= new Map()
    dentry.parent.#children.set(dentry.name, dentry)
    this.#dentries ??= new Set()
    this.#dentries.add(dentry)
    this.firstDentry ??= dentry
  }

  detach(dentry: Dentry): void {
    dentry.parent.#children?.delete(dentry.name)
    this.#dentries?.delete(dentry)
    if (this.firstDentry === dentry) this.firstDentry = this.dentries.values().next().value
  }

  /** One path of this inode from the root, by its first dentry at each step; else `<gfid:…>`-relative. */
  path(): string {
    if (this.isRoot) return '/'
    let below = ''
    let at: Inode = this
    for (let depth = 0; depth < PATH_DEPTH_MAX; depth++) {
      if (at.isRoot) return below
      if (at.firstDentry === undefined) break
      below = `/${at.firstDentry.name}${below}`
      at = at.firstDentry.parent
    }
    return `<gfid:${gfidText(at.gfid)}>${below}`
  }
}

/** A doubly linked list through the inodes themselves: O(1) moves, oldest first. */
export class InodeList {
  readonly name: string
  size = 0
  #first: Inode | undefined
  #last: Inode | undefined

  constructor(name: string) {
    this.name = name
  }

  get oldest(): Inode | undefined {
    return this.#first
  }

  /** Moves `inode` from whatever list it is on to the young end of this one. */
  take(inode: Inode): void {
    inode.list?.remove(inode)
    inode.list = this
    inode.previous = this.#last
    inode.next = undefined
    if (this.#last !== undefined) this.#last.next = inode
    else this.#first = inode
    this.#last = inode
    this.size += 1
  }

  remove(inode: Inode): void {
    assert(inode.list === this, 'inode is not on this list')
    if (inode.previous !== undefined) inode.previous.next = inode.next
    else this.#first = inode.next
    if (inode.next !== undefined) inode.next.previous = inode.previous
    else this.#last = inode.previous
    inode.list = undefined
    inode.previous = undefined
    inode.next = undefined
    this.size -= 1
  }

  *[Symbol.iterator](): IterableIterator<Inode> {
    for (let inode = this.#first; inode !== undefined;) {
      const next: Inode | undefined = inode.next
      yield inode
      inode = next
    }
  }
}

export interface InodeTableOptions {
  readonly name: string
  /** Most inodes on the lru list; 0 = no limit. */
  readonly lruLimit: number
  /** Called for every inode that leaves the table, so that translators can free their contexts. */
  readonly onForget?: (inode: Inode) => void
  /**
   * Requests that an external holder (the kernel) forget an inode. The inode stays in the table
   * until `forget` is called.
   */
  readonly invalidate?: (inode: Inode) => void
}

export interface InodeTableStatus {
  readonly name: string
  readonly lruLimit: number
  readonly activeSize: number
  readonly lruSize: number
  readonly purgeSize: number
}

export class InodeTable {
  readonly name: string
  readonly active = new InodeList('active')
  readonly lru = new InodeList('lru')
  readonly purge = new InodeList('purge')
  /** Inodes for which `invalidate` has been called. */
  readonly invalidating = new InodeList('invalidate')
  readonly root: Inode
  lruLimit: number
  readonly #byGfid = new Map<Gfid, Inode>()
  readonly #onForget: ((inode: Inode) => void) | undefined
  #invalidate: ((inode: Inode) => void) | undefined
  #pruning = false

  constructor(options: InodeTableOptions) {
    this.name = options.name
    this.lruLimit = options.lruLimit
    this.#onForget = options.onForget
    this.#invalidate = options.invalidate
    this.root = new Inode(this)
    this.root.gfid = ROOT_GFID
    this.root.type = S_IFDIR
    this.root.ref = 1
    this.#byGfid.set(ROOT_GFID, this.root)
    this.active.take(this.root)
  }

  get size(): number {
    return this.#byGfid.size
  }

  /** Sets the `invalidate` callback, which is used when the lru list exceeds its limit. */
  setInvalidator(invalidate: ((inode: Inode) => void) | undefined): void {
    this.#invalidate = invalidate
  }

  status(): InodeTableStatus {
    return {
      name: this.name,
      lruLimit: this.lruLimit,
      activeSize: this.active.size,
      lruSize: this.lru.size,
      purgeSize: this.purge.size,
    }
  }

  /** Creates an inode without a gfid, for a lookup or create. `link` adds it to the table. */
  create(): Inode {
    return new Inode(this)
  }

  /** The inode of a gfid, if the table has it. */
  find(gfid: Gfid): Inode | undefined {
    return this.#byGfid.get(gfid)
  }

  /**
   * Returns the inode of a gfid, creating it on the lru list if needed. For bricks, whose clients
   * address files by gfid without a prior lookup.
   */
  obtain(gfid: Gfid): Inode {
    assert(gfid !== NULL_GFID, 'the null gfid names no inode')
    const known = this.#byGfid.get(gfid)
    if (known !== undefined) return known
    const inode = new Inode(this)
    inode.gfid = gfid
    inode.nlookup = 1
    this.#byGfid.set(gfid, inode)
    this.lru.take(inode)
    this.#prune()
    return inode
  }

  /** The inode behind a name of a directory, if the table has it. */
  child(parent: Inode, name: string): Inode | undefined {
    return parent.children.get(name)?.inode
  }

  /**
   * Assigns `inode` its gfid and, if `parent` is given, a dentry. If the table already has an inode
   * with that gfid, that inode gets the dentry and is returned: use the result, not the argument.
   * An existing dentry of the same name is replaced.
   */
  link(inode: Inode, identity: { gfid: Gfid; type: number }, parent?: Inode, name?: string): Inode {
    assert(identity.gfid !== NULL_GFID, 'link of the null gfid')
    assert(inode.table === this, 'link of an inode of another table')
    let linked = this.#byGfid.get(identity.gfid)
    if (linked === undefined) {
      // An inode that was forgotten during its own lookup is relinked with the same gfid.
      assert(!inode.linked || inode.gfid === identity.gfid, 'an inode changes its gfid')
      linked = inode
      linked.gfid = identity.gfid
      this.#byGfid.set(identity.gfid, linked)
      this.#park(linked)
    }
    if (linked.type === 0) linked.type = identity.type
    if (parent !== undefined && name !== undefined && name !== '.' && name !== '..') {
      // Replacing a dentry can trigger pruning, which must not evict the inode being linked.
      const pruning = this.#pruning
      this.#pruning = true
      this.#addDentry(linked, parent, name)
      this.#pruning = pruning
    }
    return linked
  }

  /** Removes one dentry. */
  unlink(parent: Inode, name: string): void {
    const dentry = parent.children.get(name)
    if (dentry !== undefined) this.#dropDentry(dentry)
  }

  /** Moves a dentry, replacing any dentry of the new name. */
  rename(oldParent: Inode, oldName: string, newParent: Inode, newName: string): void {
    const dentry = oldParent.children.get(oldName)
    if (dentry === undefined) {
      this.unlink(newParent, newName)
      return
    }
    const inode = dentry.inode
    this.ref(inode)
    this.#dropDentry(dentry)
    this.#addDentry(inode, newParent, newName)
    this.unref(inode)
  }

  ref(inode: Inode): Inode {
    if (inode === this.root) return inode
    inode.ref += 1
    if (inode.ref === 1 && inode.linked && this.#byGfid.get(inode.gfid) === inode) {
      this.active.take(inode)
    }
    return inode
  }

  unref(inode: Inode): void {
    if (inode === this.root) return
    assert(inode.ref > 0, 'unref of an unreferenced inode')
    inode.ref -= 1
    if (inode.ref === 0) {
      this.#park(inode)
      this.#prune()
    }
  }

  /** Increments nlookup: the inode has been returned to the kernel or another holder. */
  lookup(inode: Inode): void {
    inode.nlookup += 1
    if (inode.list === this.purge || inode.list === undefined) this.#park(inode)
  }

  /** Decrements nlookup by `count`. At zero an unreferenced inode is purged. */
  forget(inode: Inode, count: number): void {
    inode.nlookup = count >= inode.nlookup ? 0 : inode.nlookup - count
    if (inode.nlookup === 0 && inode.ref === 0 && inode !== this.root) {
      this.#park(inode)
      this.#prune()
    }
  }

  /** Removes an inode immediately, even if it is referenced, because its file has been deleted. */
  evict(inode: Inode): void {
    if (inode === this.root || this.#byGfid.get(inode.gfid) !== inode) return
    this.#destroy(inode)
  }

  /** Prunes down to the limits now, for instance after `lruLimit` was lowered. */
  prune(): void {
    this.#prune()
  }

  /** Every inode of the table, for statedumps. */
  *[Symbol.iterator](): IterableIterator<Inode> {
    yield* this.#byGfid.values()
  }

  #addDentry(inode: Inode, parent: Inode, name: string): void {
    assert(!name.includes('/'), 'a name with a slash')
    const present = parent.children.get(name)
    if (present?.inode === inode) return
    if (this.#isAncestor(inode, parent)) return // Stale information would create a cycle.
    if (present !== undefined) this.#dropDentry(present)
    const dentry: Dentry = { parent, name, inode }
    inode.attach(dentry)
    this.ref(parent)
    // A directory has one dentry, so a second one means that it was renamed.
    if (inode.isDirectory) {
      for (const other of inode.dentries) if (other !== dentry) this.#dropDentry(other)
    }
  }

  #isAncestor(inode: Inode, of: Inode): boolean {
    if (!inode.isDirectory) return false
    let at: Inode | undefined = of
    for (let depth = 0; at !== undefined && depth < PATH_DEPTH_MAX; depth++) {
      if (at === inode) return true
      at = at.firstDentry?.parent
    }
    return false
  }

  #dropDentry(dentry: Dentry): void {
    dentry.inode.detach(dentry)
    this.unref(dentry.parent)
  }

  /** Puts an inode on the list its counts call for. */
  #park(inode: Inode): void {
    if (inode === this.root || !inode.linked || this.#byGfid.get(inode.gfid) !== inode) return
    const list =
      inode.ref > 0
        ? this.active
        : inode.nlookup === 0
          ? this.purge
          : inode.list === this.invalidating
            ? this.invalidating
            : this.lru
    if (inode.list !== list) list.take(inode)
  }

  #prune(): void {
    if (this.#pruning) return
    this.#pruning = true
    try {
      // Destroying an inode unrefs its parent, which may then be evicted too.
      do {
        this.#trim()
        for (let inode = this.purge.oldest; inode !== undefined; inode = this.purge.oldest) {
          this.#destroy(inode)
        }
      } while (this.lruLimit > 0 && this.lru.size > this.lruLimit)
    } finally {
      this.#pruning = false
    }
  }

  /** Purges or invalidates the oldest inodes beyond the lru limit. */
  #trim(): void {
    if (this.lruLimit === 0) return
    while (this.lru.size > this.lruLimit) {
      const oldest = this.lru.oldest as Inode
      if (this.#invalidate === undefined) {
        oldest.nlookup = 0
        this.purge.take(oldest)
      } else {
        this.invalidating.take(oldest)
        this.#invalidate(oldest)
      }
    }
  }

  #destroy(inode: Inode): void {
    this.#byGfid.delete(inode.gfid)
    inode.list?.remove(inode)
    for (const dentry of inode.dentries) this.#dropDentry(dentry)
    for (const dentry of inode.children.values()) this.#dropDentry(dentry)
    this.#onForget?.(inode)
    inode.contexts = []
  }
}
