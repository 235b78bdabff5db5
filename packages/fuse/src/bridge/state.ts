/**
 * The state shared by a bridge's handlers: the device, the current graph, nodes and open files, and
 * helpers for replies.
 */

import {
  type Ctx,
  Dict,
  encodeName,
  entryLoc,
  type Env,
  Errno,
  failure,
  type Failure,
  type Fd,
  type Gfid,
  gfidInode,
  GfidSource,
  type Graph,
  Iatt,
  type Inode,
  inodeLoc,
  type Loc,
  lookUpOpenFile,
  needsNextGraph,
  NULL_GFID,
  onBug,
  type Reply,
  ROOT_CTX,
  UnopenedFiles,
  WATCHED_CACHE_MS,
} from '@ashlar/core'
import type { Device } from '../device.ts'
import { OUT_HEADER_BYTES } from '../protocol/constants.ts'
import { ATTR_OUT, ENTRY_OUT } from '../protocol/table.ts'
import { Callers } from './callers.ts'
import { FileTable, type OpenFile } from './files.ts'
import { Invalidations } from './invalidation.ts'
import { isSlow, KernelCache } from './kernel-cache.ts'
import { LateGrants } from './late-grants.ts'
import { generationOf, type Node, NodeTable } from './nodes.ts'
import type { FullBridgeOptions } from './options.ts'
import type { Request } from './request.ts'
import type { Session } from './session.ts'

/** Seconds as the protocol writes them. */
export interface Timeout {
  readonly sec: number
  readonly nsec: number
}

const NO_TIME: Timeout = { sec: 0, nsec: 0 }

function timeout(seconds: number): Timeout {
  const sec = Math.floor(seconds)
  return { sec, nsec: Math.floor((seconds - sec) * 1e9) }
}

const LONG_TIME: Timeout = timeout(WATCHED_CACHE_MS / 1000)

/** A blocked lock request, which can be cancelled. */
export interface Waiting {
  /** Why it ends early: the caller was interrupted, or the graph changes. */
  reason: 'interrupted' | 'switched' | undefined
  /** A new one for each graph that it waits on. */
  controller: AbortController
  /** The kernel's request, which a successor runs again. */
  readonly message: Buffer
}

/** How long md-cache serves lookups of a newly created entry. */
const CREATED_MS = 1000
const LOW_32 = 0xffff_ffffn

/** xdata with a key that no cache holds, so that a lookup reaches the bricks. */
export function bypassingCaches(): Dict {
  return new Dict().setUint('glusterfs.open-fd-count', 0)
}

export class BridgeState {
  readonly device: Device
  readonly env: Env
  readonly options: FullBridgeOptions
  readonly callers: Callers
  readonly nodes: NodeTable
  readonly files = new FileTable()
  readonly unopened: UnopenedFiles
  readonly invalidations: Invalidations
  readonly cache: KernelCache
  /** Attributes of directories removed through this mount, which may still be open or a cwd. */
  readonly removedDirectories = new WeakMap<Node, Iatt>()
  readonly gfids: GfidSource
  /** By the unique number of the request. */
  readonly waiting = new Map<number, Waiting>()
  /** The requests that have ended without a reply, and are repeated on the next graph. */
  readonly postponed = new Set<number>()
  readonly lateGrants = new LateGrants(bug => onBug(this.env, 'the undo of a lock')(bug))
  readonly entryTimeout: Timeout
  readonly attributeTimeout: Timeout
  readonly negativeTimeout: Timeout
  graph: Graph
  /** Counts every change through this mount, when it begins and when it ends. */
  changes = 0
  /** Resolves when a graph switch has finished migrating the open files to `graph`. */
  moved: Promise<void> = Promise.resolve()
  /** A graph switch has happened, so the kernel may know dentries that the graph does not. */
  switched = false
  /** Set during a handover. Resolves to true if this process serves the mount afterwards. */
  handover: Promise<boolean> | undefined
  /** Requests that are done on the graph and wait for the kernel, which may wait for an unread request. */
  invalidating = 0
  /** Replies for `/.meta` or `/.gfid` after the volume has failed the lookup; false for other names. */
  virtualLookup: (request: Request, name: string) => boolean = () => false
  /** Undefined before INIT. */
  session: Session | undefined

  constructor(options: {
    device: Device
    env: Env
    graph: Graph
    options: FullBridgeOptions
  }) {
    this.device = options.device
    this.env = options.env
    this.graph = options.graph
    this.options = options.options
    this.unopened = new UnopenedFiles(
      this.env,
      () => this.graph,
      () =>
        this.device.isOpen
          ? this.files
              .disconnected()
              .flatMap(({ node }) => (node.inode.isDirectory ? [] : node.gfid))
          : [],
    )
    this.gfids = new GfidSource(options.env.random)
    this.callers = new Callers(options.env.clock, options.options)
    this.nodes = new NodeTable(options.graph.inodes.root, options.options.export)
    this.invalidations = new Invalidations({
      device: options.device,
      nodes: this.nodes,
      clock: options.env.clock,
      log: options.env.log,
      session: () => this.session,
      brickWaits: () => this.graph.info.brickWaits,
      lookup: (directory, name) => this.#lookupOnBricks(directory, name),
    })
    this.cache = new KernelCache({
      env: options.env,
      clock: options.env.clock,
      nodes: this.nodes,
      invalidations: this.invalidations,
      attributeMs: this.options.attributeTimeout * 1000,
      validatesPages: this.options.autoInvalidation && !this.options.kernelWritebackCache,
    })
    this.entryTimeout = timeout(this.options.entryTimeout)
    this.attributeTimeout = timeout(this.options.attributeTimeout)
    this.negativeTimeout = timeout(this.options.negativeTimeout)
  }

  /** Records that a change of the node through this mount begins or ends. */
  changed(nodeid: number): void {
    this.changes += 1
    this.cache.changedHere(this.nodes.get(nodeid))
  }

  /** The inode behind a node, when it can be used as it stands: else `resolve` it. */
  ready(nodeid: number): Inode | undefined {
    const inode = this.nodes.get(nodeid)?.inode
    return inode !== undefined && inode.table === this.graph.inodes && !inode.needsLookup
      ? inode
      : undefined
  }

  /**
   * The inode behind a node, looked up by its gfid when the present graph does not know it, or only
   * from a listing. `opening`: for a read-only open or an opendir, which a recent listing suffices for.
   */
  async resolve(nodeid: number, opening = false, pid = 0): Promise<Inode | Failure> {
    const node = this.nodes.get(nodeid)
    if (node === undefined) return failure(Errno.ESTALE)
    const { root } = this.graph.inodes
    if (node.gfid === root.gfid) {
      if (node.inode !== root) this.nodes.rebind(node, root)
      return root
    }
    const reply = await this.refresh(nodeid, opening, pid)
    return reply.ok ? node.inode : reply
  }

  /** Resolves a request's node. SIGKILL for its caller ends a wait for a brick. */
  resolveFor({ nodeid, pid }: Request, opening = false): Promise<Inode | Failure> {
    return this.resolve(nodeid, opening, pid)
  }

  /** Looks a node up by its gfid in the graph in use, and binds it to what is found. */
  async refresh(nodeid: number, opening = false, pid = 0): Promise<Reply<'lookup'>> {
    const node = this.nodes.get(nodeid)
    if (node === undefined) return failure(Errno.ESTALE)
    const { inodes, top } = this.graph
    const inode =
      node.inode.table === inodes ? node.inode : (inodes.find(node.gfid) ?? inodes.create())
    const loc = { ...inodeLoc(inode), gfid: node.gfid }
    const [ctx, args] = [
      { ...ROOT_CTX, pid },
      { loc, opening },
    ]
    const reply = await (node.opened > 0 ? lookUpOpenFile(top, ctx, args) : top.lookup(ctx, args))
    if (!reply.ok) return reply
    if (reply.stat.gfid !== node.gfid) return failure(Errno.ESTALE)
    const linked = this.linkInode(loc, reply.stat)
    if (node.inode !== linked) this.nodes.rebind(node, linked)
    inodes.unref(linked)
    return reply
  }

  /** Looks an entry up without changing the inode table. */
  async #lookupOnBricks(directory: Node, name: string): Promise<Reply<'lookup'>> {
    const parent = this.ready(directory.id) ?? (await this.resolve(directory.id))
    if ('ok' in parent) return failure(Errno.ESTALE)
    const { inodes, top } = this.graph
    if (parent.table !== inodes) return failure(Errno.ESTALE)
    const loc = entryLoc(inodes.ref(parent), name, inodes.create())
    const reply = await top.lookup(ROOT_CTX, { loc, xdata: bypassingCaches() })
    inodes.unref(parent)
    return reply
  }

  /** The loc of an entry; `inode` is the known child or a new one. */
  entry(parent: Inode, name: string): Loc {
    const { inodes } = this.graph
    return entryLoc(parent, name, inodes.child(parent, name) ?? inodes.create())
  }

  /** Any open fd of the inode, for files that may have been unlinked. */
  openFd(inode: Inode): Fd | undefined {
    if (inode.isDirectory) return undefined
    for (const fd of inode.fds) if (!fd.anonymous) return fd
    return undefined
  }

  /**
   * Records the last attributes of a removed directory. Without `stat` (it is not open), mode and
   * owner suffice for a process to leave it as its cwd.
   */
  markRemoved(node: Node, stat: Iatt | undefined): void {
    const removed = stat?.clone() ?? new Iatt()
    if (stat === undefined) {
      removed.gfid = node.gfid
      removed.mode = node.mode
      removed.uid = node.uid
      removed.gid = node.gid
    }
    removed.nlink = 0
    this.removedDirectories.set(node, removed)
    this.nodes.retire(node)
  }

  /**
   * Awaits work that must be finished even if its caller is killed during a wait for a brick. That caller
   * gets EINTR immediately, and the result is then undefined.
   */
  async outlasting<T extends object>(
    request: Request,
    ctx: Ctx,
    work: Promise<T>,
  ): Promise<T | undefined> {
    const result = await this.graph.info.brickWaits.unlessGivenUp(ctx, work)
    if (result !== 'given-up') return result
    this.device.replyError(request.unique, Errno.EINTR)
    await work
    return undefined
  }

  fail(request: Request, problem: Failure): void {
    if (request.isPostponable && needsNextGraph(problem)) this.postponed.add(request.unique)
    else this.device.replyError(request.unique, sane(problem.errno))
  }

  /**
   * Fails an inode operation. ENOENT becomes ESTALE, which makes the kernel resolve the path again.
   */
  failInode(request: Request, problem: Failure): void {
    const errno = problem.errno === Errno.ENOENT ? Errno.ESTALE : problem.errno
    if (errno === Errno.ESTALE) this.cache.changedHere(this.nodes.get(request.nodeid))
    this.fail(request, errno === problem.errno ? problem : failure(errno))
  }

  /** Success with a name or path, without a NUL. */
  replyName(request: Request, name: string): void {
    this.device.replyBytes(request.unique, encodeName(name))
  }

  /** Success without a body. */
  ok(request: Request): void {
    this.device.reply(request.unique, 0)
  }

  /** Links the result of a create or lookup into the inode table, and replies. */
  entryReply(request: Request, loc: Loc, stat: Iatt, created = true): void {
    const node = this.linkEntry(loc, stat, created)
    if (node === undefined) {
      this.device.replyError(request.unique, Errno.EIO)
      return
    }
    this.invalidations.stalledNames.found(request.pid, node.gfid)
    this.writeEntry(this.device.scratch, OUT_HEADER_BYTES, request, { name: loc.name, node, stat })
    if (!this.device.reply(request.unique, ENTRY_OUT.size)) this.nodes.forget(node.id, 1)
  }

  /** Links the result of a create or lookup and returns its node; undefined if it has no gfid. */
  linkEntry(loc: Loc, stat: Iatt, created = true): Node | undefined {
    if (stat.gfid === NULL_GFID || stat.mode === 0) return undefined
    const { inodes } = this.graph
    const inode = this.linkInode(loc, stat)
    const node = this.nodes.addLookup(inode, stat)
    this.setCreated(node, created)
    if (created) this.cache.changedHere(node)
    inodes.unref(inode)
    return node
  }

  /** Records whether the kernel's dentry comes from a create; see `Node.createdUntil`. */
  setCreated(node: Node, created: boolean): void {
    const { entryTimeout } = this.options
    node.createdUntil = created
      ? this.env.clock.monotonic() + Math.max(entryTimeout * 1000, CREATED_MS)
      : 0
  }

  /** True while the kernel's dentry from a create is still cached. */
  isJustCreated(gfid: Gfid): boolean {
    const node = this.nodes.find(gfid)
    return node !== undefined && node.createdUntil > this.env.clock.monotonic()
  }

  /**
   * Links a lookup result into the current graph's table. The inode is returned referenced, because
   * its lookup count may still be 0 and pruning would evict it. The caller must unref it.
   */
  linkInode(loc: Loc, stat: Iatt): Inode {
    const { inodes } = this.graph
    // The inode of the loc may be another file by now, or of a graph that has been switched away.
    const fits = loc.inode.table === inodes && (!loc.inode.linked || loc.inode.gfid === stat.gfid)
    const parent = loc.parent?.table === inodes ? loc.parent : undefined
    const candidate = fits ? loc.inode : inodes.create()
    inodes.ref(candidate)
    const inode = inodes.link(
      candidate,
      { gfid: stat.gfid, type: stat.type },
      parent,
      loc.name === '' ? undefined : loc.name,
    )
    inode.needsLookup = false
    inodes.ref(inode)
    inodes.unref(candidate)
    return inode
  }

  /** Writes `struct fuse_entry_out` at `at`, for an entry of the request's directory. */
  writeEntry(
    buffer: Buffer,
    at: number,
    request: Request,
    { name, node, stat }: { name: string; node: Node; stat: Iatt },
  ): void {
    this.nodes.named(node, name)
    const parent = this.nodes.get(request.nodeid)
    let entry = this.entryTimeout
    // Both are long or both are short: md-cache prefetches for lookups, but not for GETATTR.
    const long = this.cache.grantAttributes(request, node, stat)
    let attribute = node.cache.hasDoubtfulPages ? NO_TIME : this.attributeTimeout
    if (parent?.shared === true || isSlow(request, this.env.clock.monotonic())) {
      node.cache.attributesUntil = 0
      entry = attribute = NO_TIME
    } else if (parent && this.invalidations.uncertainRenames.isHeldSource(parent.gfid, name)) {
      entry = NO_TIME
    } else if (long && parent !== undefined && this.cache.grantName(request, parent, name)) {
      entry = attribute = LONG_TIME
    }
    ENTRY_OUT.encode(buffer, at, {
      nodeid: node.id,
      generation: generationOf(node),
      entryValid: entry.sec,
      attrValid: attribute.sec,
      entryValidNsec: entry.nsec,
      attrValidNsec: attribute.nsec,
      attr: this.shown(stat),
    })
  }

  attributesReply(request: Request, stat: Iatt): void {
    const node = this.#recordOwner(request, stat)
    const long = node !== undefined && this.cache.grantAttributes(request, node, stat)
    const isUncached =
      node?.cache.hasDoubtfulPages === true || isSlow(request, this.env.clock.monotonic())
    const short = isUncached ? NO_TIME : this.attributeTimeout
    this.#sendAttributes(request, stat, long ? LONG_TIME : short)
  }

  /** Replies with attributes that the bricks do not have yet, and that the kernel must not cache. */
  expectedAttributesReply(request: Request, stat: Iatt): void {
    this.#recordOwner(request, stat)
    this.#sendAttributes(request, stat, NO_TIME)
  }

  #recordOwner(request: Request, stat: Iatt): Node | undefined {
    const node = this.nodes.get(request.nodeid)
    if (node !== undefined) this.nodes.setOwner(node, stat)
    return node
  }

  /**
   * Replies with the attributes that the kernel was granted, if they are still valid. The kernel
   * requests them again after each read, to update the atime.
   */
  replyGrantedAttributes(request: Request, { cache }: Node): boolean {
    const leftMs = cache.attributesUntil - request.receivedAt
    if (cache.stat === undefined || leftMs <= 0) return false
    cache.grantedAt = request.receivedAt
    this.#sendAttributes(request, cache.stat, timeout(leftMs / 1000))
    return true
  }

  #sendAttributes(request: Request, stat: Iatt, valid: Timeout): void {
    ATTR_OUT.encode(this.device.scratch, OUT_HEADER_BYTES, {
      attrValid: valid.sec,
      attrValidNsec: valid.nsec,
      attr: this.shown(stat),
    })
    this.device.reply(request.unique, ATTR_OUT.size)
  }

  /** Returns the file of a handle. On failure, replies and returns undefined. */
  file(request: Request, handle: number): OpenFile | undefined {
    const file = this.files.get(handle)
    if (file === undefined) this.device.replyError(request.unique, this.files.errorOf(handle))
    return file
  }

  /** Like `file`, for a request that changes the file's data. */
  fileToChange(request: Request, handle: number): OpenFile | undefined {
    const file = this.file(request, handle)
    if (file?.damaged !== true) return file
    this.device.replyError(request.unique, Errno.EIO)
    return undefined
  }

  /** Attributes as the kernel shall see them: with enable-ino32 the inode number is folded. */
  shown(stat: Iatt): Iatt {
    if (!this.options.enableIno32) return stat
    const folded = stat.clone()
    folded.ino = this.shownInode(stat.ino ?? gfidInode(stat.gfid))
    return folded
  }

  /** An inode number as the kernel shall see it. */
  shownInode(ino: bigint): bigint {
    return this.options.enableIno32 ? (BigInt.asUintN(64, ino) >> 32n) ^ (ino & LOW_32) : ino
  }
}

/** Maps an errno outside the kernel's valid range, which is a translator bug, to EIO. */
function sane(errno: number): number {
  return errno > 0 && errno < 512 ? errno : Errno.EIO
}
