/**
 * ChangedRanges: the parts of a file that one brick has changed since the file was last clean there.
 * It has one form on the disk and on the wire. The brick's `features/index/changed` states the invariant.
 */

import { type Range, RangeSet } from '@ashlar/core'

/** A record has at most 32 KiB of bits. A larger file gets larger ranges. */
const RANGES_MAX = 2 ** 18
/** Offsets of the header's fields: three big-endian doubles and a byte. One bit for each range follows. */
const [RANGE_BYTES_AT, VERSION_AT, TAIL_AT, FLAGS_AT, BITS_AT] = [0, 8, 16, 24, 25]
const [HEALING, PINNED] = [1, 2]

/** The part of `ChangedRanges.bytes` that an update has altered. */
export type Altered = Range | undefined

export class ChangedRanges {
  readonly bytes: Buffer
  /** Each write reads the header, and Buffer's own methods would check their arguments. */
  readonly #header: DataView

  private constructor(bytes: Buffer) {
    this.bytes = bytes
    this.#header = new DataView(bytes.buffer, bytes.byteOffset, BITS_AT)
  }

  /** The record of a clean file of `size` bytes. */
  static none(size: number, version: number, rangeBytesMin: number): ChangedRanges {
    let rangeBytes = rangeBytesMin
    while (size > rangeBytes * RANGES_MAX) rangeBytes *= 2
    const bytes = Buffer.alloc(lengthFor(size, rangeBytes))
    bytes.writeDoubleBE(rangeBytes, RANGE_BYTES_AT)
    bytes.writeDoubleBE(version, VERSION_AT)
    bytes.writeDoubleBE(size, TAIL_AT)
    return new ChangedRanges(bytes)
  }

  /** Undefined if the bytes are malformed or cut short. */
  static decode(bytes: Buffer): ChangedRanges | undefined {
    if (bytes.length < BITS_AT || bytes.length > BITS_AT + RANGES_MAX / 8) return undefined
    const record = new ChangedRanges(bytes)
    const { rangeBytes, tail, version } = record
    const isValid = [rangeBytes - 1, tail, version].every(n => Number.isSafeInteger(n) && n >= 0)
    return isValid && bytes.length >= lengthFor(tail, rangeBytes) ? record : undefined
  }

  get rangeBytes(): number {
    return this.#header.getFloat64(RANGE_BYTES_AT)
  }

  /** The data version of disperse at which the file was clean; 0 for a replica. */
  get version(): number {
    return this.#header.getFloat64(VERSION_AT)
  }

  /** The smallest size that the file has had. Everything beyond counts as changed, so an append needs no update. */
  get tail(): number {
    return this.#header.getFloat64(TAIL_AT)
  }

  /** A heal has changed the file, and has not ended. */
  get isHealing(): boolean {
    return (this.bytes.readUInt8(FLAGS_AT) & HEALING) !== 0
  }

  setHealing(isHealing: boolean): Altered {
    return this.#setFlag(HEALING, isHealing)
  }

  /** Another replica may lack these changes, even if the changelog has been cleared since. */
  get isPinned(): boolean {
    return (this.bytes.readUInt8(FLAGS_AT) & PINNED) !== 0
  }

  setPinned(isPinned: boolean): Altered {
    return this.#setFlag(PINNED, isPinned)
  }

  /** `length` is Infinity for a truncation. */
  add(offset: number, length: number): Altered {
    const { bytes, rangeBytes, tail } = this
    const start = Math.max(0, offset)
    if (start >= tail) return undefined
    if (length === Number.POSITIVE_INFINITY) return [TAIL_AT, bytes.writeDoubleBE(start, TAIL_AT)]
    let altered: Altered
    const end = Math.ceil(Math.min(tail, start + length) / rangeBytes)
    for (let range = Math.floor(start / rangeBytes); range < end; range++) {
      if (this.#has(range)) continue
      const at = BITS_AT + (range >> 3)
      bytes[at] = (bytes[at] as number) | (1 << (range & 7))
      altered = [altered?.[0] ?? at, at + 1]
    }
    return altered
  }

  /** The changed bytes before `tail`, in ascending order. */
  *runs(): Generator<Range> {
    const { rangeBytes, tail } = this
    for (let range = 0; range * rangeBytes < tail; range++) {
      const start = range * rangeBytes
      while (this.#has(range)) range += 1
      if (range * rangeBytes > start) yield [start, Math.min(tail, range * rangeBytes)]
    }
  }

  #setFlag(flag: number, isSet: boolean): Altered {
    const before = this.bytes.readUInt8(FLAGS_AT)
    const flags = isSet ? before | flag : before & ~flag
    return flags === before ? undefined : [FLAGS_AT, this.bytes.writeUInt8(flags, FLAGS_AT)]
  }

  #has(range: number): boolean {
    return ((this.bytes[BITS_AT + (range >> 3)] ?? 0) & (1 << (range & 7))) !== 0
  }
}

function lengthFor(size: number, rangeBytes: number): number {
  return BITS_AT + Math.ceil(size / rangeBytes / 8)
}

/** The parts of a file in which its bricks can differ. */
export interface HealScope {
  /** Disjoint, ascending, and before `tail`. */
  readonly runs: readonly Range[]
  /** Everything from here on. */
  readonly tail: number
}

export const WHOLE_FILE: HealScope = { runs: [], tail: 0 }

/** The union of one or more records, rounded outward to multiples of `alignBytes`. */
export function scopeOf(records: readonly ChangedRanges[], alignBytes = 1): HealScope {
  const floor = (offset: number): number => offset - (offset % alignBytes)
  const tail = floor(Math.min(...records.map(record => record.tail)))
  const runs = new RangeSet()
  for (const [start, end] of records.flatMap(record => [...record.runs()]))
    runs.add(floor(start), Math.min(tail, floor(end + alignBytes - 1)))
  return { runs: runs.list(), tail }
}

/** The bytes of the scope in a file of `size` bytes. */
export function bytesIn({ runs, tail }: HealScope, size: number): number {
  return runs.reduce((sum, [start, end]) => sum + end - start, Math.max(0, size - tail))
}
