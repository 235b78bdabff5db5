/**
 * An inode's attributes when no replica that replied is good for both data and metadata. Every reply
 * takes them from here: the kernel sends no read beyond the size that any of them has reported.
 */

import type { Iatt } from '@ashlar/core'
import { type ChildMask, first, has, indices, NO_CHILDREN } from '@ashlar/formats'
import type { InodeState } from './inode-state.ts'
import type { ReplicaSet } from './replica-set.ts'

/** Joins the owner and mode of one replica with the size of another. `done` have replied. */
export function joinAttributes(
  { dataBricks, arbiter }: ReplicaSet,
  state: Pick<InodeState, 'data' | 'metadata' | 'accusedMetadata'>,
  done: ChildMask,
  statOf: (index: number) => Iatt,
): Iatt {
  const holders = done & dataBricks
  const described = done & state.metadata
  const asksArbiter =
    described === NO_CHILDREN && has(done, arbiter) && !has(state.accusedMetadata, arbiter)
  const stat = statOf(asksArbiter ? arbiter : first(described || holders || done)).clone()
  if (!stat.isRegular) return stat
  // Without a good replica, a smaller size would hide a split-brain in which one side is empty.
  const sized = done & state.data
  const [longest = stat] = indices(sized || holders)
    .map(statOf)
    .sort((one, other) => other.size - one.size)
  stat.size = longest.size
  stat.blocks = longest.blocks
  // The good replica may be down. With size 0 a program would see an empty file instead of EIO.
  if (sized === NO_CHILDREN && holders !== dataBricks) stat.size ||= 1
  return stat
}
