/**
 * The barrier that rebalance needs on a replica set. Replicate reads without a lock, and learns of
 * another client's blame only after a second, so a read can come from a replica that lacks a write.
 */

import { Dict } from '@ashlar/core'

/** In the xdata of an fsync or setxattr; the value is a `Barrier`. */
export const BARRIER_KEY = 'ashlar.barrier'

export const Barrier = {
  /** This client's later reads include every change that other clients have begun before. */
  OWN_READS: 1,
  /** Also, no other client reads any longer from a replica that is stale now. fsync only. */
  ALL_READS: 2,
} as const

export function barrierXdata(barrier: (typeof Barrier)[keyof typeof Barrier]): Dict {
  return new Dict().setInt(BARRIER_KEY, barrier)
}
