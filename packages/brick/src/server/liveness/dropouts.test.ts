import { expect, test } from 'vitest'
import { Dropouts } from './dropouts.ts'

test('a replaced brick has only its own drops', () => {
  let now = 0
  const dropouts = new Dropouts({ monotonic: () => now })
  const poll = (directory, drops) => {
    dropouts.add({ brick: 'v-client-2', drops, latencyMs: 3000, setLatencyMs: 1 })
    return dropouts.query({ directories: { 'v-client-2': directory } })[0].drops
  }
  expect(poll('old', 1)).toBe(1)
  expect([2, 2, 3].map(drops => poll('new', drops))).toEqual([0, 0, 1])
  now += 601_000
  expect(poll('new', 1)).toBe(1)
})
