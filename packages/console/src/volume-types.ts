/** The nine volume types, as the console names and explains them. */

import type { InventoryVolume, VolumeType } from '@ashlar/contract'

export interface TypeFacts {
  readonly label: string
  readonly description: string
  readonly redundancy: 'none' | 'replica' | 'disperse'
  readonly striped: boolean
  readonly distributed: boolean
}

/** Types with redundancy come first. */
export const VOLUME_TYPES: Readonly<Record<VolumeType, TypeFacts>> = {
  replicate: {
    label: 'Replicated',
    description: 'Every brick has every file. The usual choice.',
    redundancy: 'replica',
    striped: false,
    distributed: false,
  },
  'distributed-replicate': {
    label: 'Distributed replicated',
    description: 'Files are spread over replica sets, for more space than one disk has.',
    redundancy: 'replica',
    striped: false,
    distributed: true,
  },
  disperse: {
    label: 'Dispersed',
    description: 'Erasure coding: redundancy in less space, for large files.',
    redundancy: 'disperse',
    striped: false,
    distributed: false,
  },
  'distributed-disperse': {
    label: 'Distributed dispersed',
    description: 'Files are spread over disperse sets, for large archives.',
    redundancy: 'disperse',
    striped: false,
    distributed: true,
  },
  'striped-replicate': {
    label: 'Striped replicated',
    description: 'Each file is split over replica sets, so it can outgrow a brick.',
    redundancy: 'replica',
    striped: true,
    distributed: false,
  },
  'distributed-striped-replicate': {
    label: 'Distributed striped replicated',
    description: 'Files are spread over stripes of replica sets.',
    redundancy: 'replica',
    striped: true,
    distributed: true,
  },
  distribute: {
    label: 'Distributed',
    description: 'Each file is on one brick. A failed brick’s files are unavailable.',
    redundancy: 'none',
    striped: false,
    distributed: true,
  },
  stripe: {
    label: 'Striped',
    description: 'Each file is split over all bricks. A failed brick affects every file.',
    redundancy: 'none',
    striped: true,
    distributed: false,
  },
  'distributed-stripe': {
    label: 'Distributed striped',
    description: 'Files are spread over stripes. For scratch data.',
    redundancy: 'none',
    striped: true,
    distributed: true,
  },
}

export function hasRedundancy({ type }: InventoryVolume): boolean {
  return VOLUME_TYPES[type].redundancy !== 'none'
}

/** For example `2 × replica 3`, or `stripe 2 × replica 2 + arbiter`. */
export function describeTopology(volume: InventoryVolume): string {
  const { redundancy, striped, distributed } = VOLUME_TYPES[volume.type]
  const { distributeCount, replicaCount, arbiterCount, disperseCount, redundancyCount } = volume
  const factors = [
    distributed && String(distributeCount),
    striped && `stripe ${volume.stripeCount}`,
    redundancy === 'replica' &&
      `replica ${replicaCount - arbiterCount}${arbiterCount > 0 ? ' + arbiter' : ''}`,
    redundancy === 'disperse' && `disperse ${disperseCount - redundancyCount} + ${redundancyCount}`,
    redundancy === 'none' && !striped && 'brick',
  ]
  return factors.filter(Boolean).join(' × ')
}
