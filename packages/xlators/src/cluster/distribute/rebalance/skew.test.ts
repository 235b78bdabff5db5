/** Growths and drains of volumes whose files have natural names, without bricks. */

import { SeededRandom, sized } from '@ashlar/testkit'
import { expect, it } from 'vitest'
import { hashBytes } from '../hash.ts'
import { absentRange, Layout, NO_LAYOUT, planLayout } from '../layout.ts'
import { Balance } from './balance.ts'
import { Contents } from './contents.ts'
import { ringOf, sum } from './ring.ts'
import { Skew } from './skew.ts'

const many = (length, value) => Array.from({ length }, (_, n) => value(n))
const hashOf = name => hashBytes(Buffer.from(name))
const evenLayout = (weights, d) =>
  planLayout({
    names: weights.map((_, n) => `gv0-client-${n}`),
    usable: weights.map(weight => weight > 0),
    weights,
    startHash: hashOf(`/d${d}`),
    spread: weights.length,
    commitHash: 1,
  })

/** Plans the layouts, and returns the number of files that move. */
function change(directories, weights, isDrain) {
  const [balance, skew] = [new Balance(weights), new Skew(weights)]
  const surveyed = directories.map(({ layout, files }) => {
    const old = new Layout(weights.map((_, n) => layout.ranges[n] ?? absentRange(n, NO_LAYOUT)))
    const contents = new Contents(weights)
    for (const { hash, on } of files) contents.add(hash, on, 1)
    balance.survey(old, contents.bytes)
    skew.survey(contents)
    return { old, contents }
  })
  surveyed.forEach(({ old, contents }, d) => {
    const next = balance.choose(old, contents.bytes, evenLayout(weights, d), { skew, contents })
    balance.record(old, next, contents.bytes)
    skew.record(contents, ringOf(next))
    directories[d].layout = next
  })
  const movesAll = !isDrain || skew.needsEvening(balance.drainsUnevenly)
  let moved = 0
  for (const { layout, files } of directories)
    for (const file of files.filter(({ on }) => movesAll || weights[on] === 0)) {
      moved += Number(file.on !== layout.search(file.hash))
      file.on = layout.search(file.hash)
    }
  return moved
}

const photos = count => d => many(count, n => `IMG_${d}_${n}.jpg`)

function volumeOf(weights, count, namesOf) {
  return many(count, d => {
    const layout = evenLayout(weights, d)
    return {
      layout,
      files: namesOf(d)
        .map(hashOf)
        .map(hash => ({ hash, on: layout.search(hash) })),
    }
  })
}

/** `step` adds a set of that size, or drains the set at the negated position. Returns the new weights. */
function expectBounds(directories, before, step) {
  const all = directories.flatMap(({ files }) => files)
  const weights = step < 0 ? before.with(-step, 0) : [...before, step]
  const ideal = step < 0 ? before[-step] / sum(before) : step / sum(weights)
  expect(change(directories, weights, step < 0) / all.length / ideal).toBeLessThan(1.5)
  const held = weights.map(() => 0)
  const unit = sum(weights) / all.length
  for (const { on } of all) held[on] += unit
  expect(weights.filter((weight, n) => Math.abs(held[n] - weight) > 0.1 * weight)).toEqual([])
  return weights
}

it.each([
  ['one name, which even layouts never move', 3, 300, () => ['disk.img'], [1000, 1000, -1]],
  ['one name, which even layouts always move', 2, 300, () => ['data'], [1000, 1000, -1]],
  ['the same 20 names', 8, 100, () => many(20, n => `part-${n}`), [1000, 2000, -1]],
  ['distinct names, with unequal sets', 8, 30, photos(500), [4000, 500, -1]],
  ['distinct names, without a rebalance between drains', 9, 30, photos(500), [-1, -2, -3]],
  ['distinct names, on a wide volume', 100, 30, photos(4000), [1000]],
])('keeps both bounds for directories with %s', (_, sets, count, namesOf, steps) => {
  let weights = many(sets, () => 1000)
  const directories = volumeOf(weights, count, namesOf)
  for (const step of steps) weights = expectBounds(directories, weights, step)
})

it.each(many(sized(1, 20), n => n + 1))(
  'keeps both bounds through the history of seed %d',
  seed => {
    const rng = new SeededRandom(seed, 'skew')
    const weight = () => 500 + rng.integer(1500)
    let weights = many(3 + rng.integer(10), weight)
    const directories = volumeOf(weights, 100, d =>
      photos(Math.round(10 * 100 ** rng.between(0, 1)))(d),
    )
    for (let step = 0; step < 5; step++) {
      const present = [...weights.keys()].filter(n => n > 0 && weights[n] > 0)
      const removes = present.length > 1 && rng.chance(0.35)
      weights = expectBounds(directories, weights, removes ? -rng.pick(present) : weight())
      if (removes) change(directories, weights, false)
    }
  },
)
