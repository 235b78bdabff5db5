/** The headline figures that the pool and a server have in common. */

import { type Capacity, type InventoryPool, sizeText } from '@ashlar/contract'
import { formatNumber } from '../format.ts'
import { CapacityBar } from './capacity-bar.tsx'
import { Stat } from './stat.tsx'

type BrickCounts = Pick<InventoryPool['counts'], 'bricks' | 'bricksOnline' | 'bricksStopped'>

/** The bricks of a volume that is not started are not missing. */
export function describeBricks({ bricks, bricksOnline, bricksStopped }: BrickCounts): string {
  const parts = [
    bricks > bricksStopped && `${bricksOnline} of ${bricks - bricksStopped} online`,
    bricksStopped > 0 && `${bricksStopped} in stopped volumes`,
  ]
  return parts.filter(Boolean).join(', ') || 'None'
}

export function BricksStat({ counts }: { counts: BrickCounts }) {
  return (
    <Stat label="Bricks" value={formatNumber(counts.bricks)}>
      {counts.bricks > 0 && describeBricks(counts)}
    </Stat>
  )
}

export function RawSpaceStat({ capacity }: { capacity: Capacity }) {
  const known = capacity.totalBytes > 0
  return (
    <Stat label="Raw space" value={known ? `${sizeText(capacity.freeBytes)} free` : '–'}>
      {known ? <CapacityBar capacity={capacity} /> : 'No brick or storage has been measured'}
    </Stat>
  )
}
