/** Estimates the data that a rebalance moves. It does no I/O. */

import type { Capacity, ExpectedMove } from '@ashlar/contract'
import { expectedMovement } from '@ashlar/xlators'
import { isOn } from '../../model/volgen/switches.ts'
import { inSets, limitedBy } from '../../model/volume/topology.ts'
import { stripeWidth, type Volume } from '../../model/volume/volume.ts'
import { type Filesystem, usableSpace } from '../inventory/capacity.ts'

const WEIGHTED = 'cluster.weighted-rebalance'

/**
 * `filesystems`: those of the volume's bricks, and then those of any new ones. `data`: the usable
 * bytes of the volume's files in each present subvolume, where they could be measured.
 * Returns null if too little is known.
 */
export function expectedMove(
  volume: Volume,
  filesystems: readonly (Filesystem | undefined)[],
  data: readonly (number | undefined)[],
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
  const upperBound = data.includes(undefined)
  const total = upperBound ? before.volume.usedBytes : sum(data)
  const estimate = (share: number, shareMax: number): ExpectedMove => ({
    share,
    bytes: Math.round(share * total),
    bytesMax: Math.round(shareMax * total),
    ...(upperBound && { upperBound }),
  })
  if (filesystems.length > bricks.length) {
    const { spread, concentrated } = expectedMovement(weights(before.sets), weights(after.sets))
    return estimate(isOn(options, 'features.shard') ? concentrated : spread, concentrated)
  }
  if (data.every(bytes => bytes === undefined)) return null
  // Data moves to the subvolumes that have less than their part. A new one is quick to measure.
  const due = weights(before.sets).map((weight, _, all) => (total * weight) / sum(all))
  const lacking = sum(due.map((bytes, n) => Math.max(0, bytes - (data[n] ?? bytes))))
  return estimate(total === 0 ? 0 : lacking / total, 1)
}

function sum(numbers: readonly (number | undefined)[]): number {
  return numbers.reduce<number>((total, each) => total + (each ?? 0), 0)
}
