/** writev and the fallocate family. */

import {
  assert,
  type ChangeReply,
  type Ctx,
  type Dict,
  EMPTY_IATT,
  Errno,
  failure,
  type Failure,
  type Fd,
  type FopArgs,
  type Iatt,
  inPlace,
  isAppend,
  type Loan,
  OpenFlag,
  type Reply,
  reportsLinkto,
  type Subvolume,
} from '@ashlar/core'
import { syncFile } from '../../barriers.ts'
import { fenceXdata, ReadFence } from '../shared/read-fence.ts'
import { hasMigrationMark, mergeStats } from './attributes.ts'
import { explain, onPieces, openFile, statFile, statPieces, type StripedFile } from './fan-out.ts'
import { blocksOf, type Extent, extents, spans, toFile } from './geometry.ts'
import { withEnd, withSharedEnd } from './locks.ts'
import { isAbsent, type StripeSet } from './stripe-set.ts'

/** FALLOC_FL_KEEP_SIZE, PUNCH_HOLE and ZERO_RANGE. The other modes move data between pieces. */
const FALLOCATE_MODES = 0x1 | 0x2 | 0x10

/** The change of one piece. The attributes are undefined if the range has no block of it. */
interface PieceChange {
  readonly ok: true
  readonly prestat: Iatt | undefined
  readonly poststat: Iatt | undefined
}

type ChangeExtent = (
  child: Subvolume,
  index: number,
  extent: Extent,
) => Promise<ChangeReply | Failure>

/**
 * Applies a change to the extents of a range, in parallel on the pieces. If it does not touch every
 * piece, the size of the file is unknown and the attributes in the reply are empty.
 */
async function changeRange(
  file: StripedFile,
  { fd, offset, length }: Extent & { readonly fd: Fd },
  change: ChangeExtent,
): Promise<ChangeReply | Failure> {
  if (offset + length > Number.MAX_SAFE_INTEGER) return failure(Errno.EFBIG)
  const { pieces } = file
  let xdata: Dict | undefined
  const changes = await onPieces<PieceChange>(file, async (child, index) => {
    let prestat: Iatt | undefined
    let poststat: Iatt | undefined
    for (const extent of extents(pieces, index, offset, length)) {
      const reply = await change(child, index, extent)
      if (!reply.ok) return reply
      prestat ??= reply.prestat
      poststat = reply.poststat
      if (reportsLinkto(reply)) xdata = reply.xdata
    }
    return { ok: true, prestat, poststat }
  })
  if ('ok' in changes) return changes
  const known = changes.map(each => each.poststat)
  if (known.includes(undefined) && !known.some(hasMigrationMark))
    return { ok: true, prestat: EMPTY_IATT, poststat: EMPTY_IATT, xdata }
  const after = await statPieces(file, fd, known)
  if ('ok' in after) return after
  const before = after.map((stat, index) => changes[index]?.prestat ?? stat)
  return {
    ok: true,
    prestat: mergeStats(pieces, before),
    poststat: mergeStats(pieces, after),
    xdata,
  }
}

/** Runs a change of a range at a given offset, under the lock that it needs. */
async function withRange<R extends { readonly ok: true }>(
  file: StripedFile,
  { offset, length }: Extent,
  change: (locked: StripedFile) => Promise<R | Failure>,
): Promise<R | Failure> {
  const { pieces, ctx } = file
  if (ctx.guard !== undefined) {
    const changed = await withEnd(file, guarded => change({ ...file, ctx: guarded }))
    return changed.ok ? changed : explain(file, changed)
  }
  const touches = (index: number): boolean =>
    extents(pieces, index, offset, length).next().done !== true
  const reply = await withSharedEnd<R>(file, async lock =>
    pieces.children.every((child, index) => lock.covers(child) || !touches(index))
      ? change({ ...file, ctx: lock.guard(ctx) })
      : failure(Errno.ENOTCONN),
  )
  return reply.ok ? reply : explain(file, reply)
}

export async function writev(
  set: StripeSet,
  ctx: Ctx,
  args: FopArgs['writev'],
): Promise<Reply<'writev'>> {
  const file = await openFile(set, ctx, args.fd)
  if (!file.ok) return file
  if (((args.flags | args.fd.flags) & OpenFlag.DSYNC) !== 0) {
    const unsynced = await securePieces(file)
    if (unsynced !== undefined) return unsynced
  }
  if (!isAppend(args))
    return withRange(file, { offset: args.offset, length: args.data.length }, locked =>
      writeAt(locked, args),
    )
  // The lock does not keep the order of this client's own appends.
  const { inode } = args.fd
  const run = (): Promise<Reply<'writev'>> =>
    withEnd(file, guarded => append({ ...file, ctx: guarded }, args))
  const appended = set.appending.get(inode)?.then(run) ?? run()
  set.appending.set(inode, appended)
  return appended
}

/** A synchronous write stores only the pieces that it touches, but a new file is lost with any other. */
async function securePieces({ set, ctx, loc, pieces }: StripedFile): Promise<Failure | undefined> {
  if (set.durable.get(loc.inode) === true) return undefined
  const replies = await Promise.all(
    pieces.children.map(child => syncFile(set.self, ctx, child, loc.inode)),
  )
  // A deleted file may be reachable only through its open fds.
  const failed = replies.find(reply => reply !== undefined && !isAbsent(reply))
  if (failed === undefined) set.durable.set(loc.inode, true)
  return failed
}

async function writeAt(file: StripedFile, args: FopArgs['writev']): Promise<Reply<'writev'>> {
  const { fd, offset, data } = args
  const flags = inPlace(args.flags)
  let end = offset + data.length
  const range = { fd, offset, length: data.length }
  const changed = await changeRange(file, range, async (child, index, extent) => {
    const part = gather(file, index, extent, args)
    const request = { ...args, data: part.data, offset: extent.offset, flags, loan: part.loan }
    const reply = await child.writev(file.ctx, request)
    part.loan?.release()
    if (reply.ok && reply.written < extent.length)
      end = Math.min(end, toFile(file.pieces, index, extent.offset + reply.written))
    return reply
  })
  if (!changed.ok) return changed
  const { prestat, poststat, xdata } = changed
  return { ok: true, prestat, poststat, written: end - offset, xdata }
}

/** The data of one extent, copied only if it spans blocks. The caller releases the loan once. */
function gather(
  { set, pieces }: StripedFile,
  index: number,
  extent: Extent,
  { data, offset, loan }: FopArgs['writev'],
): { data: Buffer; loan: Loan | undefined } {
  const blocks = [...blocksOf(pieces, index, extent)]
  const covered = blocks.every(
    at => at.offset >= offset && at.offset + at.length <= offset + data.length,
  )
  assert(covered, 'a piece would get bytes from outside of the write')
  const slice = (block: Extent): Buffer =>
    data.subarray(block.offset - offset, block.offset - offset + block.length)
  if (blocks.length === 1) {
    loan?.keep()
    return { data: slice(blocks[0] as Extent), loan }
  }
  const memory = set.buffers.take(extent.length)
  for (const block of blocks) slice(block).copy(memory, block.position)
  let users = 1
  const keep = (): void => {
    users += 1
  }
  const release = (): void => {
    assert(users > 0, 'the buffer of a piece is released twice')
    if (--users === 0) set.buffers.give(memory)
  }
  return { data: memory.subarray(0, extent.length), loan: { keep, release } }
}

/**
 * Writes at the end of the file, block by block in order: a reader never sees a hole where a block
 * is still in flight, and a failure leaves a prefix. The caller holds the append lock.
 */
async function append(file: StripedFile, args: FopArgs['writev']): Promise<Reply<'writev'>> {
  // A stale replica's size would make it overwrite the append of the last lock holder.
  const prestat = await statFile(file, args.fd, fenceXdata(ReadFence.OWN_READS))
  if ('ok' in prestat) return prestat
  let written = 0
  let poststat = EMPTY_IATT
  let xdata: Dict | undefined
  for (const { offset, length } of spans(file.pieces, prestat.size, args.data.length)) {
    const data = args.data.subarray(written, written + length)
    const reply = await writeAt(file, { ...args, data, offset })
    if (!reply.ok && written === 0) return reply
    if (!reply.ok) break
    written += reply.written
    poststat = reply.poststat
    xdata ??= reply.xdata
    if (reply.written < length) break
  }
  return { ok: true, prestat, poststat, written, xdata }
}

export async function allocate<F extends 'fallocate' | 'discard' | 'zerofill'>(
  set: StripeSet,
  ctx: Ctx,
  fop: F,
  args: FopArgs[F],
): Promise<ChangeReply | Failure> {
  if ('flags' in args && (args.flags & ~FALLOCATE_MODES) !== 0) return failure(Errno.EOPNOTSUPP)
  if (args.length <= 0) return failure(Errno.EINVAL)
  const file = await openFile(set, ctx, args.fd)
  if (!file.ok) return file
  return withRange(file, args, locked =>
    changeRange(locked, args, (child, _, extent) =>
      child[fop as 'discard'](locked.ctx, { ...args, ...extent }),
    ),
  )
}
