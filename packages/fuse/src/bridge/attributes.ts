/** Attributes: reading and changing them, links' targets, totals of the volume. */

import {
  type Ctx,
  Errno,
  type Failure,
  type Fd,
  failure,
  Iatt,
  type Inode,
  inodeLoc,
  type Reply,
  ROOT_CTX,
  S_IFMT,
  S_IFREG,
  SetAttr,
} from '@ashlar/core'
import { Fattr, GETATTR_FH, OUT_HEADER_BYTES } from '../protocol/constants.ts'
import { GETATTR_IN, SETATTR_IN, STATFS_OUT } from '../protocol/table.ts'
import { dependsOnPages } from './files.ts'
import type { Node } from './nodes.ts'
import type { Request } from './request.ts'
import type { BridgeState } from './state.ts'

const S_ISUID = 0o4000
const S_ISGID = 0o2000
const SPECIAL_BITS = 0o7000
const S_IXGRP = 0o010
const TARGET_BYTES_MAX = 4096

export async function getattr(state: BridgeState, request: Request): Promise<void> {
  const node = state.nodes.get(request.nodeid)
  if (node === undefined) return state.fail(request, failure(Errno.ESTALE))
  const { attributeRequests } = state.invalidations
  const { size } = node.cache
  const { atMost } = size.excess
  attributeRequests.begin(node)
  await replyAttributes(state, request, node, atMost)
  size.excess.compare(size.latest, atMost)
  attributeRequests.end(node)
}

/** `atMost` is the largest size that the kernel may have had when the request arrived. */
async function replyAttributes(
  state: BridgeState,
  request: Request,
  node: Node,
  atMost: number,
): Promise<void> {
  const { flags, fh } = request.take(GETATTR_IN)
  const file = (flags & GETATTR_FH) === 0 ? undefined : state.files.get(fh)
  const removed = state.removedDirectories.get(node)
  if (removed !== undefined) return state.attributesReply(request, removed)
  // The kernel would serve the file's pages, or fail with ESTALE once the file is deleted.
  if ((flags & GETATTR_FH) !== 0 && state.files.isLost(fh))
    return state.fail(request, failure(state.files.errorOf(fh)))
  // Only a read or a seek names a handle. With the write-back cache, the kernel keeps its own size.
  const usesSize = file !== undefined && !state.options.kernelWritebackCache
  const bound = usesSize ? node.cache.size.boundAt(request) : Number.POSITIVE_INFINITY
  if ((node.cache.stat?.size ?? 0) <= bound && state.replyGrantedAttributes(request, node)) return
  const ctx = state.callers.ctx(request)
  const { top } = state.graph
  // An open file may have been unlinked; its fd still reaches it.
  const fd =
    file?.fd ?? (node.inode.table === state.graph.inodes ? state.openFd(node.inode) : undefined)
  if (fd !== undefined) {
    const reply = await top.fstat(ctx, { fd })
    if (reply.ok && reply.stat.isRegular && reply.stat.size > bound) {
      node.cache.size.found(reply.stat.size, request.receivedAt)
      state.invalidating += 1
      await state.invalidations.sizeNow(node)
      state.invalidating -= 1
    } else if (reply.ok && state.cache.doubtsPages(request, node, reply.stat))
      await dropDoubtfulPages(state, node)
    // During a truncate the kernel takes no size, and the read would end at one that another client has cut off.
    if (usesSize && node.cache.truncating !== undefined)
      await state.graph.info.brickWaits.unlessStalled(node.cache.truncating)
    const { excess } = node.cache.size
    if (reply.ok) excess.compare(reply.stat.size, atMost)
    if (usesSize && excess.needsGap)
      await excess.changesEnded(state.env.clock, state.graph.info.brickWaits)
    const stat = reply.ok ? reply.stat : unlinkedAttributes(node, reply)
    if (stat !== undefined) state.attributesReply(request, stat)
    else if (!reply.ok) state.failInode(request, reply)
    return
  }
  const ready = state.ready(request.nodeid)
  if (ready === undefined) {
    await getattrByLookup(state, request)
    return
  }
  const reply = await top.stat(ctx, { loc: inodeLoc(ready) })
  if (reply.ok) state.attributesReply(request, reply.stat)
  else state.failInode(request, reply)
}

/** The GETATTRs of concurrent reads wait for one drop. */
async function dropDoubtfulPages(state: BridgeState, node: Node): Promise<void> {
  const { cache } = node
  cache.hasDoubtfulPages = true
  cache.droppingPages ??= state.graph.info.brickWaits
    .unlessStalled(state.invalidations.dataNow(node))
    .finally(() => {
      cache.hasDoubtfulPages = false
      cache.droppingPages = undefined
    })
  state.invalidating += 1
  await cache.droppingPages
  state.invalidating -= 1
}

/**
 * The last attributes of a file that another client has removed while its open was deferred. With
 * them the kernel goes on serving reads from its cache.
 */
function unlinkedAttributes(node: Node, { errno }: Failure): Iatt | undefined {
  if (!node.cache.mayBeUnlinked) return undefined
  if (errno !== Errno.ENOENT && errno !== Errno.ESTALE) return undefined
  if (!dependsOnPages(node.inode)) return undefined
  const stat = node.cache.stat?.clone()
  if (stat !== undefined) stat.nlink = 0
  return stat
}

/** The first use of an inode needs a lookup, which also returns the attributes. */
async function getattrByLookup(state: BridgeState, request: Request): Promise<void> {
  const reply = await state.refresh(request.nodeid, false, request.pid)
  if (reply.ok) state.attributesReply(request, reply.stat)
  else state.failInode(request, reply)
}

/**
 * Clears setuid and setgid when an unprivileged caller modifies a file. The kernel delegates this
 * (HANDLE_KILLPRIV_V2), and bricks would not do it because they run as root. Uses the mode last
 * reported to the kernel, as the kernel itself would.
 */
export async function dropPrivileges(
  state: BridgeState,
  request: Request,
  node: Node,
): Promise<Failure | undefined> {
  const { mode } = node
  const inGroup = isInGroup(state.callers.ctx(request), node)
  let dropped = mode & ~S_ISUID
  if ((mode & S_IXGRP) !== 0 || !inGroup) dropped &= ~S_ISGID
  if (dropped === mode || (mode & S_IFMT) !== S_IFREG) return undefined
  return await setMode(state, node, dropped)
}

function isInGroup({ uid, gid, groups }: Ctx, node: Node): boolean {
  return uid === 0 || gid === node.gid || groups.includes(node.gid)
}

/** True if the caller's chown must clear a setgid bit that the brick's chown, as root, keeps. */
function chownDropsGroup(ctx: Ctx, node: Node): boolean {
  return (node.mode & (S_IFMT | S_ISGID | S_IXGRP)) === (S_IFREG | S_ISGID) && !isInGroup(ctx, node)
}

/** Sets the mode as root, because the caller may lack permission to chmod. */
async function setMode(state: BridgeState, node: Node, mode: number): Promise<Failure | undefined> {
  const inode = state.ready(node.id) ?? (await state.resolve(node.id))
  if ('ok' in inode) return inode
  const stat = new Iatt()
  stat.mode = mode
  const reply = await setAttributes(state, inode, stat, SetAttr.MODE, ROOT_CTX)
  if (!reply.ok) return reply
  node.mode = reply.poststat.isEmpty ? mode : reply.poststat.mode
  state.nodes.record(node)
  return undefined
}

/** Clears setgid after a caller outside the file's group has set its ACL or its group. */
export async function dropGroupPrivilege(
  state: BridgeState,
  nodeid: number,
  inode: Inode,
  ctx: Ctx,
): Promise<Failure | undefined> {
  const node = state.nodes.get(nodeid)
  if (node === undefined || (node.mode & S_ISGID) === 0) return undefined
  // An ACL has just replaced the permission bits of `node.mode`.
  const reply = await currentAttributes(state, inode, ctx)
  return reply.ok ? await setMode(state, node, reply.stat.mode & ~S_ISGID) : reply
}

/** A chmod that keeps the set-id and sticky bits. */
export async function setPermissions(
  state: BridgeState,
  ctx: Ctx,
  node: Node,
  inode: Inode,
  { permissions, dropsGroup }: { permissions: number; dropsGroup: boolean },
): Promise<Failure | undefined> {
  let { mode } = node
  if ((mode & SPECIAL_BITS) !== 0) {
    // Another client may have cleared one of them.
    const current = await currentAttributes(state, inode, ctx)
    if (!current.ok) return current
    mode = current.stat.mode
  }
  const stat = new Iatt()
  stat.mode = (mode & (S_IFMT | SPECIAL_BITS) & ~(dropsGroup ? S_ISGID : 0)) | permissions
  const creator = state.files.get(node.creator)
  // Its close must reach write-behind, which may still hold this change.
  if (creator !== undefined) creator.dirty = true
  const reply = await setAttributes(state, inode, stat, SetAttr.MODE, ctx, creator?.fd)
  if (!reply.ok) return reply
  if (creator !== undefined) state.files.acknowledge(creator)
  node.mode = stat.mode
  state.nodes.record(node)
  return undefined
}

/** Sets attributes by inode, falling back to an open fd if the file has been unlinked. */
async function setAttributes(
  state: BridgeState,
  inode: Inode,
  stat: Iatt,
  valid: number,
  ctx: Ctx,
  creator?: Fd,
): Promise<Reply<'setattr'>> {
  const { top } = state.graph
  const reply = await top.setattr(ctx, { loc: inodeLoc(inode), stat, valid, creator })
  if (reply.ok || (reply.errno !== Errno.ENOENT && reply.errno !== Errno.ESTALE)) return reply
  const fd = state.openFd(inode)
  return fd === undefined ? reply : await top.fsetattr(ctx, { fd, stat, valid })
}

const GRAPH_BITS =
  SetAttr.MODE |
  SetAttr.UID |
  SetAttr.GID |
  SetAttr.ATIME |
  SetAttr.MTIME |
  SetAttr.ATIME_NOW |
  SetAttr.MTIME_NOW

export async function setattr(state: BridgeState, request: Request): Promise<void> {
  const wanted = request.take(SETATTR_IN)
  const cache = state.nodes.get(request.nodeid)?.cache
  const changing = change(state, request, wanted)
  if (cache === undefined || (wanted.valid & Fattr.SIZE) === 0) return changing
  cache.truncating = changing
  await changing.finally(() => {
    if (cache.truncating === changing) cache.truncating = undefined
  })
}

async function change(
  state: BridgeState,
  request: Request,
  wanted: ReturnType<typeof SETATTR_IN.decode>,
): Promise<void> {
  const inode = state.ready(request.nodeid) ?? (await state.resolveFor(request))
  const node = state.nodes.get(request.nodeid)
  if ('ok' in inode || node === undefined) {
    state.failInode(request, 'ok' in inode ? inode : failure(Errno.ESTALE))
    return
  }
  const owner = (wanted.valid & Fattr.LOCKOWNER) === 0 ? '' : wanted.lockOwner
  const ctx = state.callers.ctx(request, owner)
  let valid = graphBits(wanted.valid)
  let latest: Iatt | undefined
  if (wanted.valid === 0) {
    // An empty SETATTR is the kernel's request to clear the set-id bits before a write.
    const problem = await dropPrivileges(state, request, node)
    if (problem !== undefined) return state.failInode(request, problem)
  }
  if ((wanted.valid & Fattr.SIZE) !== 0) {
    const byHandle = (wanted.valid & Fattr.FH) !== 0
    if ((wanted.valid & Fattr.KILL_SUIDGID) !== 0) {
      const problem = await dropPrivileges(state, request, node)
      if (problem !== undefined) return state.failInode(request, problem)
    }
    const fd = byHandle ? state.fileToChange(request, wanted.fh)?.fd : undefined
    if (byHandle && fd === undefined) return
    const reply = await truncate(state, inode, fd, wanted.size, ctx)
    if (!reply.ok) return state.failInode(request, reply)
    await node.cache.size.truncated(wanted.size, state.env.clock)
    latest = reply.poststat
    // The truncation has set the time already.
    if ((valid & SetAttr.MTIME_NOW) !== 0) valid &= ~(SetAttr.MTIME | SetAttr.MTIME_NOW)
  }
  if (valid !== 0) {
    const stat = new Iatt()
    stat.mode = (node.mode & S_IFMT) | (wanted.mode & 0o7777)
    stat.uid = wanted.uid
    stat.gid = wanted.gid
    stat.atime = wanted.atime
    stat.atimeNsec = wanted.atimeNsec
    stat.mtime = wanted.mtime
    stat.mtimeNsec = wanted.mtimeNsec
    const creator = state.files.get(node.creator)
    // Its close must reach write-behind, which may still hold this change.
    if (creator !== undefined) creator.dirty = true
    const dropsGroup = (valid & (SetAttr.UID | SetAttr.GID)) !== 0 && chownDropsGroup(ctx, node)
    const reply = await setAttributes(state, inode, stat, valid, ctx, creator?.fd)
    if (!reply.ok) return state.failInode(request, reply)
    if (creator !== undefined) state.files.acknowledge(creator)
    if (dropsGroup) {
      const problem = await dropGroupPrivilege(state, node.id, inode, ctx)
      if (problem !== undefined) return state.failInode(request, problem)
    } else if (reply.expected !== undefined) {
      return state.expectedAttributesReply(request, reply.expected)
    }
    latest = dropsGroup ? undefined : reply.poststat
  }
  if (latest === undefined || latest.isEmpty) {
    const reply = await currentAttributes(state, inode, ctx)
    if (!reply.ok) return state.failInode(request, reply)
    latest = reply.stat
  }
  state.cache.changedAttributes(node, latest)
  state.attributesReply(request, latest)
}

/** Converts FATTR_* to GlusterFS's bits, which have the same values. */
function graphBits(valid: number): number {
  return valid & GRAPH_BITS
}

async function currentAttributes(
  state: BridgeState,
  inode: Inode,
  ctx: Ctx,
): Promise<Reply<'stat'>> {
  const fd = state.openFd(inode)
  return fd === undefined
    ? await state.graph.top.stat(ctx, { loc: inodeLoc(inode) })
    : await state.graph.top.fstat(ctx, { fd })
}

async function truncate(
  state: BridgeState,
  inode: Inode,
  fd: Fd | undefined,
  offset: number,
  ctx: Ctx,
): Promise<Reply<'truncate'>> {
  const { top } = state.graph
  if (!Number.isSafeInteger(offset)) return failure(Errno.EFBIG)
  if (fd !== undefined) return await top.ftruncate(ctx, { fd, offset })
  return await top.truncate(ctx, { loc: inodeLoc(inode), offset })
}

export async function readlink(state: BridgeState, request: Request): Promise<void> {
  const inode = state.ready(request.nodeid) ?? (await state.resolveFor(request))
  if ('ok' in inode) return state.failInode(request, inode)
  const args = { loc: inodeLoc(inode), size: TARGET_BYTES_MAX }
  const reply = await state.graph.top.readlink(state.callers.ctx(request), args)
  if (reply.ok) state.replyName(request, reply.target)
  else state.failInode(request, reply)
}

export async function statfs(state: BridgeState, request: Request): Promise<void> {
  const inode = state.ready(request.nodeid) ?? (await state.resolveFor(request))
  if ('ok' in inode) return state.failInode(request, inode)
  const args = { loc: inodeLoc(inode) }
  const reply = await state.graph.top.statfs(state.callers.ctx(request), args)
  if (!reply.ok) return state.failInode(request, reply)
  const { statfs } = reply
  STATFS_OUT.encode(state.device.scratch, OUT_HEADER_BYTES, {
    blocks: statfs.blocks,
    bfree: statfs.bfree,
    bavail: statfs.bavail,
    files: statfs.files,
    ffree: statfs.ffree,
    bsize: statfs.bsize,
    namelen: statfs.namemax,
    frsize: statfs.frsize,
  })
  state.device.reply(request.unique, STATFS_OUT.size)
}
