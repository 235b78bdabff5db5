/** What a restored or cloned brick must record about the bricks of its set that lack the snapshot. */

import type { EmptyBricks } from '@ashlar/xlators'
import { inSets } from '../../model/volume/topology.ts'
import { type Brick, setWidth, type Volume } from '../../model/volume/volume.ts'

export function blameOf(
  volume: Volume,
  brick: Brick,
  lacking: readonly string[],
): EmptyBricks | null {
  const set = inSets(volume.bricks, setWidth(volume)).find(each => each.includes(brick)) ?? []
  const children = set.map(({ id }) => id).filter(id => lacking.includes(id))
  if (children.length === 0) return null
  return volume.kind === 'disperse' ? { kind: 'disperse' } : { kind: 'replicate', children }
}
