/** What follows from a volume's counts: its type, its usable space, and when a set is available. */

import type { Capacity, VolumeType } from '@ashlar/contract'
import {
  type Brick,
  distributeCount,
  isReplicated,
  setWidth,
  stripeWidth,
  type Volume,
} from './volume.ts'

const TYPES: Readonly<Record<Volume['kind'], readonly [single: VolumeType, several: VolumeType]>> =
  {
    distribute: ['distribute', 'distribute'],
    tier: ['distribute', 'distribute'],
    replicate: ['replicate', 'distributed-replicate'],
    disperse: ['disperse', 'distributed-disperse'],
    stripe: ['stripe', 'distributed-stripe'],
    'stripe-replicate': ['striped-replicate', 'distributed-striped-replicate'],
  }

export function typeOf(volume: Volume): VolumeType {
  return TYPES[volume.kind][distributeCount(volume) > 1 ? 1 : 0]
}

/** A set stores this many times the data of one of its bricks. */
export function dataBricksOfSet(volume: Volume): number {
  return volume.kind === 'disperse' ? volume.disperseCount - volume.redundancyCount : 1
}

/** The volume stores this many times the data of one of its bricks. */
export function dataBricksOf(volume: Volume): number {
  return distributeCount(volume) * stripeWidth(volume) * dataBricksOfSet(volume)
}

/** True if a set serves reads and writes while the bricks marked in `up` are online. */
export function isAvailable(volume: Volume, up: readonly boolean[]): boolean {
  const count = up.filter(Boolean).length
  if (!isReplicated(volume)) return count >= dataBricksOfSet(volume)
  const width = setWidth(volume)
  const type = volume.options.get('cluster.quorum-type') ?? (width > 2 ? 'auto' : 'none')
  if (type === 'auto' || volume.arbiterCount > 0) {
    return count * 2 > width || (count * 2 === width && up[0] === true)
  }
  const fixed = type === 'fixed' ? Number(volume.options.get('cluster.quorum-count') ?? 1) : 1
  return count >= Math.max(1, fixed)
}

/** The other brick of a pair: a replica set of two, in which either brick can serve alone. */
export function partnerOf(volume: Volume, brick: Brick): Brick | undefined {
  if (!isReplicated(volume) || setWidth(volume) !== 2 || !isAvailable(volume, [false, true]))
    return undefined
  return volume.bricks[volume.bricks.findIndex(({ id }) => id === brick.id) ^ 1]
}

/** Of parts that fill at the same rate, as the bricks of a set do: the smallest is the limit. */
export function limitedBy(parts: readonly (Capacity | null)[], factor: number): Capacity | null {
  const known = parts.filter(part => part !== null)
  if (known.length === 0) return null
  const totalBytes = Math.min(...known.map(part => part.totalBytes))
  const { freeBytes, usedBytes: used } = known.reduce((a, b) => (b.freeBytes < a.freeBytes ? b : a))
  const usedBytes = Math.min(used, totalBytes - freeBytes)
  return scaled({ totalBytes, usedBytes, freeBytes }, factor)
}

export function scaled(capacity: Capacity, factor: number): Capacity {
  return {
    totalBytes: Math.floor(capacity.totalBytes * factor),
    usedBytes: Math.floor(capacity.usedBytes * factor),
    freeBytes: Math.floor(capacity.freeBytes * factor),
  }
}

export function sumOf(parts: readonly Capacity[]): Capacity {
  const sum = (key: keyof Capacity): number => parts.reduce((total, part) => total + part[key], 0)
  return { totalBytes: sum('totalBytes'), usedBytes: sum('usedBytes'), freeBytes: sum('freeBytes') }
}

/** Groups of `width`, in order. */
export function inSets<T>(items: readonly T[], width: number): T[][] {
  const sets: T[][] = []
  for (let start = 0; start < items.length; start += width) {
    sets.push(items.slice(start, start + width))
  }
  return sets
}
