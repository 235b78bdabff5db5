/** Directories: opening, listing with and without attributes, syncing. */

import {
  type Dirent,
  type DirentPlus,
  direntType,
  encodeName,
  Errno,
  failure,
  inodeLoc,
  type Inode,
  NULL_GFID,
  OpenFlag,
} from '@ashlar/core'
import { MAX_REQUEST_BYTES } from '../device.ts'
import { FSYNC_FDATASYNC, OUT_HEADER_BYTES } from '../protocol/constants.ts'
import { writeInode } from '../protocol/struct.ts'
import {
  ENTRY_OUT,
  FSYNC_IN,
  OPEN_IN,
  OPEN_OUT,
  READDIR_IN,
  RELEASE_IN,
} from '../protocol/table.ts'
import { DirectoryStream, type BatchSource } from './directory-stream.ts'
import { DIRENT_BYTES, padded } from './dirent-layout.ts'
import type { OpenFile } from './files.ts'
import { addLateFile } from './graph-switch.ts'
import { translateOffset } from './listing-offsets.ts'
import type { Node } from './nodes.ts'
import type { Request } from './request.ts'
import type { BridgeState } from './state.ts'

export async function opendir(state: BridgeState, request: Request): Promise<void> {
  const { flags } = request.take(OPEN_IN)
  const inode = state.ready(request.nodeid) ?? (await state.resolveFor(request, true))
  const node = state.nodes.get(request.nodeid)
  if ('ok' in inode || node === undefined) {
    state.failInode(request, 'ok' in inode ? inode : failure(Errno.ESTALE))
    return
  }
  const { graph } = state
  const fd = graph.openFd(inode, { flags: flags & OpenFlag.ACCMODE, pid: request.pid })
  const ctx = state.callers.ctx(request)
  // NFS-Ganesha opens a directory as root for each look at its attributes, and reads nothing.
  const kernelHeld =
    (state.options.export && ctx.uid === 0) || node.cache.isHeld(ctx.uid, request.receivedAt)
  const reply = await graph.top.opendir(ctx, { loc: inodeLoc(inode), fd, kernelHeld })
  if (!reply.ok) {
    fd.unref()
    state.failInode(request, reply)
    return
  }
  const file =
    graph === state.graph
      ? state.files.add(node, fd.bind(), ctx)
      : await addLateFile(state, node, fd, ctx)
  node.cache.opened(ctx.uid)
  const out = { fh: file.handle, openFlags: state.cache.grantListing(request, node), backingId: 0 }
  OPEN_OUT.encode(state.device.scratch, OUT_HEADER_BYTES, out)
  if (!state.device.reply(request.unique, OPEN_OUT.size)) state.files.remove(file.handle)
}

export function releasedir(state: BridgeState, request: Request): void {
  const { fh } = request.take(RELEASE_IN)
  state.files.remove(fh)
  state.ok(request)
}

export async function fsyncdir(state: BridgeState, request: Request): Promise<void> {
  const { fh, fsyncFlags } = request.take(FSYNC_IN)
  const file = state.file(request, fh)
  if (file === undefined) return
  const fd = file.fd.ref()
  const datasync = (fsyncFlags & FSYNC_FDATASYNC) !== 0
  const reply = await state.graph.top.fsyncdir(state.callers.ctx(request), { fd, datasync })
  fd.unref()
  if (reply.ok) state.ok(request)
  else state.failInode(request, reply)
}

export async function readdir(state: BridgeState, request: Request): Promise<void> {
  await list(state, request, false)
}

export async function readdirplus(state: BridgeState, request: Request): Promise<void> {
  await list(state, request, true)
}

/** Shared reply buffer. It is safe because a reply is built and sent without an `await`. */
const listing = Buffer.allocUnsafeSlow(MAX_REQUEST_BYTES)
const listingView = new DataView(listing.buffer, listing.byteOffset, listing.length)

async function list(state: BridgeState, request: Request, plus: boolean): Promise<void> {
  const { fh, offset: asked, size } = request.take(READDIR_IN)
  const file = state.file(request, fh)
  if (file === undefined) return
  const { listedOn } = file
  const offset = listedOn === undefined ? asked : translateOffset(asked, listedOn, state.graph)
  if (offset === 'stale') return state.fail(request, failure(Errno.ESTALE))
  if (offset === 'end' || state.removedDirectories.has(file.node)) {
    state.device.replyBytes(request.unique, listing.subarray(0, 0))
    return
  }
  const stream = (file.stream ??= new DirectoryStream())
  const source: BatchSource = {
    graph: state.graph,
    fd: file.fd,
    ctx: state.callers.ctx(request),
    plus,
    size,
    now: state.env.clock.monotonic(),
    changes: state.changes,
  }
  const batch = await stream.at(source, offset)
  if ('ok' in batch || batch.isPartial) state.cache.dropListing(file.node)
  if ('ok' in batch) {
    state.failInode(request, batch)
    return
  }
  const limit = Math.min(size, listing.length)
  let length = 0
  let index = stream.index
  let cookie = offset
  for (; index < batch.entries.length; index++) {
    const entry = batch.entries[index] as Dirent | DirentPlus
    const written = plus
      ? writePlus(state, { request, file }, entry as DirentPlus, length, limit)
      : writeDirent(state, entry, length, limit)
    if (written === 0) break
    length += written
    cookie = entry.offset
  }
  if (length === 0 && index < batch.entries.length) {
    state.fail(request, failure(Errno.EINVAL))
    return
  }
  if (length > 0) {
    stream.advance(index, cookie)
    if (listedOn !== undefined && source.graph === state.graph) {
      file.listedOn = undefined
      state.files.record(file)
    }
  }
  state.device.replyBytes(request.unique, listing.subarray(0, length))
}

/** Bytes written, or 0 when the entry does not fit before `limit`. */
function writeDirent(state: BridgeState, entry: Dirent, at: number, limit: number): number {
  const { name } = entry
  // A UTF-16 unit encodes to at most three bytes.
  const certain = at + DIRENT_BYTES + name.length * 3 + 8 <= limit
  if (!certain && at + padded(DIRENT_BYTES + encodeName(name).length) > limit) return 0
  let length: number
  if (name.isWellFormed()) length = listing.utf8Write(name, at + DIRENT_BYTES)
  else length = encodeName(name).copy(listing, at + DIRENT_BYTES)
  const end = padded(DIRENT_BYTES + length)
  listing.fill(0, at + DIRENT_BYTES + length, at + end)
  listingView.setBigUint64(at, state.shownInode(entry.ino), true)
  listingView.setBigUint64(at + 8, entry.offset, true)
  listingView.setUint32(at + 16, length, true)
  listingView.setUint32(at + 20, entry.type, true)
  return end
}

/** Writes an entry with its attributes. If they are unknown, the kernel looks the entry up. */
function writePlus(
  state: BridgeState,
  { request, file }: { request: Request; file: OpenFile },
  entry: DirentPlus,
  at: number,
  limit: number,
): number {
  if (at + ENTRY_OUT.size > limit) return 0
  const written = writeDirent(state, entry, at + ENTRY_OUT.size, limit)
  if (written === 0) return 0
  const { stat, name } = entry
  const dots = name === '.' || name === '..'
  if (dots || stat.gfid === NULL_GFID || stat.mode === 0) {
    listing.fill(0, at, at + ENTRY_OUT.size)
    return ENTRY_OUT.size + written
  }
  const shown = state.shown(stat)
  state.writeEntry(listing, at, request, { name, node: learn(state, file, entry), stat })
  writeInode(listing, at + ENTRY_OUT.size, shown)
  listing.writeUInt32LE(direntType(stat.mode), at + ENTRY_OUT.size + 20)
  return ENTRY_OUT.size + written
}

/** Links an entry into the inode table, counts a kernel lookup, and returns its node. */
function learn(state: BridgeState, file: OpenFile, entry: DirentPlus): Node {
  const { inodes } = state.graph
  const { stat, name } = entry
  const known = inodes.find(stat.gfid)
  const candidate = known ?? inodes.create()
  inodes.ref(candidate)
  const parent: Inode | undefined = file.fd.inode.table === inodes ? file.fd.inode : undefined
  const inode = inodes.link(candidate, { gfid: stat.gfid, type: stat.type }, parent, name)
  if (known === undefined) inode.needsLookup = true
  const node = state.nodes.addLookup(inode, stat)
  inodes.unref(candidate)
  return node
}
