/** Whole volumes as layouts and directory sizes, without bricks. */

import { SeededRandom, sized } from '@ashlar/testkit'
import { expect, it } from 'vitest'
import { hashBytes } from '../hash.ts'
import { absentRange, Layout, NO_LAYOUT, planLayout } from '../layout.ts'
import { Balance, expectedMovement } from './balance.ts'

const sum = values => values.reduce((a, b) => a + b, 0)
const many = (length, value) => Array.from({ length }, (_, n) => value(n))
const overlap = (a, b) =>
  Math.max(0, Math.min(a.stop, b.stop) - Math.max(a.start, b.start)) / 2 ** 32

/** The layout that mkdir writes. */
function evenLayout(weights, directory) {
  return planLayout({
    names: weights.map((_, n) => `gv0-client-${n}`),
    usable: weights.map(weight => weight > 0),
    weights,
    startHash: hashBytes(Buffer.from(`/d${directory}`)),
    spread: weights.length,
    commitHash: 1,
  })
}

function volumeOf(weights, sizes) {
  return { weights, sizes, layouts: sizes.map((_, d) => evenLayout(weights, d)) }
}

/**
 * Gives the volume these weights; 0 removes a set. `factor` is the data that hashes elsewhere afterwards, as
 * a multiple of the ideal. `error` is the worst relative distance of a set from its share, and
 * `drainedError` is that distance if only the files of the removed sets move, which is the ideal.
 */
function change(volume, weights) {
  const { sizes } = volume
  const old = volume.layouts.map(
    ({ ranges }) => new Layout(weights.map((_, n) => ranges[n] ?? absentRange(n, NO_LAYOUT))),
  )
  const balance = new Balance(weights)
  old.forEach((layout, d) => balance.survey(layout, sizes[d]))
  const layouts = old.map((layout, d) => {
    const next = balance.choose(layout, sizes[d], evenLayout(weights, d))
    balance.record(layout, next, sizes[d])
    return next
  })
  const isWhole = layout =>
    sum(Object.values(layout.anomalies())) === 0 &&
    layout.ranges.every(({ start, stop }, n) => stop > start === weights[n] > 0)
  expect(layouts.filter(layout => !isWhole(layout))).toEqual([])

  const common = (one, m, other, n) =>
    sum(sizes.map((size, d) => size * overlap(one[d].ranges[m], other[d].ranges[n]))) / sum(sizes)
  const share = (all, n) => (all[n] ?? 0) / sum(all)
  const staying = [...weights.keys()].filter(n => weights[n] > 0)
  const leaving = [...weights.keys()].filter(n => weights[n] === 0)
  const errorOf = held => Math.max(...staying.map(n => Math.abs(held(n) / share(weights, n) - 1)))
  const ideal = sum(staying.map(n => Math.max(0, share(weights, n) - share(volume.weights, n))))
  const moved = 1 - sum(staying.map(n => common(old, n, layouts, n)))
  Object.assign(volume, { weights, layouts })
  return {
    moved,
    evensOut: balance.drainsUnevenly,
    factor: moved / ideal,
    error: errorOf(n => common(layouts, n, layouts, n)),
    drainedError: errorOf(
      n => common(old, n, old, n) + sum(leaving.map(m => common(old, m, layouts, n))),
    ),
  }
}

const equal = count => many(count, () => 1000)

it.each([
  [8, [1000]],
  [8, [1010]],
  [8, [4000]],
  [8, [250, 2000]],
  [32, [1000]],
  [32, equal(16)],
  [100, [1000]],
  [100, [1010]],
])('moves little more than the ideal share when %d sets grow by %j', (sets, added) => {
  const volume = volumeOf(equal(sets), equal(30))
  const { factor, error } = change(volume, [...volume.weights, ...added])
  expect(factor).toBeLessThan(1.5)
  expect(error).toBeLessThan(0.06)
  expect(change(volume, volume.weights).moved).toBeCloseTo(0, 4)
})

it.each([8, 32, 100])('drains one of %d sets evenly without moving other files', sets => {
  const { evensOut, drainedError, factor, error } = change(
    volumeOf(equal(sets), equal(30)),
    equal(sets).with(3, 0),
  )
  expect(evensOut).toBe(false)
  expect(Math.max(drainedError, error)).toBeLessThan(0.08)
  // The next rebalance moves the rest: an heir can hold only one range.
  expect(factor).toBeLessThan(2)
})

it('gives the ranges of a removed set to the set that replaces it', () => {
  const result = change(volumeOf(equal(8), equal(30)), equal(9).with(3, 0))
  expect([result.factor, result.drainedError]).toEqual([expect.closeTo(1), expect.closeTo(0)])
})

it.each([8, 32, 100])('prefers balance on %d sets if one directory holds the data', sets => {
  const volume = volumeOf(equal(sets), [10, 1e9, 10])
  const grown = change(volume, equal(sets + 1))
  expect(grown.error).toBeLessThan(0.06)
  expect(grown.factor).toBeLessThan(5.5)
  const expected = expectedMovement(equal(sets), equal(sets + 1))
  expect(expected).toEqual({
    spread: expect.closeTo(1 / (sets + 1), 4),
    concentrated: expect.closeTo(grown.moved, 3),
  })
  const shrunk = change(volume, volume.weights.with(3, 0))
  expect(shrunk.evensOut).toBe(true)
  expect(shrunk.error).toBeLessThan(0.06)
})

it('restores the balance after a small directory has become the largest', () => {
  const volume = volumeOf(equal(8), equal(30))
  change(volume, equal(9))
  volume.sizes[7] = 1e6
  const { moved, error } = change(volume, equal(9))
  expect(moved).toBeGreaterThan(0.05)
  expect(error).toBeLessThan(0.06)
})

it('keeps the ring whole beside a set that is a billion times larger', () => {
  const volume = volumeOf([1e9, 1e9], equal(5))
  expect(change(volume, [1e9, 1e9, 1]).moved).toBeCloseTo(0, 4)
  expect(change(volume, [0, 0, 1]).error).toBeCloseTo(0, 4)
})

/** Eight additions and removals of sets whose sizes differ up to fourfold. */
function* history(seed, sizeOfDirectory) {
  const rng = new SeededRandom(seed, 'balance')
  const weight = () => 500 + rng.integer(1500)
  const volume = volumeOf(
    many(2 + rng.integer(15), weight),
    many(100, () => sizeOfDirectory(rng.between(0.001, 1))),
  )
  for (let step = 0; step < 8; step++) {
    const { weights } = volume
    const present = [...weights.keys()].filter(n => weights[n] > 0)
    const removes = present.length > 2 && rng.chance(0.35)
    const next = removes
      ? weights.with(rng.pick(present), 0)
      : [...weights, ...many(1 + rng.integer(2), weight)]
    const result = change(volume, next)
    yield removes && !result.evensOut
      ? { factor: 1, error: Math.max(result.error, result.drainedError) }
      : result
  }
}

const SEEDS = many(sized(4, 40), n => n + 1)

it.each(SEEDS)('keeps both bounds through the history of seed %d', seed => {
  for (const { factor, error } of history(seed, x => 100 ** x)) {
    expect(factor).toBeLessThan(1.5)
    expect(error).toBeLessThan(0.1)
  }
})

it.each(SEEDS)(
  'keeps the balance of a few huge directories through the history of seed %d',
  seed => {
    for (const { error } of history(seed, x => x ** -3)) expect(error).toBeLessThan(0.1)
  },
)
