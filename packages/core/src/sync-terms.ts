/** Keys in the xdata of an fsync, by which many files come to a brick's disk for the price of one. */

/** No user waits for it: it may be gathered with others (`posix_fsync`, posix-inode-fd-ops.c). */
export const SYNC_BATCHED = 'batch-fsync'
/** Of the root: the whole brick is to be flushed. The reply has it, too, as only our bricks understand it. */
export const SYNC_WHOLE_BRICK = 'ashlar.sync-brick'
