/** Redundancy: what a check must know about a replica or disperse set, and how it has a brick healed. */

import type { Ctx, Dict, Failure, Gfid, Inode, LookupReply } from '@ashlar/core'
import type { ChildMask, WindowDigest } from '@ashlar/formats'
import type { ChildSet } from '../child-set.ts'

export type Aspect = 'data' | 'metadata'

export interface Redundancy {
  readonly set: ChildSet
  /** Bricks hold fragments, not equal replicas. */
  readonly coded: boolean
  /** All but an arbiter. */
  readonly dataBricks: ChildMask
  /** So many bricks decide on an entry or on attributes. */
  readonly majority: number
  /** So many bricks have all data of a file. */
  readonly sources: number
  /** xdata that makes a lookup return the input of `standing`. */
  request(): Dict
  /**
   * `pending`: a changelog records a difference, and self-heal deals with it. A mask: nothing is
   * pending, and these bricks have an outdated version.
   */
  standing(replies: readonly LookupReply[]): 'pending' | ChildMask
  /**
   * The members whose window differs from that of the others; undefined if that cannot be told.
   * Without `replies`, only the digests are known.
   */
  outliers(
    windows: readonly (WindowDigest | undefined)[],
    members: ChildMask,
    replies?: readonly LookupReply[],
  ): ChildMask | undefined
  /** True if a pending heal cannot run, because it needs data that has failed its signature. */
  lacksIntactSource(replies: readonly LookupReply[]): boolean
  /** Records that `bricks` must be healed. The caller holds the inode's lock. */
  blame(ctx: Ctx, inode: Inode, aspect: Aspect, bricks: ChildMask): Promise<Failure | undefined>
  /** These two return why the heal has not succeeded. Without `aspect`, all that is pending is healed. */
  heal(gfid: Gfid, aspect?: Aspect): Promise<string | undefined>
  healName(directory: Gfid, name: string): Promise<string | undefined>
}
