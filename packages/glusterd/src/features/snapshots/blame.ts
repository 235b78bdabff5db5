/** What a restored or cloned brick must record about the bricks of its set that lack the snapshot. */

import type { EmptyBricks } from '@ashlar/brick'
import { inSets } from '../../model/volume/topology.ts'
import { type Brick, setWidth, type Volume } from '../../model/volume/volume.ts'

/**
 * An empty replica blames itself, or it would serve an empty volume while the others are down. The
 * empty bricks of a disperse set are too few to serve anything.
 */
export function blameOf(
  volume: Volume,
  brick: Brick,
  lacking: readonly string[],
): EmptyBricks | null {
  const set = inSets(volume.bricks, setWidth(volume)).find(each => each.includes(brick)) ?? []
  const children = set.map(({ id }) => id).filter(id => lacking.includes(id))
  // A set that was added after the snapshot starts empty, as it did then.
  if (children.length === 0 || children.length === set.length) return null
  if (volume.kind !== 'disperse') return { kind: 'replicate', children }
  return lacking.includes(brick.id) ? null : { kind: 'disperse' }
}
