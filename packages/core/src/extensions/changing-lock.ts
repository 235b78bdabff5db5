/**
 * Change-intent locks: xdata keys of inodelk and entrylk between Ashlar clients and bricks, which
 * replace the pre-op.
 *
 * While such an inode lock is held, the brick treats the file as dirty. A clean unlock writes no
 * counter at all. After an unclean unlock, a client disconnect or a brick crash, the brick
 * increments the file's dirty counter. For an entry lock it increments the directory's counter, and
 * only if the client disconnects. With GlusterFS bricks the client sends an explicit pre-op and
 * post-op instead (`afr_changelog_pre_op`, xlators/cluster/afr/src/afr-transaction.c).
 */

import { confined, extensionKey, OF_CHANGELOG } from '../base/extension-keys.ts'

/** In a lock request: the holder will modify the file or, for entrylk, the directory's entries. */
export const LOCK_CHANGES = extensionKey('lock-changes', OF_CHANGELOG)
/** In an unlock request: the changes are durable on all replicas. */
export const LOCK_CLEAN = extensionKey('lock-clean', OF_CHANGELOG)
/** In a query of an index's count: exclude inodes that it lists only for a change in progress. */
export const WITHOUT_LOCKED = extensionKey('without-locked', OF_CHANGELOG)
/**
 * In a lookup. The reply has 1 if the inode's only dirty mark of cluster/disperse is that of a
 * client which still holds its lock, and otherwise 0.
 */
export const MARK_HELD = extensionKey(
  'mark-held',
  confined("it concerns one fragment's dirty mark"),
)
/**
 * In a lookup reply, next to the dirty counter: the brick's machine crashed while the file was
 * being written.
 */
export const COPY_TORN = extensionKey('copy-torn', OF_CHANGELOG)
