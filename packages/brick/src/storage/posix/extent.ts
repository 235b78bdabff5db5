/**
 * The limit on file sizes. Offsets and sizes are numbers, which are exact up to 2^53 − 1. A brick
 * lets no file grow beyond that (8 PiB), and reports no larger size.
 */

export const FILE_BYTES_MAX = Number.MAX_SAFE_INTEGER

/** True if the range ends beyond the limit. */
export function isBeyond(offset: number, length = 0): boolean {
  return offset + length > FILE_BYTES_MAX
}

/** Clamps a range to the limit. */
export function within(offset: number, length: number): { offset: number; length: number } {
  const start = Math.min(offset, FILE_BYTES_MAX)
  return { offset: start, length: Math.min(length, FILE_BYTES_MAX - start) }
}
