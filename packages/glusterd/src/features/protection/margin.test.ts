import { expect, test } from 'vitest'
import type { Volume } from '../../model/volume/volume.ts'
import { marginOf } from './margin.ts'

const replica = (replicaCount: number) => ({ kind: 'replicate', replicaCount })
const DISPERSE = { kind: 'disperse', disperseCount: 6, redundancyCount: 2 }

// A letter is a domain. `-`: the brick is down. `+`: it lists pending heals. `?`: their number is unknown.
test.each([
  ['a b', 0, { kind: 'distribute', replicaCount: 1 }],
  ['a b c', 1, replica(3)],
  ['a b b', 0, replica(3)],
  ['a b c-', 0, replica(3)],
  ['a- b- c-', 0, replica(3)],
  ['a+ b+ c', 0, replica(3)],
  ['a+ b+ c+', 0, replica(3)],
  ['a b c a b c-', 0, replica(3)],
  ['a b c?', 0, replica(3)],
  ['a b c d e f-', 1, DISPERSE],
  ['a b c d', 1, replica(4)],
  ['a b c d e f', 2, DISPERSE],
  ['a b c a b c', 1, DISPERSE],
  ['a+ b+ c+ d+ e+ f', 1, DISPERSE],
  ['a+ b+ c+ d+ e+ f-', 0, DISPERSE],
])('the bricks %s can lose %i domains', (bricks, margin, counts) => {
  const members = bricks.split(' ').map(([domain, state]) => ({
    domain,
    online: state !== '-',
    pendingHeals: state === '?' || state === '-' ? null : Number(state === '+'),
  }))
  const volume = { options: new Map(), arbiterCount: 0, ...counts } as Volume
  expect(marginOf(volume, members)).toBe(margin)
})
