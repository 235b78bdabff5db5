/** The usable space of a volume and its sets, from the file systems of its bricks. */

import type { Capacity } from '@ashlar/contract'
import { dataBricksOfSet, inSets, limitedBy, scaled, sumOf } from '../../model/volume/topology.ts'
import { isArbiter, setWidth, stripeWidth, type Volume } from '../../model/volume/volume.ts'

/** `key` is unique in the pool. */
export interface Filesystem extends Capacity {
  readonly key: string
}

export interface UsableSpace {
  readonly sets: readonly (Capacity | null)[]
  readonly volume: Capacity | null
}

/** `filesystems` is in the order of the bricks. Data bricks on one file system share it equally. */
export function usableSpace(
  volume: Volume,
  filesystems: readonly (Filesystem | undefined)[],
): UsableSpace {
  const ofData = filesystems.map((each, index) => (isArbiter(volume, index) ? undefined : each))
  const sharers = new Map<string | undefined, number>()
  for (const each of ofData) sharers.set(each?.key, (sharers.get(each?.key) ?? 0) + 1)
  const shares = ofData.map(each =>
    each === undefined ? null : scaled(each, 1 / (sharers.get(each.key) ?? 1)),
  )
  const sets = inSets(shares, setWidth(volume)).map(set => limitedBy(set, dataBricksOfSet(volume)))
  if (sets.includes(null)) return { sets, volume: null }
  const width = stripeWidth(volume)
  return {
    sets,
    volume: sumOf(inSets(sets, width).flatMap(stripe => limitedBy(stripe, width) ?? [])),
  }
}
