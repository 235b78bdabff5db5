/**
 * Invalidates the kernel's cached pages, attributes and dentries.
 *
 * An invalidation can block on a kernel lock that is held until another request gets its reply, so
 * the fop path must not wait for one (deadlock). Pending invalidations are merged per inode, which
 * bounds them by the number of inodes that the kernel knows.
 */

import {
  type BrickWaits,
  Errno,
  type GraphEvent,
  type Inode,
  type Log,
  UpcallFlag,
} from '@ashlar/core'
import type { Device } from '../device.ts'
import { Notify } from '../protocol/constants.ts'
import { INVAL_INODE_OUT } from '../protocol/table.ts'
import { AttributeRequests } from './attribute-requests.ts'
import { Dentries, type DentriesDeps } from './dentries.ts'
import type { Node, NodeTable } from './nodes.ts'
import { StalledNames } from './stalled-names.ts'
import { UncertainRenames } from './uncertain-renames.ts'

/** What of an inode the kernel is to drop. `DUE`: the invalidation has been held back once. */
const Drop = { ATTRIBUTES: 1, DATA: 2, NAMES: 4, INODE: 8, DUE: 16 } as const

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

/** Maximum number of dentries that `shareDirectory` expires. */
const SHARED_NAMES_MAX = 1000
/** Maximum number of nodes that are evicted at a time. */
const EVICTED_NODES_MAX = 1024
/** Maximum number of pool threads that are left waiting for locked pages. */
const STALLED_MAX = 6

export class Invalidations {
  readonly uncertainRenames: UncertainRenames
  readonly stalledNames: StalledNames
  readonly attributeRequests: AttributeRequests
  readonly #device: Device
  readonly #nodes: NodeTable
  readonly #log: Log
  readonly #pending = new Map<Inode, number>()
  readonly #dentries: Dentries
  readonly #brickWaits: () => BrickWaits
  /** The nodes whose invalidation waits in the kernel, for a page that is being read from an absent brick. */
  readonly #stalled = new Map<Node, { isDue: boolean }>()
  #busy = false

  constructor(options: DentriesDeps & { log: Log; brickWaits: () => BrickWaits }) {
    this.#brickWaits = options.brickWaits
    this.#device = options.device
    this.#nodes = options.nodes
    this.#log = options.log
    this.uncertainRenames = new UncertainRenames(options.clock)
    this.stalledNames = new StalledNames(options.clock)
    this.attributeRequests = new AttributeRequests(options.clock, ({ inode }, what) => {
      this.attributesNow(inode)
      if ((what & Drop.DATA) !== 0) this.#add(inode, Drop.DATA | Drop.DUE)
    })
    this.#dentries = new Dentries(options, result => this.#checkResult(result))
  }

  /** Invalidates pages and attributes after another client has changed the file. */
  data(inode: Inode): void {
    this.#add(inode, Drop.DATA)
  }

  /** Like `attributesNow`, but it lets a running GETATTR end first. */
  attributes(node: Node): void {
    if (!this.attributeRequests.holds(node, Drop.ATTRIBUTES)) this.attributesNow(node.inode)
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
    this.attributeRequests.supersede(node)
    if (this.#device.isOpen) await this.#dropInode(node.id, true)
  }

  /** Like `dataNow`, and the kernel gets the file's latest size. Resolves early if a page waits for a brick. */
  async sizeNow(node: Node): Promise<void> {
    const refreshed = node.cache.size.refresh({
      dropPages: () => this.dataNow(node),
      raise: async size => this.#checkResult(await this.#device.raiseSize(node.id, size)),
    })
    await this.#brickWaits().unlessStalled(refreshed)
  }

  /**
   * Turns off dentry caching in the directory of a locked file, and resolves when its cached
   * dentries have expired. Programs that lock a file create and remove others next to it, such
   * as a database journal. Dentries beyond `SHARED_NAMES_MAX` expire by their timeout.
   */
  async shareDirectory(directory: Node): Promise<void> {
    if (directory.shared) return
    directory.shared = true
    this.#nodes.record(directory)
    const names = [...directory.inode.children.keys()].slice(0, SHARED_NAMES_MAX)
    await this.expireNames(directory, names)
  }

  /** Expires a dentry. For one that the current request uses, this takes effect after the reply. */
  name(parent: Inode, name: string): void {
    const node = this.#nodes.find(parent.gfid)
    if (node !== undefined) void this.expireNames(node, [name])
  }

  /** Makes the kernel look the names up again, and resolves when that is done. */
  expireNames(directory: Node, names: readonly string[]): Promise<void> {
    const expired = this.#dentries.expire(directory, names)
    const cached = names.flatMap(name => directory.inode.children.get(name)?.inode ?? [])
    if (cached.length > 0) void this.#distrustIfStalled(cached, expired)
    return expired
  }

  async #distrustIfStalled(cached: readonly Inode[], expired: Promise<void>): Promise<void> {
    const outcome = await this.stalledNames.unlessOverdue(this.#brickWaits().unlessStalled(expired))
    if (outcome === 'stalled') await this.stalledNames.add(cached, expired)
  }

  /** The names of `expireNames` that the kernel may still have. */
  expiringNames(directory: Node): readonly string[] {
    return this.#dentries.expiry.pending(directory)
  }

  /** Makes the kernel forget an inode, unless it is in use. */
  evict(inode: Inode): void {
    this.#add(inode, Drop.INODE)
  }

  /** Invalidates the pages, attributes and dentries of an inode, and evicts it. */
  everything(inode: Inode): void {
    this.#add(inode, Drop.DATA | Drop.NAMES | Drop.INODE)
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
    if ((flags & NAME_FLAGS) !== 0) this.#add(node.inode, Drop.NAMES)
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
    while (this.#pending.size > 0) {
      const evicted: Node[] = []
      for (const [inode, what] of this.#pending) {
        this.#pending.delete(inode)
        const node = this.#nodes.find(inode.gfid)
        if (node === undefined || !this.#device.isOpen) continue
        const cached = what & (Drop.DATA | Drop.ATTRIBUTES)
        if (
          cached !== 0 &&
          ((what & Drop.DUE) !== 0 || !this.attributeRequests.holds(node, cached))
        )
          await this.#dropOrPass(node, (what & Drop.DATA) !== 0)
        if ((what & Drop.NAMES) !== 0)
          for (const { parent, name } of inode.dentries) this.name(parent, name)
        if ((what & Drop.INODE) !== 0) evicted.push(node)
        if (evicted.length === EVICTED_NODES_MAX) break
      }
      if (evicted.length > 0) await this.#dentries.evict(evicted)
    }
    this.#busy = false
  }

  /** Resolves early if the file waits for a brick, or the kernel would keep other files' stale pages meanwhile. */
  async #dropOrPass(node: Node, pages: boolean): Promise<void> {
    const earlier = this.#stalled.get(node)
    if (earlier !== undefined) {
      earlier.isDue ||= pages
      return this.attributesNow(node.inode)
    }
    const dropped = this.#dropInode(node.id, pages)
    if (this.#stalled.size === STALLED_MAX) return dropped
    if ((await this.#brickWaits().unlessStalled(dropped)) !== 'stalled') return
    const stalled = { isDue: false }
    this.#stalled.set(node, stalled)
    void dropped.then(() => {
      this.#stalled.delete(node)
      if (stalled.isDue) this.data(node.inode)
    })
  }

  async #dropInode(nodeid: number, pages: boolean): Promise<void> {
    const body = inodeInvalidation(nodeid, pages)
    // `notify` would queue behind an invalidation that waits.
    const [result = 0] = await this.#device.notifyEach(Notify.INVAL_INODE, [body])
    this.#checkResult(result)
  }

  #checkResult(result: number): void {
    if (result < 0 && !HARMLESS.has(-result))
      this.#log.warning('the kernel refused an invalidation', { errno: -result })
  }
}

/** A negative offset spares the pages. */
export function inodeInvalidation(nodeid: number, pages: boolean): Buffer {
  const body = Buffer.allocUnsafe(INVAL_INODE_OUT.size)
  INVAL_INODE_OUT.encode(body, 0, { nodeid, offset: pages ? 0 : -1, length: 0 })
  return body
}
