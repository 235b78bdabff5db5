/**
 * The read fence that rebalance, shard and stripe need on a replica set. Replicate reads without a lock, and learns of
 * another client's blame only after a second, so a read can come from a replica that lacks a write.
 */

import { crossing, Dict, extensionKey } from '@ashlar/core'

/** In the xdata of an fsync, setxattr, stat or fstat; the value is a `ReadFence`. A lookup with it goes to all replicas. */
export const READ_FENCE_KEY = extensionKey(
  'read-fence',
  crossing('each replica set of a stripe has its own stale replicas'),
)

export const ReadFence = {
  /** This client's later reads, and the stat itself, include every change that other clients have begun before. */
  OWN_READS: 1,
  /** Also, no other client reads any longer from a replica that is stale now. fsync only. */
  ALL_READS: 2,
} as const

export function fenceXdata(fence: (typeof ReadFence)[keyof typeof ReadFence]): Dict {
  return new Dict().setInt(READ_FENCE_KEY, fence)
}
