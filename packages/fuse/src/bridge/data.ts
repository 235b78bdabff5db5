/** Open files: opening and closing, reading and writing, allocating, seeking, copying, syncing. */

import {
  type BufferLoan,
  BufferPool,
  type Ctx,
  Errno,
  exceeds,
  type Failure,
  failure,
  type Fd,
  inodeLoc,
  LOCK_LOST,
  lockVerdict,
  needsNextGraph,
  OpenFlag,
  type Reply,
  syncLateWrite,
} from '@ashlar/core'
import * as sys from '@ashlar/sys'
import {
  FSYNC_FDATASYNC,
  Opcode,
  OPEN_KILL_SUIDGID,
  OUT_HEADER_BYTES,
  READ_LOCKOWNER,
  RELEASE_FLOCK_UNLOCK,
  WRITE_CACHE,
  WRITE_KILL_SUIDGID,
  WRITE_LOCKOWNER,
} from '../protocol/constants.ts'
import {
  COPY_FILE_RANGE_IN,
  COPY_FILE_RANGE_OUT,
  FALLOCATE_IN,
  FLUSH_IN,
  FSYNC_IN,
  LSEEK_IN,
  LSEEK_OUT,
  OPEN_IN,
  OPEN_OUT,
  READ_IN,
  RELEASE_IN,
  WRITE_IN,
  WRITE_OUT,
} from '../protocol/table.ts'
import { dropPrivileges } from './attributes.ts'
import { isWritable, type OpenFile } from './files.ts'
import { addLateFile, onCurrentGraph } from './graph-switch.ts'
import { unlockAll } from './locks.ts'
import { mountLockOf } from './mount-lock.ts'
import type { Node } from './nodes.ts'
import { graphOpenFlags, graphWriteFlags, kernelOpenFlags } from './open-flags.ts'
import type { Request } from './request.ts'
import type { BridgeState } from './state.ts'

const SPARE_COPIES_MAX = 64
const copies = new BufferPool(SPARE_COPIES_MAX)

export async function open(state: BridgeState, request: Request): Promise<void> {
  const { flags, openFlags } = request.take(OPEN_IN)
  const reads = (flags & (OpenFlag.ACCMODE | OpenFlag.TRUNC)) === OpenFlag.RDONLY
  const inode = state.ready(request.nodeid) ?? (await state.resolveFor(request, reads))
  const node = state.nodes.get(request.nodeid)
  if ('ok' in inode || node === undefined) {
    state.failInode(request, 'ok' in inode ? inode : failure(Errno.ESTALE))
    return
  }
  if ((openFlags & OPEN_KILL_SUIDGID) !== 0) {
    const problem = await dropPrivilegesAndInvalidate(state, request, node)
    if (problem !== undefined) return state.failInode(request, problem)
  }
  const { graph } = state
  const mapped = graphOpenFlags(state, flags)
  const fd = graph.openFd(inode, { flags: mapped, pid: request.pid })
  const ctx = state.callers.ctx(request)
  const truncates = (mapped & OpenFlag.TRUNC) !== 0
  if (truncates) state.changed(node.id)
  const cached = state.options.directIoMode !== 'on'
  const kernelHeld = cached && node.cache.isHeld(ctx.uid, request.receivedAt)
  const reply = await graph.top.open(ctx, { loc: inodeLoc(inode), fd, flags: mapped, kernelHeld })
  if (truncates) state.changed(node.id)
  if (!reply.ok) {
    fd.unref()
    state.failInode(request, reply)
    return
  }
  if (truncates) await node.cache.size.truncated(0, state.env.clock)
  if ((mapped & OpenFlag.ACCMODE) === OpenFlag.RDONLY) node.cache.opened(ctx.uid)
  const file =
    graph === state.graph
      ? state.files.add(node, fd.bind(), ctx)
      : await addLateFile(state, node, fd, ctx)
  OPEN_OUT.encode(state.device.scratch, OUT_HEADER_BYTES, {
    fh: file.handle,
    openFlags: kernelOpenFlags(state, node, fd),
    backingId: 0,
  })
  if (!state.device.reply(request.unique, OPEN_OUT.size)) state.files.remove(file.handle)
}

export async function read(state: BridgeState, request: Request): Promise<void> {
  const { fh, offset, size, readFlags, lockOwner, flags } = request.take(READ_IN)
  const file = state.file(request, fh)
  if (file === undefined) return
  const ctx = state.callers.ctx(request, (readFlags & READ_LOCKOWNER) === 0 ? '' : lockOwner)
  const { attributeRequests } = state.invalidations
  const showsEnd = offset + size > (file.node.cache.stat?.size ?? 0)
  if (showsEnd) attributeRequests.begin(file.node)
  const { excess } = file.node.cache.size
  const releaseWrites = showsEnd ? excess.beginRead(state.env.clock) : undefined
  // The kernel has dropped a page that it is writing, and would keep whatever this read returns.
  const { writing } = file.node.cache
  if (writing !== undefined && writing.start < offset + size && offset < writing.end)
    await state.graph.info.brickWaits.unlessStalled(writing.reply)
  const fd = file.fd.ref()
  const reply = await state.graph.top.readv(ctx, { fd, size, offset, flags })
  if (showsEnd) attributeRequests.end(file.node)
  fd.unref()
  if (!reply.ok) state.failInode(request, reply)
  else if (reply.data.length <= size) state.device.replyBytes(request.unique, reply.data)
  else state.device.replyBytes(request.unique, reply.data.subarray(0, size))
  releaseWrites?.()
  if (!reply.ok) return
  if (releaseWrites !== undefined && reply.data.length < size)
    excess.settle(offset + reply.data.length)
  if ((fd.flags & OpenFlag.DIRECT) === 0) file.node.cache.read(offset, reply.data.length)
  // The pages are now newer than the cached version, which a power failure can restore.
  if (reply.stat.ctime > (file.node.cache.stat?.ctime ?? Infinity))
    state.cache.changedHere(file.node)
  if (reply.data.length < size) file.node.cache.size.lower(offset + reply.data.length)
  reply.done?.()
}

export function write(state: BridgeState, request: Request): Promise<void> {
  return changing(state, request, writeData(state, request))
}

/** The kernel may take no size of the request's file until `change` ends. */
function changing({ nodes }: BridgeState, request: Request, change: Promise<void>): Promise<void> {
  return nodes.get(request.nodeid)?.cache.size.excess.changing(change) ?? change
}

async function writeData(state: BridgeState, request: Request): Promise<void> {
  const { fh, offset, size, writeFlags, lockOwner, flags } = request.take(WRITE_IN)
  const named = state.fileToChange(request, fh)
  if (named === undefined) return
  const lockers = (writeFlags & WRITE_CACHE) === 0 ? [] : state.files.lockersOfPages(named)
  if (lockers === undefined) return state.fail(request, LOCK_LOST)
  // The graph guards a write by the locks of its own fd.
  const file = lockers.find(({ fd, damaged }) => isWritable(fd) && !damaged) ?? named
  if (!Number.isSafeInteger(offset + size)) {
    state.fail(request, failure(Errno.EFBIG))
    return
  }
  file.node.cache.size.writing(request)
  const loan = lend(state, request, size)
  const data = loan === undefined ? request.bytes(size) : loan.data
  const ctx = state.callers.ctx(request, (writeFlags & WRITE_LOCKOWNER) === 0 ? '' : lockOwner)
  if ((writeFlags & WRITE_KILL_SUIDGID) !== 0 && (file.node.mode & 0o6000) !== 0) {
    const problem = await dropPrivilegesAndInvalidate(state, request, file.node)
    if (problem !== undefined) return state.failInode(request, problem)
  }
  file.dirty = true
  const fd = file.fd.ref()
  const { graph } = state
  const { top } = graph
  const mapped = graphWriteFlags(state, fd, flags, (writeFlags & WRITE_CACHE) !== 0)
  let refused: Failure | undefined
  for (const locker of lockers) if (locker !== file) refused ??= await lockVerdict(ctx, locker.fd)
  const pending =
    refused === undefined
      ? top.writev(ctx, { fd, data, offset, flags: mapped, loan })
      : Promise.resolve(refused)
  const { cache } = file.node
  if ((writeFlags & WRITE_CACHE) === 0 && (fd.flags & OpenFlag.DIRECT) === 0)
    cache.writing = { start: offset, end: offset + size, reply: pending }
  const reply = await pending
  if (cache.writing?.reply === pending) cache.writing = undefined
  if (cache.size.excess.lowering !== undefined) await cache.size.excess.lowering
  if (reply.ok && graph !== state.graph) await syncLateWrite(graph, ctx, fd)
  fd.unref()
  if (!reply.ok) {
    state.failInode(request, reply)
    return
  }
  state.files.acknowledge(file)
  file.node.cache.size.wrote(offset + reply.written, state.env.clock.monotonic())
  WRITE_OUT.encode(state.device.scratch, OUT_HEADER_BYTES, { size: reply.written })
  state.device.reply(request.unique, WRITE_OUT.size)
  // Not released after a failure: a broken connection may still be reading the buffer.
  loan?.release()
}

/**
 * Clears set-id bits as a side effect, and invalidates the kernel's attributes before the reply.
 */
async function dropPrivilegesAndInvalidate(
  state: BridgeState,
  request: Request,
  node: Node,
): Promise<Failure | undefined> {
  const before = node.mode
  const problem = await dropPrivileges(state, request, node)
  if (node.mode !== before) state.invalidations.attributesNow(node.inode)
  return problem
}

/** The data of a write, in a buffer that is used again. Undefined for a small write. */
function lend(state: BridgeState, request: Request, size: number): BufferLoan | undefined {
  if (!exceeds(state.env, 'unpooledWriteBytes', size) || request.copied) return undefined
  const { buffer, at } = request
  const data = buffer.subarray(at, Math.min(at + size, request.end))
  return exceeds(state.env, 'copiedWriteBytes', size)
    ? state.device.lend(buffer, data)
    : copies.join([data], data.length)
}

/**
 * Handles close(2). The flush is sent to the graph only if writes may be pending or the owner may
 * hold locks.
 */
export async function flush(state: BridgeState, request: Request): Promise<void> {
  const { fh, lockOwner } = request.take(FLUSH_IN)
  const file = fileToSync(state, request, fh)
  if (file === undefined) return
  if (file.node.creator === fh) file.node.creator = 0
  const { acknowledged } = file
  if (!file.dirty && file.flushing === 0 && !file.node.locked && acknowledged === file.flushed)
    return replyWithWriteError(state, request, file, { ok: true })
  const ctx = state.callers.ctx(request, lockOwner)
  const flushing = flushOnGraph(state, ctx, file)
  file.lastFlush = flushing
  const reply = await state.outlasting(request, ctx, flushing)
  if (reply !== undefined) replyWithWriteError(state, request, file, reply)
}

async function flushOnGraph(state: BridgeState, ctx: Ctx, file: OpenFile): Promise<Reply<'flush'>> {
  const { acknowledged } = file
  const lockOwner = ctx.lkOwner
  file.dirty = false
  file.flushing += 1
  const reply = await onCurrentGraph(state, file, ({ top }, fd) => {
    // No later graph may request the owner's locks again.
    state.files.closed(file.node, lockOwner)
    return top.flush(ctx, { fd })
  })
  file.flushing -= 1
  // A request of another thread may have been granted just before the flush.
  state.files.closed(file.node, lockOwner)
  if (file.node.isSharedMemory) await mountLockOf(state, file.node).settle(ctx)
  if (file.syncing !== undefined) await file.syncing
  if (reply.ok) state.files.markFlushed(file, acknowledged)
  return reply
}

function fileToSync(state: BridgeState, request: Request, handle: number): OpenFile | undefined {
  const file = state.file(request, handle)
  if (file === undefined) markLossReported(state, request)
  return file
}

/** A close does not count: the kernel discards its error when a program exits. */
function markLossReported({ nodes }: BridgeState, { opcode, nodeid }: Request): void {
  const node = nodes.get(nodeid)
  if (opcode !== Opcode.FSYNC || node?.lostWrites !== true) return
  node.lostWrites = false
  nodes.record(node)
}

/**
 * Replies to a flush or fsync, including any write error from before a graph switch or a crash. Only an
 * fsync consumes the error (core/lost-writes.ts): a child's close of its copy of the descriptor must not.
 */
function replyWithWriteError(
  state: BridgeState,
  request: Request,
  file: OpenFile,
  reply: { ok: true } | Failure,
): void {
  const { node, fd } = file
  const isSync = request.opcode === Opcode.FSYNC
  const lost = file.damaged || (node.lostWrites && isSync)
  const closing = isWritable(fd) ? fd.writeError : undefined
  const earlier = isSync ? state.graph.info.lostWrites.reportFailure(fd, reply) : closing
  const errno = lost ? Errno.EIO : (earlier?.errno ?? (reply.ok ? undefined : reply.errno))
  if (errno === undefined) return state.ok(request)
  state.failInode(request, failure(errno))
  state.files.record(file)
  if (lost) markLossReported(state, request)
}

/** Handles the last close of a file. The reply does not wait for the release on the bricks. */
export async function release(state: BridgeState, request: Request): Promise<void> {
  const { fh, releaseFlags, lockOwner } = request.take(RELEASE_IN)
  const file = state.files.get(fh)
  // A graph switch or a syncfs finds cached writes only through their open file.
  if (file !== undefined && file.flushing > 0) await file.lastFlush
  if (file !== undefined && (releaseFlags & RELEASE_FLOCK_UNLOCK) !== 0)
    await unlockAll(state, request, file, lockOwner)
  if (file?.node.isSharedMemory === true)
    await mountLockOf(state, file.node).settle(state.callers.ctx(request), file)
  if (file !== undefined && file.acknowledged > file.flushed)
    await flushMapped(state, request, file)
  // The ledger must keep the error for the next descriptor, in case this process crashes.
  if (
    file !== undefined &&
    state.files.ledger !== undefined &&
    state.graph.info.lostWrites.isUnreported(file.node.gfid)
  )
    markLostWrites(state, file.node)
  state.files.remove(fh)
  state.ok(request)
}

/** The pages of a mapping can be written after the close. The ledger must list them until they are safe. */
async function flushMapped(state: BridgeState, request: Request, file: OpenFile): Promise<void> {
  // After a failed close the caller knows already, and `dirty` is not set.
  if (!file.dirty) return
  const fd = file.fd.ref()
  const reply = await state.graph.top.flush(state.callers.ctx(request), { fd })
  fd.unref()
  if (!reply.ok) markLostWrites(state, file.node)
}

function markLostWrites({ nodes }: BridgeState, node: Node): void {
  node.lostWrites = true
  nodes.record(node)
}

export async function fsync(state: BridgeState, request: Request): Promise<void> {
  const { fh, fsyncFlags } = request.take(FSYNC_IN)
  const file = fileToSync(state, request, fh)
  if (file === undefined) return
  const fd = file.fd.ref()
  const datasync = (fsyncFlags & FSYNC_FDATASYNC) !== 0
  const { acknowledged } = file
  const ctx = state.callers.ctx(request)
  const reply = await state.graph.top.fsync(ctx, { fd, datasync })
  fd.unref()
  // The request is repeated, or its caller must not wait for the bridge's own sync.
  if (!reply.ok && (needsNextGraph(reply) || state.graph.info.brickWaits.hasGivenUp(ctx)))
    return state.failInode(request, reply)
  if (file.syncing !== undefined) await file.syncing
  if (reply.ok) state.files.markFlushed(file, acknowledged)
  replyWithWriteError(state, request, file, reply)
}

export function fallocate(state: BridgeState, request: Request): Promise<void> {
  return changing(state, request, allocateRange(state, request))
}

async function allocateRange(state: BridgeState, request: Request): Promise<void> {
  const { fh, offset, length, mode } = request.take(FALLOCATE_IN)
  const file = state.fileToChange(request, fh)
  if (file === undefined) return
  if (!Number.isSafeInteger(offset + length)) {
    state.fail(request, failure(Errno.EFBIG))
    return
  }
  // This request has no KILL_SUIDGID flag, so treat every caller but root as unprivileged.
  if (request.uid !== 0 && (file.node.mode & 0o6000) !== 0) {
    const problem = await dropPrivilegesAndInvalidate(state, request, file.node)
    if (problem !== undefined) return state.failInode(request, problem)
  }
  file.dirty = true
  const fd = file.fd.ref()
  const problem = await allocate(state, request, fd, { mode, offset, length })
  fd.unref()
  if (problem === undefined) state.ok(request)
  else state.failInode(request, problem)
}

async function allocate(
  state: BridgeState,
  request: Request,
  fd: Fd,
  range: { mode: number; offset: number; length: number },
): Promise<Failure | undefined> {
  const { mode, offset, length } = range
  const { top } = state.graph
  const ctx = state.callers.ctx(request)
  const keepSize = (mode & sys.FALLOC_FL_KEEP_SIZE) !== 0
  if ((mode & ~sys.FALLOC_FL_KEEP_SIZE) === 0) {
    const reply = await top.fallocate(ctx, { fd, flags: mode, offset, length })
    return reply.ok ? undefined : reply
  }
  if (mode === (sys.FALLOC_FL_PUNCH_HOLE | sys.FALLOC_FL_KEEP_SIZE)) {
    const reply = await top.discard(ctx, { fd, offset, length })
    return reply.ok ? undefined : reply
  }
  if ((mode & ~sys.FALLOC_FL_KEEP_SIZE) !== sys.FALLOC_FL_ZERO_RANGE)
    return failure(Errno.EOPNOTSUPP)
  // zerofill extends the file, so with KEEP_SIZE it must stop at the current size.
  let zeroed = length
  if (keepSize) {
    const now = await top.fstat(ctx, { fd })
    if (!now.ok) return now
    zeroed = Math.min(length, now.stat.size - offset)
  }
  if (zeroed > 0) {
    const reply = await top.zerofill(ctx, { fd, offset, length: zeroed })
    if (!reply.ok) return reply
  }
  if (zeroed >= length) return undefined
  // The range beyond EOF already reads as zeros, but its space must still be reserved.
  const rest = Math.max(0, zeroed)
  const reply = await top.fallocate(ctx, {
    fd,
    flags: sys.FALLOC_FL_KEEP_SIZE,
    offset: offset + rest,
    length: length - rest,
  })
  return reply.ok ? undefined : reply
}

export async function lseek(state: BridgeState, request: Request): Promise<void> {
  const { fh, offset, whence } = request.take(LSEEK_IN)
  const file = state.file(request, fh)
  if (file === undefined) return
  if (whence !== sys.SEEK_DATA && whence !== sys.SEEK_HOLE) {
    state.fail(request, failure(Errno.EINVAL))
    return
  }
  // A negative offset arrives as a huge one; lseek(2) treats it as beyond EOF.
  if (!Number.isSafeInteger(offset)) return state.fail(request, failure(Errno.ENXIO))
  const fd = file.fd.ref()
  const what = whence === sys.SEEK_DATA ? 0 : 1
  const reply = await state.graph.top.seek(state.callers.ctx(request), { fd, offset, what })
  fd.unref()
  if (!reply.ok) {
    state.failInode(request, reply)
    return
  }
  LSEEK_OUT.encode(state.device.scratch, OUT_HEADER_BYTES, { offset: reply.offset })
  state.device.reply(request.unique, LSEEK_OUT.size)
}

/** Tries a server-side copy. If the volume does not support it, the kernel reads and writes. */
async function copy(
  state: BridgeState,
  request: Request,
  source: OpenFile,
  target: OpenFile,
  range: { sourceOffset: number; targetOffset: number; length: number; flags: number },
): Promise<number | Failure> {
  if (request.uid !== 0 && (target.node.mode & 0o6000) !== 0) {
    const problem = await dropPrivilegesAndInvalidate(state, request, target.node)
    if (problem !== undefined) return problem
  }
  target.dirty = true
  const from = source.fd.ref()
  const to = target.fd.ref()
  const reply = await state.graph.top.copy_file_range(state.callers.ctx(request), {
    source: from,
    target: to,
    ...range,
  })
  state.changed(target.node.id)
  from.unref()
  to.unref()
  return reply.ok ? reply.copied : reply
}

/** Largest copy whose count fits the older reply, a whole number of pages. */
const COPY_BYTES_MAX = 0x7ffff000

async function copyFileRange(
  state: BridgeState,
  request: Request,
  answer: (copied: number) => void,
): Promise<void> {
  const wanted = request.take(COPY_FILE_RANGE_IN)
  const source = state.file(request, wanted.fhIn)
  if (source === undefined) return
  const target = state.fileToChange(request, wanted.fhOut)
  if (target === undefined) return
  const copying = copy(state, request, source, target, {
    sourceOffset: wanted.offsetIn,
    targetOffset: wanted.offsetOut,
    length: Math.min(wanted.length, COPY_BYTES_MAX),
    flags: wanted.flags,
  })
  const copied = await target.node.cache.size.excess.changing(copying)
  if (typeof copied === 'number') answer(copied)
  else state.failInode(request, copied)
}

export async function copyFileRange32(state: BridgeState, request: Request): Promise<void> {
  await copyFileRange(state, request, copied => {
    WRITE_OUT.encode(state.device.scratch, OUT_HEADER_BYTES, { size: copied })
    state.device.reply(request.unique, WRITE_OUT.size)
  })
}

export async function copyFileRange64(state: BridgeState, request: Request): Promise<void> {
  await copyFileRange(state, request, copied => {
    COPY_FILE_RANGE_OUT.encode(state.device.scratch, OUT_HEADER_BYTES, { bytesCopied: copied })
    state.device.reply(request.unique, COPY_FILE_RANGE_OUT.size)
  })
}
