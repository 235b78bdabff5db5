/**
 * Locks that say that what they lock is being changed: keys in the xdata of inodelk and entrylk, between our clients and
 * our bricks. While such a lock of a file is held the brick itself takes the file for dirty. Given back clean, no
 * counter was ever written; when it is not, or the client or the brick is lost, the brick raises the file's dirty counter.
 * Of names that are locked it raises the counter of their directory, and only when the client is lost. To bricks of
 * GlusterFS a client sends a file's counter before its first change and after its last one
 * (`afr_changelog_pre_op`, xlators/cluster/afr/src/afr-transaction.c).
 */

/** In the request for a lock: the file will be changed under it, or names of the directory (entrylk). */
export const LOCK_CHANGES = 'ashlar.lock-changes'
/** In the release of such a lock: all copies have what was changed, on their disks. */
export const LOCK_CLEAN = 'ashlar.lock-clean'
/** In a question for the number of dirty files: without those that are dirty for such a lock alone. */
export const WITHOUT_LOCKED = 'ashlar.without-locked'
/** Beside the dirty counter in the answer to a lookup: the brick's machine went down while the file was being written. */
export const COPY_TORN = 'ashlar.copy-torn'
