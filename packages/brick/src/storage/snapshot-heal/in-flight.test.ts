import { expect, test } from 'vitest'
import { largestInStep } from './in-flight.ts'

const log = (numbers: number[], { session = 7, expired = 0, intact = true } = {}) => ({
  inFlight: {
    session,
    expired,
    changes: numbers.map(number => ({ number, offset: number * 512, intact })),
  },
})

test.each([
  ['no records', [{}, log([])], 2],
  ['the same writes', [log([1, 2]), log([2, 1])], 2],
  ['a write that has expired elsewhere', [log([1, 2]), log([2], { expired: 1 })], 2],
  ['an append past the size', [log([1, 8]), log([1])], 2],
  ['a write on one brick', [log([1, 2]), log([1]), log([1])], 2],
  ['a partial write', [log([1], { intact: false }), log([1])], 1],
  ['two sessions', [log([1], { session: 8 }), log([1])], 1],
  ['writes without numbers', [log([0], { session: 0 }), log([0], { session: 0 })], 0],
])('finds the matching fragments with %s', (_, sources, count) => {
  expect(largestInStep(sources, 4096)).toHaveLength(count)
})
