/** Entry operations: lookup, create, link, rename and remove. */

import {
  type Ctx,
  Dict,
  entryLoc,
  Errno,
  exclusiveXdata,
  failure,
  type FopArgs,
  type Iatt,
  type Inode,
  inodeLoc,
  isOutcomeUnknown,
  type Loc,
  nameByteLength,
  NULL_GFID,
  renameOnly,
  type Reply,
} from '@ashlar/core'
import { OUT_HEADER_BYTES } from '../protocol/constants.ts'
import {
  CREATE_IN,
  ENTRY_OUT,
  LINK_IN,
  MKDIR_IN,
  MKNOD_IN,
  OPEN_OUT,
  RENAME2_IN,
  RENAME_IN,
} from '../protocol/table.ts'
import { addLateFile } from './graph-switch.ts'
import { graphOpenFlags, kernelOpenFlags } from './open-flags.ts'
import { lookUpOrReply } from './provisional-entries.ts'
import type { Request } from './request.ts'
import { type BridgeState, bypassingCaches } from './state.ts'
import { lookupHandle } from './exported-handles.ts'

/** Longest name of the protocol on bricks (limits.h NAME_MAX). */
const NAME_MAX = 255
const RENAME_NOREPLACE = 1

/** The client that creates an object chooses its gfid. */
function identity(state: BridgeState): Dict {
  return new Dict().setGfid('gfid-req', state.gfids.next())
}

/** The name may still be linked to a file that has lost it. The translators would store the new object's state on that one. */
function newEntry({ graph }: BridgeState, parent: Inode, name: string): Loc {
  return entryLoc(parent, name, graph.inodes.create())
}

/** Resolves a parent that is not `ready`. On failure, replies and returns undefined. */
async function parentOf(
  state: BridgeState,
  request: Request,
  nodeid: number,
): Promise<Inode | undefined> {
  const parent = await state.resolve(nodeid, false, request.pid)
  if (!('ok' in parent)) return parent
  state.failInode(request, parent)
  return undefined
}

export async function lookup(state: BridgeState, request: Request): Promise<void> {
  const name = request.name()
  if (state.options.export && (name === '.' || name === '..'))
    return lookupHandle(state, request, name)
  const parent = state.ready(request.nodeid) ?? (await parentOf(state, request, request.nodeid))
  if (parent === undefined) return
  // An overlong name needs no fop. A UTF-16 unit encodes to at most three bytes.
  if (name.length * 3 > NAME_MAX && nameByteLength(name) > NAME_MAX) {
    state.fail(request, failure(Errno.ENAMETOOLONG))
    return
  }
  const ctx = state.callers.ctx(request)
  const { graph } = state
  const { inodes } = graph
  let loc = state.entry(parent, name)
  const cached = loc.inode
  const known = cached.linked
  const created = known && state.isJustCreated(loc.inode.gfid)
  const xdata = created ? bypassingCaches() : known ? undefined : identity(state)
  let reply = await lookUpOrReply(state, graph, request, ctx, { loc, xdata })
  if (reply?.ok === false && known) {
    // The kernel would go on showing the link count of an open file that has lost this name.
    const node = state.nodes.find(loc.inode.gfid)
    if (node !== undefined && node.opened > 0) state.invalidations.attributes(node)
    // Revalidation failed: retry as a fresh lookup.
    if (reply.errno === Errno.ENOENT) inodes.unlink(parent, name)
    loc = { ...loc, inode: inodes.create(), gfid: NULL_GFID }
    reply = await lookUpOrReply(state, graph, request, ctx, { loc, xdata: identity(state) })
    if (reply?.ok === false && reply.errno === Errno.ENOENT) inodes.unlink(parent, name)
  }
  if (reply === undefined || reply.ok) {
    if (reply !== undefined) state.entryReply(request, loc, reply.stat, false)
    const found = parent.children.get(name)?.inode
    if (found !== undefined)
      state.invalidations.uncertainRenames.lookedUp(known ? cached : undefined, found, request.pid)
  } else if (parent.isRoot && state.virtualLookup(request, name)) {
    return
  } else if (reply.errno === Errno.ENOENT) {
    negativeReply(state, request)
  } else {
    state.fail(request, reply)
  }
}

/**
 * Nodeid 0 makes the kernel cache a negative entry, which only `negative-timeout` allows. Another
 * client's create is acknowledged before a notification could revoke the entry, so by default md-cache
 * serves missing names under its lease instead.
 */
function negativeReply(state: BridgeState, request: Request): void {
  if (state.options.negativeTimeout === 0) return state.fail(request, failure(Errno.ENOENT))
  const valid = state.negativeTimeout
  const { scratch } = state.device
  scratch.fill(0, OUT_HEADER_BYTES, OUT_HEADER_BYTES + ENTRY_OUT.size)
  scratch.writeUInt32LE(valid.sec, OUT_HEADER_BYTES + 16)
  scratch.writeUInt32LE(valid.nsec, OUT_HEADER_BYTES + 32)
  state.device.reply(request.unique, ENTRY_OUT.size)
}

export async function mkdir(state: BridgeState, request: Request): Promise<void> {
  const { mode, umask } = request.take(MKDIR_IN)
  const name = request.name()
  const parent = state.ready(request.nodeid) ?? (await parentOf(state, request, request.nodeid))
  if (parent === undefined) return
  const loc = newEntry(state, parent, name)
  const ctx = state.callers.ctx(request)
  const reply = await state.graph.top.mkdir(ctx, { loc, mode, umask, xdata: identity(state) })
  if (reply.ok) state.entryReply(request, loc, reply.stat)
  else state.fail(request, reply)
}

export async function mknod(state: BridgeState, request: Request): Promise<void> {
  const { mode, rdev, umask } = request.take(MKNOD_IN)
  const name = request.name()
  const parent = state.ready(request.nodeid) ?? (await parentOf(state, request, request.nodeid))
  if (parent === undefined) return
  const loc = newEntry(state, parent, name)
  const ctx = state.callers.ctx(request)
  const args = { loc, mode, rdev, umask, xdata: identity(state) }
  const reply = await state.graph.top.mknod(ctx, args)
  if (reply.ok) state.entryReply(request, loc, reply.stat)
  else state.fail(request, reply)
}

export async function symlink(state: BridgeState, request: Request): Promise<void> {
  const name = request.name()
  const target = request.name()
  const parent = state.ready(request.nodeid) ?? (await parentOf(state, request, request.nodeid))
  if (parent === undefined) return
  const loc = newEntry(state, parent, name)
  const ctx = state.callers.ctx(request)
  const args = { loc, target, umask: 0, xdata: identity(state) }
  const reply = await state.graph.top.symlink(ctx, args)
  if (reply.ok) state.entryReply(request, loc, reply.stat)
  else state.fail(request, reply)
}

export async function create(state: BridgeState, request: Request): Promise<void> {
  const { flags, mode, umask } = request.take(CREATE_IN)
  const name = request.name()
  const parent = state.ready(request.nodeid) ?? (await parentOf(state, request, request.nodeid))
  if (parent === undefined) return
  const { graph } = state
  const loc = newEntry(state, parent, name)
  const ctx = state.callers.ctx(request)
  const openFlags = graphOpenFlags(state, flags)
  const fd = graph.openFd(loc.inode, { flags: openFlags, pid: request.pid })
  const xdata = identity(state)
  const gfid = xdata.getGfid('gfid-req')
  const reply = await graph.top.create(ctx, { loc, fd, flags: openFlags, mode, umask, xdata })
  if (!reply.ok) {
    fd.unref()
    state.fail(request, reply)
    return
  }
  const node = state.linkEntry(loc, reply.stat)
  if (node === undefined) {
    fd.unref()
    state.fail(request, failure(Errno.EIO))
    return
  }
  const file =
    graph === state.graph
      ? state.files.add(node, fd.moveTo(node.inode).bind(), ctx)
      : await addLateFile(state, node, fd, ctx)
  node.creator = file.handle
  // Without O_EXCL, the bricks may have opened a file that another client has created.
  if (reply.stat.gfid === gfid) state.cache.createdFile(node)
  const { scratch } = state.device
  state.writeEntry(scratch, OUT_HEADER_BYTES, request, { name, node, stat: reply.stat })
  OPEN_OUT.encode(scratch, OUT_HEADER_BYTES + ENTRY_OUT.size, {
    fh: file.handle,
    openFlags: kernelOpenFlags(state, node, fd),
    backingId: 0,
  })
  if (state.device.reply(request.unique, ENTRY_OUT.size + OPEN_OUT.size)) return
  state.files.remove(file.handle)
  state.nodes.forget(node.id, 1)
}

export async function link(state: BridgeState, request: Request): Promise<void> {
  const { oldnodeid } = request.take(LINK_IN)
  const name = request.name()
  const old = state.ready(oldnodeid) ?? (await state.resolve(oldnodeid, false, request.pid))
  if ('ok' in old) {
    state.failInode(request, old)
    return
  }
  const parent = state.ready(request.nodeid) ?? (await parentOf(state, request, request.nodeid))
  if (parent === undefined) return
  const oldloc = inodeLoc(old)
  const newloc = { ...state.entry(parent, name), inode: old, gfid: old.gfid }
  const reply = await state.graph.top.link(state.callers.ctx(request), { oldloc, newloc })
  if (reply.ok) state.entryReply(request, newloc, reply.stat)
  else state.fail(request, reply)
}

/**
 * The loc of an entry to be removed, if the inode table has it. The caller must unref its inode.
 */
function knownEntry(state: BridgeState, parent: Inode, name: string): Loc | undefined {
  const loc = state.entry(parent, name)
  if (!loc.inode.linked) return undefined
  state.graph.inodes.ref(loc.inode)
  return loc
}

/**
 * Like `knownEntry`, for an entry that the kernel knows and the graph does not (after a graph
 * switch). On failure, replies and returns undefined.
 */
async function presentEntry(
  state: BridgeState,
  request: Request,
  parent: Inode,
  name: string,
): Promise<Loc | undefined> {
  const loc = state.entry(parent, name)
  const reply = await state.graph.top.lookup(state.callers.ctx(request), { loc })
  if (!reply.ok) {
    state.fail(request, reply)
    return undefined
  }
  return { ...loc, gfid: reply.stat.gfid, inode: state.linkInode(loc, reply.stat) }
}

export async function unlink(state: BridgeState, request: Request): Promise<void> {
  const name = request.name()
  const parent = state.ready(request.nodeid) ?? (await parentOf(state, request, request.nodeid))
  if (parent === undefined) return
  const loc = knownEntry(state, parent, name) ?? (await presentEntry(state, request, parent, name))
  if (loc === undefined) return
  const { graph } = state
  const reply = await graph.top.unlink(state.callers.ctx(request), { loc, xflags: 0 })
  state.cache.changedHere(state.nodes.find(loc.inode.gfid))
  if (reply.ok) {
    graph.inodes.unlink(parent, name)
    state.ok(request)
  } else {
    state.fail(request, reply)
  }
  graph.inodes.unref(loc.inode)
}

export async function rmdir(state: BridgeState, request: Request): Promise<void> {
  const name = request.name()
  const parent = state.ready(request.nodeid) ?? (await parentOf(state, request, request.nodeid))
  if (parent === undefined) return
  const loc = knownEntry(state, parent, name) ?? (await presentEntry(state, request, parent, name))
  if (loc === undefined) return
  const { graph } = state
  const ctx = state.callers.ctx(request)
  const node = state.nodes.find(loc.inode.gfid)
  const last =
    node !== undefined && node.opened > 0 ? await lastAttributes(state, ctx, loc) : undefined
  const reply = await graph.top.rmdir(ctx, { loc, xflags: 0 })
  state.cache.changedHere(node)
  if (reply.ok) {
    graph.inodes.unlink(parent, name)
    if (node !== undefined) state.markRemoved(node, last)
    state.ok(request)
  } else {
    state.fail(request, reply)
  }
  graph.inodes.unref(loc.inode)
}

/** An open directory can still be fstat'ed after the bricks have removed it. */
async function lastAttributes(state: BridgeState, ctx: Ctx, loc: Loc): Promise<Iatt | undefined> {
  const reply = await state.graph.top.stat(ctx, { loc: inodeLoc(loc.inode) })
  return reply.ok ? reply.stat : undefined
}

export function rename(state: BridgeState, request: Request): Promise<void> {
  const { newdir } = request.take(RENAME_IN)
  return move(state, request, newdir, 0)
}

export function rename2(state: BridgeState, request: Request): Promise<void> {
  const { newdir, flags } = request.take(RENAME2_IN)
  return move(state, request, newdir, flags)
}

async function move(
  state: BridgeState,
  request: Request,
  newdir: number,
  flags: number,
): Promise<void> {
  const oldName = request.name()
  const newName = request.name()
  // No fop supports EXCHANGE or WHITEOUT. NOREPLACE also looks up first, for GlusterFS bricks.
  if ((flags & ~RENAME_NOREPLACE) !== 0) {
    state.fail(request, failure(Errno.EINVAL))
    return
  }
  const oldParent = state.ready(request.nodeid) ?? (await parentOf(state, request, request.nodeid))
  if (oldParent === undefined) return
  const newParent = state.ready(newdir) ?? (await parentOf(state, request, newdir))
  if (newParent === undefined) return
  const known = knownEntry(state, oldParent, oldName)
  const oldloc = known ?? (await presentEntry(state, request, oldParent, oldName))
  if (oldloc === undefined) return
  const target = await renameTarget(state, request, newParent, newName, flags)
  const xdata = (flags & RENAME_NOREPLACE) === 0 ? undefined : exclusiveXdata()
  if (target !== undefined)
    await moveTo(state, request, { oldloc, newloc: target, xdata }, known !== undefined)
  oldloc.inode.table.unref(oldloc.inode)
}

/**
 * The rename's target loc, with its inode referenced. On failure, replies and returns undefined.
 */
async function renameTarget(
  state: BridgeState,
  request: Request,
  parent: Inode,
  name: string,
  flags: number,
): Promise<Loc | undefined> {
  const loc = state.entry(parent, name)
  const exclusive = (flags & RENAME_NOREPLACE) !== 0
  if (!exclusive && (loc.inode.linked || !state.switched)) {
    loc.inode.table.ref(loc.inode)
    return loc
  }
  const present = await state.graph.top.lookup(state.callers.ctx(request), { loc })
  if (present.ok && exclusive) {
    state.fail(request, failure(Errno.EEXIST))
    return undefined
  }
  if (present.ok)
    return { ...loc, gfid: present.stat.gfid, inode: state.linkInode(loc, present.stat) }
  if (present.errno === Errno.ENOENT || present.errno === Errno.ESTALE) {
    loc.inode.table.ref(loc.inode)
    return loc
  }
  state.fail(request, present)
  return undefined
}

async function moveTo(
  state: BridgeState,
  request: Request,
  args: FopArgs['rename'],
  isSourceKnown: boolean,
): Promise<void> {
  const { graph } = state
  const { oldloc, newloc } = args
  const ctx = state.callers.ctx(request)
  const replacesDirectory =
    oldloc.inode.isDirectory && newloc.inode.isDirectory && newloc.inode !== oldloc.inode
  const replaced = replacesDirectory ? state.nodes.find(newloc.inode.gfid) : undefined
  const last = (replaced?.opened ?? 0) > 0 ? await lastAttributes(state, ctx, newloc) : undefined
  const reply = await renameCached(state, ctx, args, isSourceKnown)
  if (reply.ok && replaced !== undefined) state.markRemoved(replaced, last)
  const [from, to] = [oldloc, newloc].map(loc => state.nodes.find((loc.parent as Inode).gfid))
  for (const { inode } of [oldloc, newloc]) state.cache.changedHere(state.nodes.find(inode.gfid))
  state.cache.changedHere(to)
  if (reply.ok) {
    if (from !== undefined && to !== undefined)
      state.cache.renamed(from, oldloc.name, to, newloc.name)
    graph.inodes.rename(oldloc.parent as Inode, oldloc.name, newloc.parent as Inode, newloc.name)
    if (movesStaleDentry(args, reply.stat)) {
      graph.inodes.unlink(newloc.parent as Inode, newloc.name)
      distrustDentry(state, newloc, oldloc.inode)
    }
    // A renamed file is usually just replaced by the next rename, so it needs no forced lookup.
    const node = state.nodes.find(oldloc.inode.gfid)
    if (node !== undefined) {
      state.setCreated(node, oldloc.inode.isDirectory)
      state.nodes.named(node, newloc.name)
    }
    state.ok(request)
  } else {
    // The kernel may never repeat its lookup, and the graph's entry must not pass for the one that it has cached.
    if (!isSourceKnown) graph.inodes.unlink(oldloc.parent as Inode, oldloc.name)
    // The rename may have succeeded. A write to the old name must not reach the renamed file.
    if (isOutcomeUnknown('rename', reply)) {
      distrustDentry(state, oldloc, oldloc.inode)
      state.invalidations.name(newloc.parent as Inode, newloc.name)
    }
    state.fail(request, reply)
  }
  newloc.inode.table.unref(newloc.inode)
}

/**
 * The kernel moves the dentry that it has cached, so a first attempt moves no other file on the bricks. Just after a
 * graph switch or a handover, the bridge does not know which file that is. No attempt moves another directory: it could
 * be the kernel's target, which the kernel would then show as empty.
 */
async function renameCached(
  { graph: { top }, invalidations: { uncertainRenames } }: BridgeState,
  ctx: Ctx,
  args: FopArgs['rename'],
  isSourceKnown: boolean,
): Promise<Reply<'rename'>> {
  const isOvertaken = uncertainRenames.mayHoldPredecessor(args.oldloc.inode, ctx.pid)
  const { gfid, isDirectory } = args.oldloc.inode
  if (uncertainRenames.isRepeated(ctx.pid) && isSourceKnown) {
    const release = uncertainRenames.holdSource(args.oldloc)
    return top.rename(ctx, isDirectory ? renameOnly(args, gfid) : args).finally(release)
  }
  const reply =
    !isSourceKnown || isOvertaken || isOntoItself(args)
      ? failure(Errno.ESTALE)
      : await top.rename(ctx, renameOnly(args, gfid))
  if (!reply.ok && reply.errno === Errno.ESTALE) uncertainRenames.refused(ctx.pid, args.oldloc)
  return reply
}

/** The kernel sends that only if another client has given the name to a different file between its two lookups. */
function isOntoItself({ oldloc, newloc }: FopArgs['rename']): boolean {
  return oldloc.parent === newloc.parent && oldloc.name === newloc.name
}

/** True if another client has given the source's name to a different file. */
function movesStaleDentry(args: FopArgs['rename'], { gfid }: Iatt): boolean {
  return isOntoItself(args) || (gfid !== NULL_GFID && gfid !== args.oldloc.inode.gfid)
}

/** After this rename, the kernel's dentry of the entry leads to `cached`, and the bricks' entry may not. */
function distrustDentry({ nodes, invalidations }: BridgeState, entry: Loc, cached: Inode): void {
  const [directory, node] = [entry.parent as Inode, cached].map(({ gfid }) => nodes.find(gfid))
  if (directory === undefined) return
  const invalidated = invalidations.expireNames(directory, [entry.name])
  if (node !== undefined) void invalidations.uncertainRenames.add(node, invalidated)
}
