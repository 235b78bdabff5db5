/** The arguments of seek and fallocate, and Ashlar's query of preallocated ranges. */

import { Dict } from '../base/dict.ts'
import { confined, extensionKey } from '../base/extension-keys.ts'

/** The `what` of a seek. */
export const Seek = { DATA: 0, HOLE: 1 } as const
/** In the `flags` of a fallocate: FALLOC_FL_KEEP_SIZE. */
export const KEEP_SIZE = 1

/**
 * Seek xdata: instead of seeking, list ranges from the offset on that are allocated but not written.
 * A seek reports these as holes, and they can lie beyond the end of the file. The reply's offset is
 * where the list continues, or 0 at its end. A brick that cannot list them ignores the key.
 */
export const RESERVED_RANGES = extensionKey(
  'reserved-ranges',
  confined('the offsets are those of one piece'),
)

export type ByteRange = readonly [offset: number, length: number]

const RANGE_BYTES = 16

/** The xdata of a reply to RESERVED_RANGES. */
export function encodeRanges(ranges: readonly ByteRange[]): Dict {
  const bytes = Buffer.alloc(ranges.length * RANGE_BYTES)
  for (const [i, value] of ranges.flat().entries()) bytes.writeBigUInt64BE(BigInt(value), 8 * i)
  return new Dict().setBytes(RESERVED_RANGES, bytes)
}

/** Undefined if the brick has ignored the key. */
export function decodeRanges(xdata: Dict | undefined): ByteRange[] | undefined {
  const bytes = xdata?.getBytes(RESERVED_RANGES)
  if (bytes === undefined) return undefined
  const word = (i: number): number => Number(bytes.readBigUInt64BE(8 * i))
  const length = Math.floor(bytes.length / RANGE_BYTES)
  return Array.from({ length }, (_, i) => [word(2 * i), word(2 * i + 1)])
}
