import { ContextKey, gfidFromBytes, InodeTable } from '@ashlar/core'
import { expect, it } from 'vitest'
import { FileRankings } from './file-rankings.ts'

it('lists the 100 highest counts, whatever the order of the calls', () => {
  const table = new InodeTable({ name: 't', lruLimit: 1000 })
  const rankings = new FileRankings(new ContextKey(0))
  const inodes = Array.from({ length: 250 }, (_, n) =>
    table.obtain(gfidFromBytes(Buffer.alloc(16, n + 1))),
  )
  // File n gets n + 1 calls, in a scrambled order.
  for (let round = 0; round < 250; round++) {
    for (let step = 0; step < 250; step++) {
      const n = (step * 77 + round) % 250
      if (n >= round) rankings.count('read', inodes[n]!)
    }
  }
  const expected = inodes
    .map(({ gfid }, n) => [gfid, n + 1])
    .reverse()
    .slice(0, 100)
  expect(rankings.list('read').map(([gfid, { value }]) => [gfid, value])).toEqual(expected)
  expect(rankings.list('write')).toEqual([])
})
