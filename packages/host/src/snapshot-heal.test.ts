import { Errno } from '@ashlar/core'
import { expect, test } from 'vitest'
import { usableHolders } from './snapshot-heal.ts'

const DOWN = { errno: Errno.ENOTCONN }
const holders = ['a', 'b', 'c']

function usable(indices: unknown[], fragments?: number, stuck = 0, more = {}) {
  const bricks = holders.map((brick, n) => ({
    brick,
    host: brick,
    path: '/b',
    entries: indices[n],
  }))
  const task = { holders, cut: 1, set: { fragments }, stuck, ...more }
  return usableHolders(bricks as never, task as never)
}

test('a rebuild needs enough fragments, but all replicas of a snapshot without self-blame', () => {
  expect(usable([DOWN, [], []], 2)).toEqual(['b', 'c'])
  expect(usable([DOWN, DOWN, []], 2)).toEqual({ waitsFor: 'the brick b:/b' })
  expect(usable([DOWN, [], []])).toEqual({ waitsFor: 'the brick a:/b' })
})

test('a rebuild of a judged snapshot needs one other data brick, and tries that only once', () => {
  const judged = (indices: unknown[], more = {}) =>
    usable(indices, undefined, 0, { judged: true, ...more })
  expect(judged([DOWN, DOWN, []])).toEqual(['c'])
  for (const more of [{ brick: 'c' }, { set: { arbiter: 'c' } }, { needsAll: true }])
    expect(judged([DOWN, DOWN, []], more)).toHaveProperty('waitsFor')
})

test('a rebuild waits for pending heals, unless they are stuck', () => {
  const indices = [[{ state: 'pending' }], [{ state: 'split-brain' }], []]
  expect(usable(indices)).toMatchObject({ pending: 1 })
  expect(usable(indices, undefined, 1)).toEqual(holders)
})
