/** The volume types of `ashlar demo --type NAME`. */

interface Topology {
  /** The arguments of `volume create` between the name and the bricks. */
  readonly topology: string
  readonly bricks: number
}

export const TYPES: ReadonlyMap<string, Topology> = new Map([
  ['distributed', { topology: '', bricks: 2 }],
  ['replicated', { topology: 'replica 3', bricks: 3 }],
  ['distributed-replicated', { topology: 'replica 3', bricks: 6 }],
  ['dispersed', { topology: 'disperse 6 redundancy 2', bricks: 6 }],
  ['distributed-dispersed', { topology: 'disperse 3 redundancy 1', bricks: 6 }],
  ['striped', { topology: 'stripe 2', bricks: 2 }],
  ['distributed-striped', { topology: 'stripe 2', bricks: 4 }],
  ['striped-replicated', { topology: 'stripe 2 replica 2', bricks: 4 }],
  ['distributed-striped-replicated', { topology: 'stripe 2 replica 2', bricks: 8 }],
])

export interface VolumeType {
  readonly name: string
  readonly bricks: number
  readonly topology: readonly string[]
  /** The volume survives the loss of a brick. */
  readonly heals: boolean
}

/** `name` must be a key of TYPES. */
export function typeNamed(name = 'replicated'): VolumeType {
  const { topology, bricks } = TYPES.get(name) as Topology
  const heals = /replica|disperse/.test(topology)
  return { name, bricks, topology: topology.match(/\S+/g) ?? [], heals }
}
