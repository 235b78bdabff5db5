/**
 * The fops that change a sharded file's data. Data is written before the size that covers it, and
 * removed after the size that excludes it.
 */

import {
  asFinal,
  type ChangeReply,
  type Ctx,
  Errno,
  exceeds,
  failure,
  type Failure,
  type Fd,
  type FopArgs,
  type Iatt,
  inodeLoc,
  inPlace,
  isAppend,
  KEEP_SIZE,
  limitOf,
  OpenFlag,
  type Reply,
  unguarded,
  WRITES_LOST,
} from '@ashlar/core'
import { blockCount, type Piece, piecesOf } from '@ashlar/formats'
import { syncBricks } from '../../barriers.ts'
import type { Allocation } from './allocation.ts'
import { asRoot, decisive, isFailure, untilFailure } from './calls.ts'
import { type Io, onBlock } from './read.ts'
import type { Removals } from './removals.ts'
import type { Locked } from './sharded-file.ts'

export interface WriteIo extends Io {
  readonly allocation: Allocation
  readonly removals: Removals
}
export type FdIo = WriteIo & { readonly fd: Fd }

type PieceCall = (ctx: Ctx, fd: Fd, piece: Piece) => Promise<ChangeReply | Failure>

export async function writev(io: FdIo, args: FopArgs['writev']): Promise<Reply<'writev'>> {
  const { data, loan, xdata } = args
  const flags = inPlace(args.flags | (io.fd.flags & OpenFlag.SYNC))
  const write: PieceCall = async (ctx, fd, { offset, start, length }) => {
    const part = data.subarray(start, start + length)
    const reply = await io.self.child.writev(ctx, { fd, data: part, offset, flags, loan, xdata })
    return reply.ok && reply.written < length ? failure(Errno.ENOSPC) : reply
  }
  const reply = await fill(io, isAppend(args) ? undefined : args.offset, data.length, write)
  if (!reply.ok) return reply
  // Without its size, synced data beyond the old end would not survive a crash.
  const syncs = (flags & OpenFlag.DSYNC) !== 0 && io.file.resized
  const failed = syncs ? await syncBase(io, { fd: io.fd, datasync: false }) : undefined
  if (failed?.ok === false) return isAppend(args) ? asFinal(failed) : failed
  return { ok: true, prestat: reply.prestat, poststat: reply.poststat, written: data.length }
}

export async function zerofill(io: FdIo, args: FopArgs['zerofill']): Promise<Reply<'zerofill'>> {
  if (args.length <= 0) return failure(Errno.EINVAL)
  return fill(io, args.offset, args.length, (ctx, fd, { offset, length }) =>
    io.self.child.zerofill(ctx, { fd, offset, length, xdata: args.xdata }),
  )
}

export async function fallocate(io: FdIo, args: FopArgs['fallocate']): Promise<Reply<'fallocate'>> {
  const { file } = io
  const { flags, xdata } = args
  if (args.length <= 0) return failure(Errno.EINVAL)
  const allocate: PieceCall = (ctx, fd, { offset, length }) =>
    io.self.child.fallocate(ctx, { fd, flags, offset, length, xdata })
  if ((flags & KEEP_SIZE) === 0) return fill(io, args.offset, args.length, allocate)
  return withinSize(io, args, async () => {
    // Truncation and removal find only the blocks that the size covers.
    if (args.offset + args.length > blockCount(file.size, file.blockSize) * file.blockSize)
      return failure(Errno.EOPNOTSUPP)
    const pieces = piecesOf(args.offset, args.length, file.blockSize)
    return (await fillPieces(io, pieces, allocate)).failed
  })
}

export async function discard(io: FdIo, args: FopArgs['discard']): Promise<Reply<'discard'>> {
  const { file, self } = io
  const { blockSize } = file
  if (args.length <= 0) return failure(Errno.EINVAL)
  return withinSize(io, args, async () => {
    const count = blockCount(file.size, blockSize)
    const end = Math.min(args.offset + args.length, count * blockSize)
    const pieces = piecesOf(args.offset, end - args.offset, blockSize)
    return untilFailure(
      pieces,
      limitOf(io.self.env, 'shardParallelBlocks'),
      async ({ index, offset, length }) => {
        const reply = await onBlock(io, index, false, (ctx, fd) =>
          self.child.discard(ctx, { fd, offset, length, xdata: args.xdata }),
        )
        if (reply?.ok === true) file.allocated(reply.poststat.blocks - reply.prestat.blocks)
        return noteChange(io, index, reply)
      },
    )
  })
}

export function truncate(caller: WriteIo, size: number): Promise<Reply<'truncate'>> {
  const { file } = caller
  const invalid = checkRange(caller, size, 0)
  if (invalid !== undefined) return Promise.resolve(invalid)
  let prestat = file.attributes()
  /** Another client may have built on the new size, so it must not be stored again. */
  let mayHaveResized = false
  /** The smaller size is stored. A new holder of the lock can remove the bytes beyond it. */
  let hasShrunk = false
  const resize = async (io: Locked<WriteIo>): Promise<Failure | undefined> => {
    prestat = file.attributes()
    const former = file.size
    const shrinks = size < former
    const unready =
      (shrinks ? undefined : await cut(io, former, former)) ??
      (await admitTruncate(io, Math.max(size, former))) ??
      (await coverUnlinked(io, size))
    if (unready !== undefined) return unready
    const changesBlocks = shrinks ? former > file.blockSize : file.addsBlocks(size)
    mayHaveResized = io.tenure.lock.isHeld
    const failed = (await file.resize(io, size)) ?? (changesBlocks ? await syncSize(io) : undefined)
    // The next holder of the lock removes the bytes beyond the size before it enlarges the file.
    if (failed !== undefined) void file.lock.release()
    hasShrunk = shrinks && failed === undefined
    return hasShrunk ? free(io, former) : failed
  }
  return file.gate.run(true, async () => {
    const failed = await file.locked(
      caller,
      io => (hasShrunk ? free(io, file.size) : resize(io)),
      () => hasShrunk || !mayHaveResized,
    )
    if (failed === undefined) return changeReply(caller, prestat)
    return mayHaveResized ? asFinal(failed) : failed
  })
}

/** Truncates the base file as the caller, so that its brick checks the permission. `end` must cut no data. */
async function admitTruncate(io: Locked<WriteIo>, end: number): Promise<Failure | undefined> {
  const { file, self, ctx, fd } = io
  const offset = Math.min(end, file.blockSize)
  const reply = await (fd === undefined
    ? self.child.truncate(ctx, { loc: inodeLoc(file.inode), offset })
    : self.child.ftruncate(ctx, { fd, offset }))
  if (reply.ok) file.allocated(reply.poststat.blocks - reply.prestat.blocks)
  return noteChange(io, 0, reply)
}

/** Removes the bytes that a truncate has left between the size and `end`, and stores the remaining allocation. */
async function free(io: Locked<WriteIo>, end: number): Promise<Failure | undefined> {
  const { file } = io
  const hasStoredReach = file.addsBlocks(file.reach)
  const failed = await cut(io, file.size, end)
  if (failed !== undefined) return failed
  if (hasStoredReach || file.size > 0) return file.storeReach(io)
  // An empty file's size is stored without sectors.
  file.forgetAllocated()
  return undefined
}

/** Covers the writes of an earlier process, graph or inode, of which `file.unsynced` has no record. */
async function includeEarlierWrites({ file, self, ctx }: Io): Promise<Failure | undefined> {
  const blocks = blockCount(file.size, file.blockSize)
  if (exceeds(self.env, 'shardSyncedBlocks', blocks)) {
    const failed = await syncBricks(self, asRoot(ctx), self.child)
    if (failed !== undefined) return failed
  } else {
    for (let index = 1; index < blocks; index++) file.unsynced.add(index)
  }
  file.hasEarlierWrites = false
  return undefined
}

export async function fsync(io: FdIo, args: FopArgs['fsync']): Promise<Reply<'fsync'>> {
  const { file, self } = io
  const { datasync, xdata } = args
  const prestat = file.attributes()
  // An fsync must not return while a concurrent one still syncs the blocks that it has taken.
  return file.syncs.run(async () => {
    const earlier = file.hasEarlierWrites ? await includeEarlierWrites(io) : undefined
    if (earlier !== undefined) return earlier
    const indices = [...file.unsynced]
    file.unsynced.clear()
    const since = self.env.clock.monotonic()
    const [failed, base] = await Promise.all([
      untilFailure(
        indices,
        limitOf(io.self.env, 'shardParallelBlocks', indices.length),
        async index => {
          const reply = await onBlock(io, index, false, (ctx, fd) =>
            self.child.fsync(ctx, { fd, datasync, xdata }),
          )
          return isFailure(reply) ? reply : undefined
        },
      ),
      (async () => (datasync ? undefined : await file.settle(io)) ?? syncBase(io, args))(),
    ])
    if (failed !== undefined) for (const index of indices) file.unsynced.add(index)
    const error = decisive(failed, base.ok ? undefined : base)
    if (base !== WRITES_LOST && error !== undefined) return error
    // The loss of a write to a block is recorded for the file, possibly after the base file's sync.
    const { lostWrites } = self.graph
    if (failed === undefined) lostWrites.loseVanishedParts(file.inode.gfid, since)
    return lostWrites.report(args.fd) || !base.ok ? WRITES_LOST : changeReply(io, prestat)
  })
}

/**
 * If a power failure brought the old size back, the data that was cut off would read as zeros, and
 * nothing would lead to the blocks beyond it.
 */
async function syncSize(io: Io): Promise<Failure | undefined> {
  const fd = io.fd?.ref() ?? io.self.anonymousFd(io.file.inode, OpenFlag.RDWR)
  const failed = await io.self.graph.lostWrites.syncInternally(fd, () =>
    syncBase({ ...io, ctx: asRoot(io.ctx) }, { fd, datasync: false }),
  )
  fd.unref()
  return failed
}

/** fdatasync need not store xattrs, so a changed size takes a full fsync. */
async function syncBase({ file, self, ctx }: Io, args: FopArgs['fsync']): Promise<Reply<'fsync'>> {
  const { resizes } = file
  const datasync = args.datasync && !file.resized
  const reply = await self.child.fsync(ctx, { fd: args.fd, datasync, xdata: args.xdata })
  if (reply.ok && !datasync) file.syncedResizes = Math.max(file.syncedResizes, resizes)
  return reply
}

/** Fills a range, or appends if `offset` is undefined, and enlarges the file if necessary. */
async function fill(
  io: FdIo,
  offset: number | undefined,
  length: number,
  call: PieceCall,
): Promise<ChangeReply | Failure> {
  const { file } = io
  const invalid = checkRange(io, offset ?? file.size, length)
  if (invalid !== undefined) return invalid
  if (length === 0) return changeReply(io, file.attributes())
  /** The end of a range beyond the size that may have been written in part. */
  let abandoned = 0

  /** The size may cover the append, which must therefore not run again. */
  let mayHaveAppended = false

  const fillLocked = async (holder: Locked<FdIo>): Promise<ChangeReply | Failure> => {
    const { tenure } = holder
    const prestat = file.attributes()
    const start = offset ?? file.size
    const end = start + length
    if (end > file.size) {
      const failed =
        (await (tenure.trimmed ??= cut(holder, file.size, file.size))) ??
        (await coverUnlinked(holder, end))
      if (failed !== undefined) return failed
    }
    // A write at a given offset may land at any time before it returns. An append's place is only free under the lock.
    const send: PieceCall = (ctx, fd, piece) =>
      offset === undefined && piece.index > 0
        ? tenure.changeBlock(ctx, fd.inode, guarded => call(guarded, fd, piece))
        : call(ctx, fd, piece)
    const write = async (): Promise<Failure | undefined> =>
      (await announceBlocks(holder, end)) ??
      (await fillPieces(holder, piecesOf(start, length, file.blockSize), send)).failed
    let failed = await (end > file.size ? file.growth.run(start, file.size, write) : write())
    mayHaveAppended = offset === undefined && failed === undefined && tenure.lock.isHeld
    failed ??= await file.grow(holder, end)
    abandoned = failed !== undefined && end > file.size ? end : 0
    return failed ?? changeReply(io, prestat)
  }

  const change = async (): Promise<ChangeReply | Failure> => {
    const isLong = exceeds(io.self.env, 'shardUnlockedBlocks', length / file.blockSize)
    if (offset === undefined || offset + length > file.size || isLong)
      return file.locked(io, fillLocked, () => !mayHaveAppended)
    const covers = file.lock.isCurrent || (await file.covers(io, offset + length))
    if (covers !== true) return covers || file.locked(io, fillLocked)
    const prestat = file.attributes()
    const pieces = piecesOf(offset, length, file.blockSize)
    const { failed, lengthened, missing } = await fillPieces(io, pieces, call, false)
    if (failed !== undefined) return failed
    const isCovered = (): boolean => offset + length <= file.size
    if (missing.length > 0) {
      // The cached size may be stale, and nothing would lead to a new block beyond the real one.
      const reply = await file.locked(io, async holder =>
        isCovered() ? (await fillPieces(holder, missing, call)).failed : fillLocked(holder),
      )
      if (reply !== undefined) return reply
    }
    if (isCovered() && (!lengthened || file.lock.isCurrent)) return changeReply(io, prestat)
    // Another client may have cut the block. Its truncate holds the lock until it has cut them all.
    return file.locked(io, async holder =>
      isCovered() ? changeReply(io, prestat) : fillLocked(holder),
    )
  }

  file.growth.enter()
  try {
    const reply = await file.gate.run(offset === undefined, change)
    if (abandoned > 0)
      await file.gate.run(true, () => file.locked(io, holder => cut(holder, file.size, abandoned)))
    return mayHaveAppended && !reply.ok ? asFinal(reply) : reply
  } finally {
    file.growth.leave()
  }
}

/** Before a write creates blocks beyond the size, it stores its end, so that `cut` finds them after a crash. */
async function announceBlocks(io: FdIo, end: number): Promise<Failure | undefined> {
  const { file } = io
  if (!file.addsBlocks(end)) return undefined
  if (file.addsBlocks(end, file.reach)) {
    file.reach = end
    file.reaching = file.storeReach(io).then(failed => failed ?? syncSize(io))
  }
  return file.reaching
}

/** `lengthened`: a block may be, or become, longer. `missing`: the pieces that were left out for lack of their blocks. */
async function fillPieces(
  io: FdIo,
  pieces: Iterable<Piece>,
  call: PieceCall,
  creates = true,
): Promise<{ failed: Failure | undefined; lengthened: boolean; missing: Piece[] }> {
  const { file, allocation } = io
  let lengthened = false
  const missing: Piece[] = []
  const report = (sectors: number): void => file.allocated(sectors)
  const failed = await untilFailure(
    pieces,
    limitOf(io.self.env, 'shardParallelBlocks'),
    async piece => {
      const reply = await onBlock(io, piece.index, creates, (ctx, fd) =>
        allocation.count(fd.inode, () => call(ctx, fd, piece), report),
      )
      if (reply === undefined) missing.push(piece)
      lengthened ||=
        reply === undefined || (reply.ok && reply.prestat.size < piece.offset + piece.length)
      return noteChange(io, piece.index, reply)
    },
  )
  return { failed, lengthened, missing }
}

/** Runs a change that keeps the size, after reading the size. */
function withinSize(
  io: FdIo,
  { offset, length }: { readonly offset: number; readonly length: number },
  change: () => Promise<Failure | undefined>,
): Promise<ChangeReply | Failure> {
  const { file } = io
  return file.gate.run(false, async () => {
    const invalid = checkRange(io, offset, length) ?? (await file.refresh(io))
    const prestat = file.attributes()
    return invalid ?? (await change()) ?? changeReply(io, prestat)
  })
}

/**
 * Removes the bytes from `size` on, up to the end of the block that holds `end` or the file's reach. It also runs
 * before a file grows, because a failed truncate, GlusterFS's truncate or a crashed writer can leave bytes beyond the size.
 */
async function cut(io: Locked<WriteIo>, size: number, end: number): Promise<Failure | undefined> {
  const { file } = io
  const failed = await removeBytes(io, size, Math.max(end, file.reach))
  // The next holder of the lock tries again.
  if (failed !== undefined) void file.lock.release()
  else file.reach = 0
  return failed
}

async function removeBytes(
  io: Locked<WriteIo>,
  size: number,
  end: number,
): Promise<Failure | undefined> {
  const { file, blocks, self, tenure } = io
  const ctx = asRoot(io.ctx)
  const base = file.inode.gfid
  const from = blockCount(size, file.blockSize)
  const run = { base, from, to: blockCount(end, file.blockSize) }
  // A block that a power failure brought back would show its old data when the file grows.
  const failed =
    (await blocks.remove(ctx, run, sectors => file.allocated(-sectors))) ??
    (run.to > from ? await blocks.sync(ctx) : undefined)
  if (failed === undefined && tenure.lock.isHeld) blocks.forget(base, from)
  const index = from - 1
  const offset = size - index * file.blockSize
  if (failed !== undefined || offset === file.blockSize) return failed
  const shorten = async (fd: Fd): Promise<{ readonly ok: true } | Failure> => {
    const busy = index > 0 ? await tenure.lockBlock(fd.inode) : undefined
    if (busy !== undefined) return busy
    if (index > 0) {
      const found = await self.child.fstat(ctx, { fd })
      if (!found.ok || found.stat.size <= offset) return found
    } else if (end === size && file.base.size <= offset) return { ok: true }
    const send = (guarded: Ctx) => self.child.ftruncate(guarded, { fd, offset })
    const reply = await (index > 0 ? tenure.changeBlock(ctx, fd.inode, send) : send(ctx))
    if (reply.ok) file.allocated(reply.poststat.blocks - reply.prestat.blocks)
    return noteChange(io, index, reply) ?? reply
  }
  if (index > 0) {
    const reply = await blocks.use(unguarded(ctx), { base, index, creates: false }, shorten)
    return isFailure(reply) ? reply : undefined
  }
  const fd = io.fd?.ref() ?? self.anonymousFd(file.inode, OpenFlag.RDWR)
  const reply = await shorten(fd)
  fd.unref()
  return reply.ok ? undefined : reply
}

/** The sweep deletes only the blocks that a marker's size covers, so it grows with an unlinked file. */
async function coverUnlinked(
  { file, removals, ctx }: WriteIo,
  size: number,
): Promise<Failure | undefined> {
  const { blockSize } = file
  if (file.base.nlink > 0 || !file.addsBlocks(size)) return undefined
  return removals.mark(asRoot(ctx), file.inode.gfid, { blockSize, size, sectors: 0 })
}

/** Records the reply of a change to one block, and returns it if it is a failure. */
function noteChange(
  { file, ctx }: Io,
  index: number,
  reply: ChangeReply | Failure | undefined,
): Failure | undefined {
  if (reply?.ok !== true) return reply
  if (index > 0) file.unsynced.add(index)
  else if (!reply.poststat.isEmpty) file.base = reply.poststat
  file.changed(ctx, index === 0)
  return undefined
}

function changeReply({ file }: Io, prestat: Iatt): ChangeReply {
  return { ok: true, prestat, poststat: file.attributes() }
}

/** Blocks are written as root, so no brick checks the access mode of the caller's fd. */
function checkRange({ fd }: Io, offset: number, length: number): Failure | undefined {
  if (fd?.anonymous === false && (fd.flags & OpenFlag.ACCMODE) === OpenFlag.RDONLY)
    return failure(Errno.EBADF)
  if (offset < 0) return failure(Errno.EINVAL)
  return offset + length > Number.MAX_SAFE_INTEGER ? failure(Errno.EFBIG) : undefined
}
