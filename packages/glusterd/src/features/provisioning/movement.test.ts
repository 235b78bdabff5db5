import { expect, test } from 'vitest'
import { expectedMove } from './movement.ts'

const disk = (key, totalBytes, usedBytes = 0) => ({
  key,
  totalBytes,
  usedBytes,
  freeBytes: totalBytes - usedBytes,
})
const OLD = Array.from({ length: 16 }, (_, n) => disk(`old${n}`, 1000, 450))
const pair = size => [disk('new0', size), disk('new1', size)]

/** Eight sets of two replicas hold 3,600 bytes. */
function estimate(added, options = {}, data = Array(8).fill(450)) {
  const counts = {
    replicaCount: 2,
    arbiterCount: 0,
    disperseCount: 0,
    redundancyCount: 0,
    stripeCount: 1,
  }
  const volume = {
    kind: 'replicate',
    ...counts,
    bricks: OLD,
    options: new Map(Object.entries(options)),
  }
  return expectedMove(volume, [...OLD, ...added], data)
}

test('a new set takes its share by size, unless layouts are not weighted', () => {
  expect(estimate(pair(1000))).toEqual({ share: expect.closeTo(1 / 9), bytes: 400, bytesMax: 900 })
  expect(estimate(pair(2000)).bytes).toBe(720)
  expect(estimate(pair(2000), { 'cluster.weighted-rebalance': 'off' }).bytes).toBe(400)
})

test('more moves on a sharded volume', () => {
  expect(estimate(pair(1000), { 'features.shard': 'on' }).bytes).toBe(900)
})

test('there is no estimate without the size of every set', () => {
  expect(estimate([undefined, undefined])).toBeNull()
  expect(estimate(pair(0))).toBeNull()
})

test("other data on the disks counts only if the volume's own is unknown", () => {
  expect(estimate(pair(1000), {}, Array(8).fill(9))).toMatchObject({ bytes: 8, bytesMax: 18 })
  const unmeasured = [...Array(7).fill(9), undefined]
  expect(estimate(pair(1000), {}, unmeasured)).toMatchObject({ bytes: 400, upperBound: true })
})

test('without new bricks, the subvolumes that lack data get it', () => {
  expect(estimate([], {}, [...Array(7).fill(80), 0])).toMatchObject({ share: 1 / 8, bytes: 70 })
  expect(estimate([]).bytes).toBe(0)
  const large = Array(7).fill(undefined)
  expect(estimate([], {}, [...large, 0])).toMatchObject({ bytes: 450, upperBound: true })
  expect(estimate([], {}, [...large, undefined])).toBeNull()
})
