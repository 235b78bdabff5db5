/**
 * In the xdata of an fsync: first wait for the writes that other clients have in flight on the file.
 * Replicate reads without a lock, so a read could otherwise come from a replica that such a write
 * has not reached, or will never reach. Rebalance needs this before it copies a file.
 */
export const WRITE_BARRIER = 'ashlar.write-barrier'
