/**
 * Invalidates the kernel's cached pages, attributes and dentries.
 *
 * An invalidation can block on a kernel lock that is held until another request gets its reply, so
 * the fop path must not wait for one (deadlock). Pending invalidations are merged per inode, which
 * bounds them by the number of inodes that the kernel knows.
 */

import { encodeName, Errno, type GraphEvent, type Inode, type Log, UpcallFlag } from '@ashlar/core'
import type { FuseDevice } from '../device.ts'
import { EXPIRE_ONLY, Notify } from '../protocol/constants.ts'
import { INVAL_ENTRY_OUT, INVAL_INODE_OUT } from '../protocol/table.ts'
import { NameExpiry } from './name-expiry.ts'
import type { Node, NodeTable } from './nodes.ts'

/** What of an inode the kernel is to drop. */
const Drop = { ATTRIBUTES: 1, DATA: 2, NAMES: 4 } as const

/** Changes after which cached pages are wrong. */
const DATA_FLAGS = UpcallFlag.SIZE | UpcallFlag.TIMES | UpcallFlag.FORGET
/** Changes after which a name may lead elsewhere. */
const NAME_FLAGS =
  UpcallFlag.NLINK | UpcallFlag.RENAME | UpcallFlag.FORGET | UpcallFlag.EXPLICIT_LOOKUP

/** Errors meaning that the kernel has nothing to invalidate, or is using it. */
const HARMLESS = new Set<number>([
  Errno.ENOENT,
  Errno.ENOTDIR,
  Errno.EBUSY,
  Errno.ENOTEMPTY,
  Errno.ENODEV,
  Errno.ENOSYS,
])

/** Maximum number of dentries that `shareDirectories` invalidates per directory. */
const SHARED_NAMES_MAX = 1000

export class Invalidations {
  readonly #device: FuseDevice
  readonly #nodes: NodeTable
  readonly #log: Log
  readonly #pending = new Map<Inode, number>()
  readonly #expiry = new NameExpiry(async (directory, names) => {
    const bodies = names.map(name => entryInvalidation(directory.id, name, EXPIRE_ONLY))
    for (const result of await this.#device.notifyEach(Notify.INVAL_ENTRY, bodies))
      this.#checkResult(result)
  })
  #busy = false

  constructor(options: { device: FuseDevice; nodes: NodeTable; log: Log }) {
    this.#device = options.device
    this.#nodes = options.nodes
    this.#log = options.log
  }

  /** Invalidates pages and attributes after another client has changed the file. */
  data(inode: Inode): void {
    this.#add(inode, Drop.DATA)
  }

  /**
   * Invalidates only the attributes, synchronously. This cannot deadlock with the current request,
   * because the kernel takes no page locks for it.
   */
  attributesNow(inode: Inode): void {
    const node = this.#nodes.find(inode.gfid)
    if (node !== undefined)
      this.#checkResult(
        this.#device.notifyNow(Notify.INVAL_INODE, inodeInvalidation(node.id, false)),
      )
  }

  /**
   * Invalidates pages and attributes, and resolves when that is done. The kernel may first wait for
   * pending reads of the file, so nothing that a read depends on may await this.
   */
  async dataNow(node: Node): Promise<void> {
    if (this.#device.isOpen) await this.#dropInode(node.id, true)
  }

  /**
   * Turns off dentry caching in the parents of a locked file, and resolves when their cached
   * dentries are invalidated. Programs that lock a file create and remove others next to it, such
   * as a database journal. Dentries beyond `SHARED_NAMES_MAX` expire by their timeout.
   */
  async shareDirectories(node: Node): Promise<void> {
    for (const { parent } of node.inode.dentries) {
      const directory = this.#nodes.find(parent.gfid)
      if (directory === undefined || directory.shared) continue
      directory.shared = true
      const names = [...parent.children.keys()].slice(0, SHARED_NAMES_MAX)
      await Promise.all(names.map(name => this.#dropName(directory, name)))
    }
  }

  /** Invalidates a dentry that the current request uses. Takes effect after the reply. */
  name(parent: Inode, name: string): void {
    const node = this.#nodes.find(parent.gfid)
    if (node !== undefined) void this.#dropName(node, name)
  }

  /** Makes the kernel look the names up again, and resolves when that is done. */
  expireNames(directory: Node, names: readonly string[]): Promise<void> {
    return this.#expiry.expire(directory, names)
  }

  /** Invalidates every dentry of an inode, after which the kernel soon forgets the inode. */
  names(inode: Inode): void {
    this.#add(inode, Drop.NAMES)
  }

  /** Handles an event from the top of the graph. */
  event(event: GraphEvent): void {
    if (event.kind === 'inode-invalidate') {
      this.data(event.inode)
      return
    }
    if (event.kind !== 'cache-invalidation') return
    const { gfid, flags } = event.change
    const node = this.#nodes.find(gfid)
    if (node === undefined) return
    this.#add(node.inode, (flags & DATA_FLAGS) === 0 ? Drop.ATTRIBUTES : Drop.DATA)
    if ((flags & NAME_FLAGS) !== 0) this.names(node.inode)
  }

  #add(inode: Inode, what: number): void {
    this.#pending.set(inode, (this.#pending.get(inode) ?? 0) | what)
    if (this.#busy) return
    this.#busy = true
    void this.#work()
  }

  async #work(): Promise<void> {
    // Defer: the caller may be in the middle of updating the inode table.
    await Promise.resolve()
    for (const [inode, what] of this.#pending) {
      this.#pending.delete(inode)
      if (!this.#device.isOpen) continue
      const node = this.#nodes.find(inode.gfid)
      if (node === undefined) continue
      if ((what & (Drop.DATA | Drop.ATTRIBUTES)) !== 0)
        await this.#dropInode(node.id, (what & Drop.DATA) !== 0)
      if ((what & Drop.NAMES) !== 0) await this.#dropNames(inode)
    }
    this.#busy = false
  }

  async #dropInode(nodeid: number, pages: boolean): Promise<void> {
    this.#checkResult(
      await this.#device.notify(Notify.INVAL_INODE, inodeInvalidation(nodeid, pages)),
    )
  }

  async #dropNames(inode: Inode): Promise<void> {
    for (const { parent, name } of inode.dentries) {
      const parentNode = this.#nodes.find(parent.gfid)
      if (parentNode === undefined) continue
      await this.#dropName(parentNode, name)
    }
  }

  async #dropName(parent: Node, name: string): Promise<void> {
    if (!this.#device.isOpen) return
    const body = entryInvalidation(parent.id, name, 0)
    this.#checkResult(await this.#device.notify(Notify.INVAL_ENTRY, body))
  }

  #checkResult(result: number): void {
    if (result < 0 && !HARMLESS.has(-result))
      this.#log.warning('the kernel refused an invalidation', { errno: -result })
  }
}

/** A negative offset spares the pages. */
function inodeInvalidation(nodeid: number, pages: boolean): Buffer {
  const body = Buffer.allocUnsafe(INVAL_INODE_OUT.size)
  INVAL_INODE_OUT.encode(body, 0, { nodeid, offset: pages ? 0 : -1, length: 0 })
  return body
}

function entryInvalidation(parent: number, name: string, flags: number): Buffer {
  const bytes = encodeName(name)
  const body = Buffer.allocUnsafe(INVAL_ENTRY_OUT.size + bytes.length + 1).fill(0)
  INVAL_ENTRY_OUT.encode(body, 0, { parent, namelen: bytes.length, flags })
  bytes.copy(body, INVAL_ENTRY_OUT.size)
  return body
}
