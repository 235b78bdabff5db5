import { expect, test } from 'vitest'
import { bestDeletion, freedUpTo } from './held-space.ts'

const spansOf = (...rows: [number, number, number][]) =>
  rows.map(([first, last, bytes]) => ({ first, last, bytes }))
const advice = (usedBytes: number, ...rows: [number, number, number][]) => {
  const best = bestDeletion(spansOf(...rows), 5, { usedBytes, freeBytes: 1000 - usedBytes }, 80)
  return best && [best.first, best.last, best.bytes]
}

test('shared space is freed with the last snapshot that has it', () => {
  expect(freedUpTo(spansOf([0, 0, 1], [1, 2, 200], [0, 3, 30]), 4)).toEqual([1, 1, 201, 231])
})

test('the advice spares the snapshots that free nothing', () => {
  expect(advice(990, [0, 0, 1], [1, 2, 600], [4, 4, 1])).toEqual([1, 2, 600])
})

test('the advice deletes no more than ends the warning, and prefers old snapshots', () => {
  expect(advice(850, [0, 2, 300], [3, 3, 100], [4, 4, 100])).toEqual([3, 3, 100])
})

test('the advice frees most of what it can if that is not enough', () => {
  expect(advice(990, [0, 0, 2], [2, 3, 50], [3, 4, 50])).toEqual([2, 4, 100])
})

test('there is no advice if snapshots hold next to nothing', () => {
  expect(advice(990, [0, 4, 10])).toBeUndefined()
})
