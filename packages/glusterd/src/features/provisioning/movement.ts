/** Estimates the data that a rebalance moves to new bricks, from the sizes of the file systems. */

import type { Capacity, ExpectedMove } from '@ashlar/contract'
import { expectedMovement } from '@ashlar/xlators'
import { isOn } from '../../model/volgen/switches.ts'
import { inSets, limitedBy } from '../../model/volume/topology.ts'
import { stripeWidth, type Volume } from '../../model/volume/volume.ts'
import { type Filesystem, usableSpace } from '../inventory/capacity.ts'

const WEIGHTED = 'cluster.weighted-rebalance'

/**
 * `filesystems`: those of the volume's bricks, and then those of the new ones.
 * Returns null if the size of a subvolume is unknown.
 */
export function expectedMove(
  volume: Volume,
  filesystems: readonly (Filesystem | undefined)[],
): ExpectedMove | null {
  const { options, bricks } = volume
  const before = usableSpace(volume, filesystems.slice(0, bricks.length))
  const after = usableSpace(volume, filesystems)
  if (before.volume === null || after.sets.some(set => !set?.totalBytes)) return null
  const isWeighted = !options.has(WEIGHTED) || isOn(options, WEIGHTED)
  const weights = (sets: readonly (Capacity | null)[]): number[] =>
    inSets(sets, stripeWidth(volume)).map(stripe =>
      isWeighted ? (limitedBy(stripe, 1) as Capacity).totalBytes : 1,
    )
  const { spread, concentrated } = expectedMovement(weights(before.sets), weights(after.sets))
  const share = isOn(options, 'features.shard') ? concentrated : spread
  const { usedBytes } = before.volume
  return {
    share,
    bytes: Math.round(share * usedBytes),
    bytesMax: Math.round(concentrated * usedBytes),
  }
}
