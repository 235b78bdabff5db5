import { SeededRandom } from '@ashlar/testkit'
import { expect, test } from 'vitest'
import { RangeSet } from './range-set.ts'

test('a range set behaves like a set of offsets', () => {
  const rng = new SeededRandom(1, 'ranges')
  const ranges = new RangeSet()
  const model = new Set<number>()
  const offsets = (start: number, end: number) =>
    Array.from({ length: end - start }, (_, n) => start + n)
  for (let step = 0; step < 1000; step++) {
    const start = rng.integer(100)
    const end = start + 1 + rng.integer(12)
    const present = offsets(start, end).filter(offset => model.has(offset))
    expect(ranges.overlaps(start, end)).toBe(present.length > 0)
    if (rng.integer(2) === 0) {
      ranges.add(start, end)
      for (const offset of offsets(start, end)) model.add(offset)
    } else {
      expect(ranges.take(start, end).flatMap(range => offsets(...range))).toEqual(present)
      for (const offset of present) model.delete(offset)
    }
    expect(ranges.bytes).toBe(model.size)
  }
})
