/** readv and seek. */

import {
  type Ctx,
  EMPTY_IATT,
  Errno,
  exceeds,
  type Failure,
  failure,
  type Fd,
  type FopArgs,
  type Iatt,
  type Reply,
  Seek,
  type Subvolume,
} from '@ashlar/core'
import { hasMigrationMark, mergeStats } from './attributes.ts'
import { onPieces, openFile, statFile, statPieces, type StripedFile } from './fan-out.ts'
import { blocksOf, extents, nextOwned, spans, toFile, toPiece } from './geometry.ts'
import type { StripeSet } from './stripe-set.ts'

/** The longest read, as on a brick. */
const READ_BYTES_MAX = 64 * 1024 * 1024
/** Requests to one sparse piece in search of a hole; then the end of the file is reported. */
const HOLE_SEEKS_MAX = 64

interface PieceRead {
  readonly ok: true
  /** Undefined if the range has no block of this piece. */
  readonly stat: Iatt | undefined
  /** The file offset of the first byte that the piece lacks; Infinity if it lacks none. */
  readonly lacksFrom: number
}

export async function readv(
  set: StripeSet,
  ctx: Ctx,
  args: FopArgs['readv'],
): Promise<Reply<'readv'>> {
  const file = await openFile(set, ctx, args.fd)
  if (!file.ok) return file
  const { fd, offset } = args
  let size = Math.max(0, Math.min(args.size, Number.MAX_SAFE_INTEGER - offset))
  if (exceeds(set.self.env, 'uncheckedReadBytes', size)) {
    const stat = await statFile(file, fd)
    if ('ok' in stat) return stat
    size = Math.max(0, Math.min(size, stat.size - offset, READ_BYTES_MAX))
  }
  const isPooled = exceeds(set.self.env, 'unpooledScratchBytes', size)
  const memory = isPooled ? set.buffers.take(size) : Buffer.allocUnsafe(size)
  const done = isPooled ? () => set.buffers.give(memory) : undefined
  const data = memory.subarray(0, size)

  const reads = await onPieces(file, (child, index) => readPiece(file, child, index, args, data))
  if ('ok' in reads) return reads
  const known = reads.map(read => read.stat)
  const full = size === args.size && reads.every(read => read.lacksFrom === Infinity)
  if (full && known.includes(undefined) && !known.some(hasMigrationMark))
    return { ok: true, data, stat: EMPTY_IATT, eof: false, done }

  const stats = await statPieces(file, fd, known)
  if ('ok' in stats) return stats
  const stat = mergeStats(file.pieces, stats)
  const end = Math.max(offset, Math.min(offset + size, stat.size))
  // A piece that ends before the file does has a hole there, or was read just before a write that
  // preceded the one that set this size. Reading it again avoids returning zeros for that write.
  const again = await onPieces<PieceRead>(file, (child, index) => {
    const read = reads[index] as PieceRead
    return read.lacksFrom < end ? readPiece(file, child, index, args, data) : read
  })
  if ('ok' in again) return again
  for (const [index, { lacksFrom }] of again.entries()) {
    if (lacksFrom >= end) continue
    for (const span of spans(file.pieces, lacksFrom, end - lacksFrom))
      if (span.index === index)
        data.fill(0, span.offset - offset, span.offset - offset + span.length)
  }
  return { ok: true, data: data.subarray(0, end - offset), stat, eof: end >= stat.size, done }
}

/** Reads the blocks of one piece into their places in `into`, up to the piece's end. */
async function readPiece(
  { ctx, pieces }: StripedFile,
  child: Subvolume,
  index: number,
  args: FopArgs['readv'],
  into: Buffer,
): Promise<PieceRead | Failure> {
  let stat: Iatt | undefined
  for (const extent of extents(pieces, index, args.offset, into.length)) {
    const reply = await child.readv(ctx, { ...args, offset: extent.offset, size: extent.length })
    if (!reply.ok) return reply
    const read = { offset: extent.offset, length: reply.data.length }
    for (const { offset, length, position } of blocksOf(pieces, index, read))
      reply.data.copy(into, offset - args.offset, position, position + length)
    reply.done?.()
    stat = reply.stat
    if (read.length < extent.length)
      return { ok: true, stat, lacksFrom: toFile(pieces, index, read.offset + read.length) }
  }
  return { ok: true, stat, lacksFrom: Infinity }
}

export async function seek(
  set: StripeSet,
  ctx: Ctx,
  { fd, offset, what }: FopArgs['seek'],
): Promise<Reply<'seek'>> {
  const file = await openFile(set, ctx, fd)
  if (!file.ok) return file
  const stat = await statFile(file, fd)
  if ('ok' in stat) return stat
  if (offset >= stat.size) return failure(Errno.ENXIO)
  const found = await onPieces(file, (child, index) =>
    seekPiece(file, child, index, { fd, offset, what, size: stat.size }),
  )
  if ('ok' in found) return found
  const nearest = Math.min(stat.size, ...found.map(reply => reply.offset))
  return what === Seek.DATA && nearest === stat.size
    ? failure(Errno.ENXIO)
    : { ok: true, offset: nearest }
}

/**
 * The file offset of the next data or hole in the blocks of one piece, or `size` if there is none.
 */
async function seekPiece(
  { ctx, pieces }: StripedFile,
  child: Subvolume,
  index: number,
  { fd, offset, what, size }: { fd: Fd; offset: number; what: number; size: number },
): Promise<Reply<'seek'>> {
  let from = nextOwned(pieces, index, offset)
  for (let seeks = 0; from < size && seeks < HOLE_SEEKS_MAX; seeks++) {
    const reply = await child.seek(ctx, { fd, offset: toPiece(pieces, index, from), what })
    if (!reply.ok && reply.errno !== Errno.ENXIO) return reply
    if (!reply.ok) return { ok: true, offset: what === Seek.DATA ? size : from }
    const found = toFile(pieces, index, reply.offset)
    from = nextOwned(pieces, index, found)
    // A sparse piece also has holes where the blocks of the other pieces are.
    if (what === Seek.DATA || from === found) return { ok: true, offset: from }
  }
  return { ok: true, offset: size }
}
