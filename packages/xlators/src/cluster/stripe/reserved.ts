/** Lists the preallocated ranges of a striped file, so that a migration can reserve them too. */

import {
  type ByteRange,
  type Ctx,
  decodeRanges,
  encodeRanges,
  Errno,
  failure,
  type FopArgs,
  RangeSet,
  type Reply,
} from '@ashlar/core'
import { onPieces, openFile } from './fan-out.ts'
import { blocksOf, toFile, toPiece } from './geometry.ts'
import type { StripeSet } from './stripe-set.ts'

/** One reply covers this many blocks of the file, from its first range on. */
const PAGE_BLOCKS = 1024

/** A seek with RESERVED_RANGES. Fails with EOPNOTSUPP unless the brick of each piece can list them. */
export async function listReserved(
  set: StripeSet,
  ctx: Ctx,
  args: FopArgs['seek'],
): Promise<Reply<'seek'>> {
  const file = await openFile(set, ctx, args.fd)
  if (!file.ok) return file
  const { pieces } = file
  const pages = await onPieces(file, async (child, index) => {
    const reply = await child.seek(file.ctx, {
      ...args,
      offset: toPiece(pieces, index, args.offset),
    })
    if (!reply.ok) return reply
    const ranges = decodeRanges(reply.xdata)
    if (ranges === undefined) return failure(Errno.EOPNOTSUPP)
    const first = ranges[0] === undefined ? Infinity : toFile(pieces, index, ranges[0][0])
    const next = reply.offset === 0 ? Infinity : toFile(pieces, index, reply.offset)
    return {
      ok: true,
      ranges,
      end: Math.min(next, first + PAGE_BLOCKS * pieces.blockSize),
    } as const
  })
  if ('ok' in pages) return pages
  const end = Math.min(...pages.map(page => page.end))
  const found = new RangeSet()
  for (const [index, { ranges }] of pages.entries()) {
    for (const [offset, length] of ranges) {
      for (const block of blocksOf(pieces, index, { offset, length })) {
        if (block.offset >= end) break
        found.add(block.offset, block.offset + block.length)
      }
    }
  }
  const ranges = found.take(args.offset, end).map(([from, to]): ByteRange => [from, to - from])
  return { ok: true, offset: end === Infinity ? 0 : end, xdata: encodeRanges(ranges) }
}
