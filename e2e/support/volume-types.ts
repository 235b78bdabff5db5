/** The volume types, each at a small size, and how `volume info` describes them. */

export interface VolumeType {
  readonly name: string
  /** The arguments of `volume create` between the name and the bricks. */
  readonly shape: readonly string[]
  readonly bricks: number
  readonly label: string
  readonly count: string
}

function type(name: string, shape: string, label: string, count: string): VolumeType {
  const bricks = Number(count.split(' ').at(-1))
  return { name, shape: shape === '' ? [] : shape.split(' '), bricks, label, count }
}

export const DISTRIBUTED = type('distributed', '', 'Distribute', '2')

// biome-ignore format: one line for each type
export const VOLUME_TYPES: readonly VolumeType[] = [
  DISTRIBUTED,
  type('replicated', 'replica 3', 'Replicate', '1 x 3 = 3'),
  type('distributed-replicated', 'replica 2', 'Distributed-Replicate', '2 x 2 = 4'),
  type('dispersed', 'disperse 3 redundancy 1', 'Disperse', '1 x (2 + 1) = 3'),
  type('distributed-dispersed', 'disperse 3 redundancy 1', 'Distributed-Disperse', '2 x (2 + 1) = 6'),
  type('striped', 'stripe 2', 'Stripe', '1 x 2 = 2'),
  type('distributed-striped', 'stripe 2', 'Distributed-Stripe', '2 x 2 = 4'),
  type('striped-replicated', 'stripe 2 replica 2', 'Striped-Replicate', '1 x 2 x 2 = 4'),
  type('distributed-striped-replicated', 'stripe 2 replica 2', 'Distributed-Striped-Replicate', '2 x 2 x 2 = 8'),
]
