/**
 * The format of the pool's state. A feature that a supported release must not ignore raises the
 * format with `withFormat`. The format never goes down.
 */

/**
 * The format of release 0.5.0. Every server of a pool must read this format. State that was stored
 * in a lower format still opens, and gets this format with its next commit.
 */
export const FORMAT_MIN = 7

/** The newest format that this release reads. */
export const FORMAT_MAX = 7
