/**
 * Every bound on the age of state that a client uses without a request to a brick, in milliseconds.
 * docs/consistency.md promises their sum. The options `md-cache-timeout`, `cache-timeout`,
 * `attribute-timeout` and `entry-timeout` add those that an operator chooses, and the entry lease has
 * its own (names-lease.ts).
 */

/**
 * Attributes and contents in the listing cache. A longer md-cache timeout relies on upcalls, which
 * bricks need not send for files that were only listed.
 */
export const LISTED_MS_MAX = 1000
/** A page that distribute has prefetched. Its age counts towards `LISTED_MS_MAX`. */
export const PREFETCHED_PAGE_MS_MAX = 500
/** A batch of entries that the FUSE bridge has not yet returned to the kernel. */
export const DIRECTORY_BATCH_MS_MAX = 1000
/** The attributes that shard uses for the replies of reads and writes. */
export const SHARD_ATTRIBUTES_MS_MAX = 1000

/** Distribute's finding that no subvolume has a name. */
export const ABSENT_NAME_MS_MAX = 1000
/** The volume's commit hash. Rebalance waits longer after changing it. */
export const COMMIT_HASH_MS_MAX = 1000
/** Replicate's finding that a set has nothing to heal, from the time of the request. */
export const IN_SYNC_MS_MAX = 1000
/** Replicate's choice of an inode's good replicas, while the set is not known to be in sync. */
export const OUT_OF_SYNC_MS_MAX = 1000

/** A write is expected to reach the bricks within this time of its timestamp: a clock's error and a ping timeout. */
export const LATE_WRITE_MS = 120_000
/** The kernel's pages of a file, if neither a watch nor the attributes prove them current (content-age.ts). */
export const UNPROVEN_PAGES_MS_MAX = 500

/** How long the kernel may cache an object that the bricks watch (change-watch.ts). */
export const WATCHED_CACHE_MS = 600_000
/** The kernel must not cache the reply to a request that has taken longer, because it can be as old as the request. */
export const REQUEST_MS_MAX = 1000
/** No reply is older than this, so an object without a change for so long may get the long timeout. */
export const QUIET_MS = REQUEST_MS_MAX + LISTED_MS_MAX + DIRECTORY_BATCH_MS_MAX
