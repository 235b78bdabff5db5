import { expect, test } from 'vitest'
import { withReset } from '../../model/volume/brick-versions.ts'
import type { Brick } from '../../model/volume/volume.ts'
import { Inheritance } from './inheritance.ts'

const OLD = { id: 'v-client-2', peer: 'c', path: '/old', extra: [] } as unknown as Brick

test.each([
  ['replaced', { ...OLD, path: '/new' }],
  ['reset', withReset(OLD, 7)],
])('a %s brick has only its own drops', (_, next) => {
  const inheritance = new Inheritance()
  const poll = (brick: Brick, drops: number) =>
    inheritance.without([{ volume: { id: 'v' }, brick, drops }])[0]?.drops
  expect([poll(OLD, 0), poll(OLD, 1)]).toEqual([0, 1])
  expect([2, 2, 3, 0, 1].map(drops => poll(next, drops))).toEqual([0, 0, 1, 0, 1])
})
