/** Growths and drains of volumes whose files have natural names, without bricks. */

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

// A step adds a set of that size, or drains the set at the negated position.
it.each([
  ['one name, which even layouts never move', 3, 300, () => ['disk.img'], [1000, 1000, -1]],
  ['one name, which even layouts always move', 2, 300, () => ['data'], [1000, 1000, -1]],
  ['the same 20 names', 8, 100, () => many(20, n => `part-${n}`), [1000, 2000, -1]],
  ['distinct names, with unequal sets', 8, 30, photos(500), [4000, 500, -1]],
  ['distinct names, without a rebalance between drains', 9, 30, photos(500), [-1, -2, -3]],
  ['distinct names, on a wide volume', 100, 30, photos(4000), [1000]],
])('keeps both bounds for directories with %s', (_, sets, count, namesOf, steps) => {
  let weights = many(sets, () => 1000)
  const directories = many(count, d => {
    const layout = evenLayout(weights, d)
    return {
      layout,
      files: namesOf(d)
        .map(hashOf)
        .map(hash => ({ hash, on: layout.search(hash) })),
    }
  })
  const all = directories.flatMap(({ files }) => files)
  for (const step of steps) {
    const ideal = step < 0 ? weights[-step] / sum(weights) : step / (sum(weights) + step)
    weights = step < 0 ? weights.with(-step, 0) : [...weights, step]
    expect(change(directories, weights, step < 0) / all.length / ideal).toBeLessThan(1.5)
    const held = weights.map(() => 0)
    const unit = sum(weights) / all.length
    for (const { on } of all) held[on] += unit
    expect(weights.filter((weight, n) => Math.abs(held[n] - weight) > 0.1 * weight)).toEqual([])
  }
})
