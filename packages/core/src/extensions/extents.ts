/**
 * Iterates over a file's data, holes and preallocated ranges, for the heals, rebalance and the brick
 * move. It takes no lock: each caller's protocol covers the changes that clients make meanwhile.
 */

import { type ByteRange, decodeRanges, KEEP_SIZE, RESERVED_RANGES, Seek } from './seek-terms.ts'
import type { Ctx, Failure, FopArgs, Reply } from '../fops/fops.ts'
import { Dict } from '../base/dict.ts'
import { Errno } from '../base/errno.ts'
import type { Fd } from '../fops/fd.ts'
import type { Iatt } from '../base/iatt.ts'
import type { Subvolume } from '../xlator.ts'

const SECTOR_BYTES = 512
/** The smallest hole that a file system keeps. */
const ZERO_PAGE = Buffer.alloc(4096)
/** A file system allocates up to this for the last block and the xattrs of a file. */
const OVERHEAD_BYTES = 16 * 1024
/** A larger file is worth a request for its preallocated ranges in any case. */
const SMALL_FILE_BYTES = 1024 * 1024

export interface Extent {
  /** `reserved`: allocated by fallocate. It overlaps other extents, or lies beyond the size. */
  readonly kind: 'data' | 'hole' | 'reserved'
  readonly offset: number
  readonly length: number
}

/** Sends a seek to one open file. */
export type Seeker = (args: Omit<FopArgs['seek'], 'fd'>) => Promise<Reply<'seek'>> | Reply<'seek'>

type Usage = Pick<Iatt, 'size' | 'blocks'>

export interface ExtentQuery {
  /** A range is data if it is in any of these files. The first one's preallocation is reported. */
  readonly files: readonly [Seeker, ...Seeker[]]
  /** Of the first file. A stale block count can turn holes into data, but never the reverse. */
  readonly stat: Usage
  /** The whole file by default. */
  readonly start?: number
  readonly end?: number
  /** The longest data extent. */
  readonly maxBytes: number
  /**
   * The data of a sparse file is rounded outward to multiples of this divisor of `maxBytes`, which
   * saves requests. `extentsIn` finds the smaller holes.
   */
  readonly alignBytes?: number
}

export function seekerOf(subvolume: Subvolume, ctx: Ctx, fd: Fd): Seeker {
  return args => subvolume.seek(ctx, { fd, ...args })
}

export function isSparse({ blocks, size }: Usage): boolean {
  return blocks * SECTOR_BYTES < size
}

/** The file occupies more than its size explains. */
export function isOverallocated({ blocks, size }: Usage): boolean {
  return blocks * SECTOR_BYTES > size + OVERHEAD_BYTES
}

/**
 * Yields data and holes in order, and then the preallocated ranges, which punching a hole would
 * free again. A file that cannot seek is all data.
 */
export async function* extentsOf(query: ExtentQuery): AsyncGenerator<Extent> {
  const { files, stat, start = 0, end = Number.POSITIVE_INFINITY, maxBytes } = query
  // Preallocation can hide holes from the block count, and the caller would then fill them.
  const alignBytes = Math.min(query.alignBytes ?? 1, isSparse(stat) ? maxBytes : ZERO_PAGE.length)
  const size = Math.min(end, stat.size)
  const plain = stat.size <= SMALL_FILE_BYTES && !isSparse(stat) && !isOverallocated(stat)
  const first = plain ? undefined : await reservedPage(files[0], start)
  const preallocated = first !== undefined && (first.ranges.length > 0 || first.next > 0)

  for (let offset = start; offset < size;) {
    let [from, to] = preallocated || isSparse(stat) ? await nextData(files, offset) : [offset, size]
    from = from >= size ? size : Math.max(offset, from - (from % alignBytes))
    to = Math.min(size, Math.ceil(to / alignBytes) * alignBytes)
    if (from > offset) yield { kind: 'hole', offset, length: from - offset }
    for (; from < to; from += maxBytes)
      yield { kind: 'data', offset: from, length: Math.min(maxBytes, to - from) }
    offset = to
  }

  for (let offset = start; preallocated && offset < end;) {
    const { ranges, next } = await reservedPage(files[0], offset)
    for (const [from, length] of ranges)
      if (from < end) yield { kind: 'reserved', offset: from, length: Math.min(length, end - from) }
    if (next <= offset) break
    offset = next
  }
}

/** Divides data that was read in rounded extents into its holes, the pages of zeros, and the rest. */
export function extentsIn(data: Buffer): Extent[] {
  const extents: Extent[] = []
  for (let at = 0; at < data.length; at += ZERO_PAGE.length) {
    const end = Math.min(at + ZERO_PAGE.length, data.length)
    const kind = data.compare(ZERO_PAGE, 0, end - at, at, end) === 0 ? 'hole' : 'data'
    const offset = extents.at(-1)?.kind === kind ? (extents.pop() as Extent).offset : at
    extents.push({ kind, offset, length: end - offset })
  }
  return extents
}

/** Preallocates an extent of a copy. A file system without fallocate is no failure. */
export async function reserve(
  subvolume: Subvolume,
  ctx: Ctx,
  fd: Fd,
  { offset, length }: Extent,
): Promise<Failure | undefined> {
  const reply = await subvolume.fallocate(ctx, { fd, flags: KEEP_SIZE, offset, length })
  return reply.ok || reply.errno === Errno.EOPNOTSUPP ? undefined : reply
}

/** The first run of data in any of the files, from `offset` on. It is never empty. */
async function nextData(files: readonly Seeker[], offset: number): Promise<[number, number]> {
  const starts = await Promise.all(
    files.map(async seek => {
      const reply = await seek({ offset, what: Seek.DATA })
      if (reply.ok) return Math.max(offset, reply.offset)
      return reply.errno === Errno.ENXIO ? Number.POSITIVE_INFINITY : offset
    }),
  )
  const from = Math.min(...starts)
  if (from === Number.POSITIVE_INFINITY) return [from, from]
  const hole = await (files[starts.indexOf(from)] as Seeker)({ offset: from, what: Seek.HOLE })
  // A client can punch or truncate the run between the two requests.
  if (hole.ok || hole.errno === Errno.ENXIO)
    return [from, Math.max(from + SECTOR_BYTES, hole.ok ? hole.offset : 0)]
  return [from, Number.POSITIVE_INFINITY]
}

async function reservedPage(
  seek: Seeker,
  offset: number,
): Promise<{ ranges: readonly ByteRange[]; next: number }> {
  const xdata = new Dict().setInt(RESERVED_RANGES, 1)
  const reply = await seek({ offset, what: Seek.DATA, xdata })
  const ranges = reply.ok ? decodeRanges(reply.xdata) : undefined
  return reply.ok && ranges !== undefined ? { ranges, next: reply.offset } : { ranges: [], next: 0 }
}
