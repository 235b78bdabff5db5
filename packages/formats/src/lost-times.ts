/**
 * The one rule for when an old ctime proves that a file's data is unchanged. A power failure can keep
 * an overwrite, even a synced one, without the times that it set: ext4's fdatasync stores no times.
 */

/** A virtual xattr of a brick: the second of its first start after its last power failure, or 0. */
export const TIMES_LOST_KEY = 'glusterfs.ashlar.times-lost-at'

/** In the xdata of an fstat. The reply has it only if the brick has created the file after its last power failure. */
export const NEWER_THAN_LOSS = 'glusterfs.ashlar.newer-than-loss'

/** In place of the second of `TIMES_LOST_KEY` if it is unknown. It is later than any copy. */
export const UNKNOWN_LOSS = 2 ** 40

/** True if the times of a brick show every change from the second `since` on. */
export function timesShowChanges(since: number, lostAt: number): boolean {
  return lostAt === 0 || lostAt < since
}
