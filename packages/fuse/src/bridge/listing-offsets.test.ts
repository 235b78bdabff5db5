import { encodeDirectoryOffset } from '@ashlar/core'
import { expect, test } from 'vitest'
import { leafOrder, translateOffset } from './listing-offsets.ts'

/** Each word is a replica set, and each letter a brick. */
function graphOf(text) {
  const sets = text.split(' ')
  const leaves = sets.join('').split('')
  const nodes = [
    ...sets.map(set => ({
      name: `set ${set}`,
      type: 'cluster/replicate',
      subvolumes: set.split(''),
    })),
    { name: 'top', type: 'cluster/distribute', subvolumes: sets.map(set => `set ${set}`) },
  ]
  return { info: { leaves, brickCount: leaves.length }, volfile: { nodes } }
}

test.each([
  ['ab cd ef gh', encodeDirectoryOffset(77n, 3, 8)],
  ['cd ef', encodeDirectoryOffset(77n, 1, 4)],
  ['ab ef', 2n],
  ['ef', 0n],
  ['ab', 'end'],
  ['a c e', 'stale'],
])('a listing at brick d goes on when the sets become %s', (sets, expected) => {
  const old = leafOrder(graphOf('ab cd ef'))
  expect(translateOffset(encodeDirectoryOffset(77n, 3, 6), old, graphOf(sets))).toBe(expected)
})
