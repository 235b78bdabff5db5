import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { type Range, RangeSet } from './range-set.ts'

const offsets = (ranges: Range[]) =>
  ranges.flatMap(([start, end]) => Array.from({ length: end - start }, (_, n) => start + n))

test('a range set behaves like a set of offsets', async () => {
  const step = fc.tuple(fc.boolean(), fc.nat(60), fc.integer({ min: 1, max: 12 }))
  await fc.assert(
    fc.property(fc.array(step, { minLength: 30 }), steps => {
      const ranges = new RangeSet()
      const model = new Set<number>()
      for (const [adds, start, length] of steps) {
        const end = start + length
        const all = offsets([[start, end]])
        if (adds) {
          ranges.add(start, end)
          for (const offset of all) model.add(offset)
          continue
        }
        expect(ranges.overlaps(start, end)).toBe(all.some(offset => model.has(offset)))
        expect(offsets(ranges.gaps(start, end))).toEqual(all.filter(offset => !model.has(offset)))
        expect(offsets(ranges.take(start, end))).toEqual(all.filter(offset => model.delete(offset)))
        expect(ranges.bytes).toBe(model.size)
      }
    }),
    { numRuns: 30 },
  )
})

test('adjacent ranges are joined, and a range may have no end', () => {
  expect(new RangeSet().add(5, Infinity).add(2, 5).list()).toEqual([[2, Infinity]])
})
