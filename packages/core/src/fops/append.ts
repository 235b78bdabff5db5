/**
 * Whether a write is an append. O_APPEND on the fd or in the write's own flags makes it one; the
 * brick then ignores the offset, so that appends from several clients never overwrite each other.
 */

import { type FopArgs, OpenFlag } from './fops.ts'

/**
 * Bit in a write's flags: write at the given offset regardless of O_APPEND. Set for page cache
 * write-back, after fcntl has cleared O_APPEND, and by translators that compute offsets themselves.
 * No open flag uses this bit. protocol/client sends it to Ashlar bricks only.
 */
export const WRITE_IN_PLACE = 0x4000_0000

export function isAppend({ fd, flags }: Pick<FopArgs['writev'], 'fd' | 'flags'>): boolean {
  return (flags & WRITE_IN_PLACE) === 0 && ((fd.flags | flags) & OpenFlag.APPEND) !== 0
}

/** Returns the flags of a write that must land at its offset. */
export function inPlace(flags: number): number {
  return (flags & ~OpenFlag.APPEND) | WRITE_IN_PLACE
}
