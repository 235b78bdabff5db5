/** The registry of reserved entries in the root directory of a brick or volume. */

import { type Gfid, parseGfid, ROOT_GFID } from '../base/gfid.ts'
import type { Loc } from './loc.ts'

/** Self-heal parks inodes in a directory whose name starts so. Crawls and rebalance skip it. */
export const ANONYMOUS_INODE_PREFIX = '.glusterfs-anonymous-inode'

/** features/shard stores blocks here, and hides it. Heal and rebalance treat it as any directory. */
export const SHARD_DIRECTORY = '.shard'
export const SHARD_DIRECTORY_GFID = parseGfid('be318638-e8a0-4c6d-977d-7a937aa84806') as Gfid

/** On a secondary of geo-replication: holds objects between the two halves of a rename. */
export const STAGING_DIRECTORY = '.geo-replication-staging'

/** The file system's own directory, which has no gfid, if the brick is a mount point. */
export const LOST_AND_FOUND = 'lost+found'

/** True for the brick's own directory. No client sees it, and a brick move does not copy it. */
export function isBrickEntry(parent: Gfid, name: string): boolean {
  return parent === ROOT_GFID && name === '.glusterfs'
}

/** True for the root's entries that replicate shows only to internal clients, and does not heal. */
export function isInternalEntry(name: string): boolean {
  return name === '.landfill' || name.startsWith(ANONYMOUS_INODE_PREFIX)
}

/**
 * True for `/.shard` and its entries, for which ENOENT must be certain. A missing block reads as zeros,
 * a write creates it again, and a truncate leaves it behind.
 */
export function needsCertainAbsence({ pargfid, name }: Pick<Loc, 'pargfid' | 'name'>): boolean {
  return pargfid === SHARD_DIRECTORY_GFID || (pargfid === ROOT_GFID && name === SHARD_DIRECTORY)
}

/** True for an entry that a brick, a translator or a service creates for itself. */
export function isReservedEntry(parent: Gfid, name: string): boolean {
  if (parent !== ROOT_GFID) return false
  if (name === SHARD_DIRECTORY || name === STAGING_DIRECTORY) return true
  return isBrickEntry(parent, name) || isInternalEntry(name)
}
