/**
 * The xdata of the xattrop that blames a replica for a change which it has failed. A consumer of the
 * journal may have read the range from that replica meanwhile, so the brick records it again.
 */

import { Dict } from '../base/dict.ts'
import { extensionKey, OF_CHANGELOG } from '../base/extension-keys.ts'

const MISSED_RANGE = extensionKey('missed-range', OF_CHANGELOG)
const NUMBER_BYTES = 8

export interface MissedRange {
  readonly start: number
  /** Infinity: up to the end of the file. */
  readonly end: number
}

export function encodeMissedRange({ start, end }: MissedRange): Dict {
  const bytes = Buffer.allocUnsafe(2 * NUMBER_BYTES)
  bytes.writeDoubleBE(start, 0)
  bytes.writeDoubleBE(end, NUMBER_BYTES)
  return new Dict().setBytes(MISSED_RANGE, bytes)
}

/** Undefined if the key is absent or malformed. */
export function missedRangeIn(xdata: Dict | undefined): MissedRange | undefined {
  const bytes = xdata?.getBytes(MISSED_RANGE)
  if (bytes?.length !== 2 * NUMBER_BYTES) return undefined
  const [start, end] = [bytes.readDoubleBE(0), bytes.readDoubleBE(NUMBER_BYTES)]
  const isEnd = Number.isSafeInteger(end) || end === Number.POSITIVE_INFINITY
  return Number.isSafeInteger(start) && isEnd && start >= 0 && end > start
    ? { start, end }
    : undefined
}
