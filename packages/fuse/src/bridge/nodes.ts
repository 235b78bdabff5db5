/**
 * Nodes: the inodes that the kernel knows, by nodeid.
 *
 * A node is bound to a gfid, not to a graph: after a graph switch its inode is resolved again in
 * the new graph's table. Nodeids count up, so the next mount reuses them. With `export` they follow from
 * the gfid instead.
 */

import {
  assert,
  GFID_PREFIXES,
  type Gfid,
  gfidPrefix,
  type Iatt,
  type Inode,
  isSnapshotGfid,
  ROOT_GFID,
} from '@ashlar/core'
import { ROOT_NODEID } from '../protocol/constants.ts'
import type { Ledger } from './succession/ledger.ts'
import { NodeMark, type SavedNode } from './succession/saved-mount.ts'
import { NodeCache } from './node-cache.ts'

/** With `export`, a nodeid is this plus the prefix of the gfid. The virtual nodes come after those. */
export const FIRST_LASTING_NODEID = GFID_PREFIXES

/** SQLite's name for the index of a write-ahead log. See mount-lock.ts. */
export const SHARED_MEMORY_SUFFIX = '-shm'

export interface Node {
  readonly id: number
  readonly gfid: Gfid
  /** In the table of the graph it was last used with. */
  inode: Inode
  /** The kernel's lookup count. */
  lookups: number
  /** st_mode as the kernel knows it; 0 when it does not. */
  mode: number
  /** The owner last reported to the kernel. */
  uid: number
  gid: number
  /** Number of open files, and whether they bypass the page cache (all or none do). */
  opened: number
  directIo: boolean
  /** A lock has been requested through this mount, so every close must send a flush. */
  locked: boolean
  /** The file has had a name with `SHARED_MEMORY_SUFFIX`. A new graph would not know that. */
  isSharedMemory: boolean
  /** A directory that contains a locked file. The kernel must not cache its dentries. */
  shared: boolean
  /**
   * Until this monotonic time the kernel has the dentry cached from a create or a directory rename.
   * A lookup before then precedes a create of the same name, so it must bypass the caches: only the
   * bricks know whether the name is free.
   */
  createdUntil: number
  /** The handle of the open file that created it, until that is first closed; otherwise 0. */
  creator: number
  /** A crash has lost writes to the file, and no fsync has reported that yet. */
  lostWrites: boolean
  readonly cache: NodeCache
}

/**
 * A file handle holds a nodeid and this 32-bit generation, and NFS clients keep handles across a
 * remount. The kernel fails a handle with ESTALE if its nodeid has another generation by then.
 * Never 0, which the root, the virtual nodes and the handles of earlier releases have.
 */
export function generationOf({ id, gfid }: Node): number {
  return id === ROOT_NODEID ? 0 : foldGfid(gfid)
}

/** 32 bits, and never 0. */
export function foldGfid(gfid: Gfid): number {
  let folded = 0
  for (let i = 0; i < gfid.length; i++) folded ^= gfid.charCodeAt(i) << (8 * (i % 4))
  return folded >>> 0 || 1
}

export class NodeTable {
  readonly #byId = new Map<number, Node>()
  readonly #byGfid = new Map<Gfid, Node>()
  readonly #aliases = new Map<Gfid, Node>()
  /** Set on a mount with `recover`. */
  ledger: Ledger | undefined
  nextId = ROOT_NODEID + 1

  readonly #exported: boolean

  constructor(root: Inode, exported = false) {
    this.#exported = exported
    this.#add(ROOT_NODEID, ROOT_GFID, root, this.#byGfid)
  }

  get root(): Node {
    return this.#byId.get(ROOT_NODEID) as Node
  }

  get size(): number {
    return this.#byId.size
  }

  get(id: number): Node | undefined {
    return this.#byId.get(id)
  }

  find(gfid: Gfid): Node | undefined {
    return this.#byGfid.get(gfid)
  }

  /** Returns the node of a linked inode, and increments its lookup count. */
  addLookup(inode: Inode, stat: Iatt): Node {
    return this.#addLookup(inode, stat, this.#byGfid)
  }

  /**
   * A second node of a directory, for `/.gfid`. The kernel allows a directory one name only, and
   * would move the first node away from its real path.
   */
  addAliasLookup(inode: Inode, stat: Iatt): Node {
    return this.#addLookup(inode, stat, this.#aliases)
  }

  #addLookup(inode: Inode, stat: Iatt, index: Map<Gfid, Node>): Node {
    assert(inode.linked, 'a node needs an identity')
    let node = index.get(inode.gfid)
    if (node === undefined)
      node = this.#add(this.#newId(inode.gfid, index), inode.gfid, inode, index)
    else if (node.inode !== inode) this.rebind(node, inode)
    if (node.id !== ROOT_NODEID) {
      node.lookups += 1
      inode.table.lookup(inode)
    }
    this.setOwner(node, stat)
    return node
  }

  setOwner(node: Node, { mode, uid, gid }: Pick<Node, 'mode' | 'uid' | 'gid'>): void {
    node.mode = mode
    node.uid = uid
    node.gid = gid
    this.record(node)
  }

  /** The kernel learns of a name of the node. */
  named(node: Node, name: string): void {
    if (node.isSharedMemory || !name.endsWith(SHARED_MEMORY_SUFFIX)) return
    node.isSharedMemory = true
    this.record(node)
  }

  /** Call it after a change of a field of `SavedNode`, and before the reply. */
  record(node: Node): void {
    if (this.ledger !== undefined && this.#byId.has(node.id)) this.ledger.putNode(this.save(node))
  }

  save(node: Node): SavedNode {
    const { id, gfid, lookups, mode, uid, gid } = node
    const marks =
      (this.#aliases.get(gfid) === node ? NodeMark.ALIAS : 0) |
      (node.locked ? NodeMark.LOCKED : 0) |
      (node.isSharedMemory ? NodeMark.SHARED_MEMORY : 0) |
      (node.shared ? NodeMark.SHARED : 0) |
      (node.lostWrites ? NodeMark.LOST_WRITES : 0)
    return { id, gfid, lookups, mode, uid, gid, marks }
  }

  /** Adds a node of the previous process. `inode` stands in until the node is resolved. */
  restore(saved: SavedNode, inode: Inode): Node {
    const { id, gfid, marks } = saved
    const index = (marks & NodeMark.ALIAS) === 0 ? this.#byGfid : this.#aliases
    const node = this.#byId.get(id) ?? this.#add(id, gfid, inode, index)
    node.lookups = saved.lookups
    node.locked = (marks & NodeMark.LOCKED) !== 0
    node.isSharedMemory = (marks & NodeMark.SHARED_MEMORY) !== 0
    node.shared = (marks & NodeMark.SHARED) !== 0
    node.lostWrites = (marks & NodeMark.LOST_WRITES) !== 0
    this.setOwner(node, saved)
    return node
  }

  /** Puts the inode of another graph (or a new one of the same gfid) behind a node. */
  rebind(node: Node, inode: Inode): void {
    assert(inode.gfid === node.gfid, 'a node keeps its gfid')
    node.inode = inode
    inode.nlookup += node.lookups
    inode.table.lookup(inode)
    inode.nlookup -= 1
  }

  /** Handles FORGET: decrements the lookup count by `count`. */
  forget(id: number, count: number): void {
    const node = this.#byId.get(id)
    if (node === undefined || id === ROOT_NODEID) return
    node.lookups -= count
    node.inode.table.forget(node.inode, count)
    // The next fsync must report lost writes, even if the kernel has dropped the file meanwhile.
    if (node.lookups > 0 || node.lostWrites) return this.record(node)
    this.ledger?.dropNode(id)
    this.#byId.delete(id)
    this.retire(node)
  }

  /**
   * The next lookup of the gfid gets a new node. The kernel shows a directory that it has removed as empty while
   * anyone holds it, although another client may just have renamed it, or a heal may recreate it.
   */
  retire(node: Node): void {
    for (const index of [this.#byGfid, this.#aliases])
      if (index.get(node.gfid) === node) index.delete(node.gfid)
  }

  *[Symbol.iterator](): IterableIterator<Node> {
    yield* this.#byId.values()
  }

  /** An object that bricks cannot find, or whose prefix is taken, gets a handle that does not last. */
  #newId(gfid: Gfid, index: Map<Gfid, Node>): number {
    if (this.#exported && index === this.#byGfid && !isSnapshotGfid(gfid)) {
      const id = FIRST_LASTING_NODEID + gfidPrefix(gfid)
      if (!this.#byId.has(id)) return id
    }
    // After a crash the counter continues from the highest nodeid, which may be a lasting one.
    while (this.#exported && this.#byId.has(this.nextId)) this.nextId += 1
    return this.nextId++
  }

  #add(id: number, gfid: Gfid, inode: Inode, index: Map<Gfid, Node>): Node {
    const node: Node = {
      id,
      gfid,
      inode,
      lookups: 0,
      mode: 0,
      uid: 0,
      gid: 0,
      opened: 0,
      directIo: false,
      locked: false,
      isSharedMemory: false,
      shared: false,
      createdUntil: 0,
      creator: 0,
      lostWrites: false,
      cache: new NodeCache(),
    }
    this.#byId.set(id, node)
    index.set(gfid, node)
    return node
  }
}
