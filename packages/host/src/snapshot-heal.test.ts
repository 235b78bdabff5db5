import { Errno } from '@ashlar/core'
import { expect, test } from 'vitest'
import { usableHolders } from './snapshot-heal.ts'

const DOWN = { errno: Errno.ENOTCONN }
const holders = ['a', 'b', 'c']

function usable(indices: unknown[], fragments?: number, stuck = 0) {
  const bricks = holders.map((brick, n) => ({
    brick,
    host: brick,
    path: '/b',
    entries: indices[n],
  }))
  return usableHolders(bricks as never, { holders, cut: 1, set: { fragments }, stuck } as never)
}

test('a rebuild needs enough fragments, but all replicas', () => {
  expect(usable([DOWN, [], []], 2)).toEqual(['b', 'c'])
  expect(usable([DOWN, DOWN, []], 2)).toEqual({ waitsFor: 'the brick b:/b' })
  expect(usable([DOWN, [], []])).toEqual({ waitsFor: 'the brick a:/b' })
})

test('a rebuild waits for pending heals, unless they are stuck', () => {
  const indices = [[{ state: 'pending' }], [{ state: 'split-brain' }], []]
  expect(usable(indices)).toMatchObject({ pending: 1 })
  expect(usable(indices, undefined, 1)).toEqual(holders)
})
