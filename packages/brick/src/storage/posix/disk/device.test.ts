import { expect, test } from 'vitest'
import { readQuickly } from './device.ts'

const counters = (reads, readMs) => ({ reads, readMs, completions: '' })

test.each([
  ['an SSD', counters(10, 5), counters(110, 20), true],
  ['one read that carries the sum over', counters(10, 5), counters(11, 6), true],
  ['one seek', counters(10, 5), counters(11, 13), false],
  ['a device that times nothing', counters(10, 0), counters(110, 0), false],
  ['a device that counts nothing', counters(10, 5), counters(10, 5), false],
  ['no device', undefined, undefined, false],
])('%s', (_, before, after, quick) => {
  expect(readQuickly(before, after)).toBe(quick)
})
