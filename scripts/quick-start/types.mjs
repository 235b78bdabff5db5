// The volume types of `npm start -- --type NAME`: the arguments of `volume create`, and the number of bricks.

export const TYPES = new Map([
  ['distributed', { shape: '', bricks: 2 }],
  ['replicated', { shape: 'replica 3', bricks: 3 }],
  ['distributed-replicated', { shape: 'replica 3', bricks: 6 }],
  ['dispersed', { shape: 'disperse 6 redundancy 2', bricks: 6 }],
  ['distributed-dispersed', { shape: 'disperse 3 redundancy 1', bricks: 6 }],
  ['striped', { shape: 'stripe 2', bricks: 2 }],
  ['distributed-striped', { shape: 'stripe 2', bricks: 4 }],
  ['striped-replicated', { shape: 'stripe 2 replica 2', bricks: 4 }],
  ['distributed-striped-replicated', { shape: 'stripe 2 replica 2', bricks: 8 }],
])

/** The type `name`, or the default one. */
export function typeNamed(name = 'replicated') {
  const { shape, bricks } = TYPES.get(name)
  return { name, bricks, shape: shape.match(/\S+/g) ?? [], heals: /replica|disperse/.test(shape) }
}
