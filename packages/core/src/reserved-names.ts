/** The registry of reserved entries in the root directory of a brick or volume. */

import { type Gfid, ROOT_GFID } from './gfid.ts'

/** Self-heal parks inodes in a directory whose name starts so. Crawls and rebalance skip it. */
export const ANONYMOUS_INODE_PREFIX = '.glusterfs-anonymous-inode'

/** True for the brick's own directory. No client sees it, and a brick move does not copy it. */
export function isBrickEntry(parent: Gfid, name: string): boolean {
  return parent === ROOT_GFID && name === '.glusterfs'
}

/** True for the root's entries that replicate shows only to internal clients, and does not heal. */
export function isInternalEntry(name: string): boolean {
  return name === '.landfill' || name.startsWith(ANONYMOUS_INODE_PREFIX)
}
