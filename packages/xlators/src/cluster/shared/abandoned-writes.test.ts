import { expect, it } from 'vitest'
import { AbandonedWrites } from './abandoned-writes.ts'

it('takes the writes for lost that its full table cannot hold', () => {
  const lost = []
  const writes = new AbandonedWrites({}, file => lost.push(file))
  const lock = { firstVersion: 1, lastVersion: 1, number: 1, size: 1 }
  for (let n = 0; n <= 50_000; n++) writes.add(`${n}`, { file: `${n}`, lock })
  writes.add('0', { file: '0', lock })
  expect(lost).toEqual(['50000'])
})
