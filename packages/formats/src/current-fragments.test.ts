/** The rule against a model of disperse's protocol, in which any step can reach only some bricks. */

import { expect, test } from 'vitest'
import { allChildren, has, indices, size, where, without } from './child-mask.ts'
import { resolveFragments, unlockStep, versionStep } from './current-fragments.ts'

interface Brick {
  version: readonly number[]
  dirty: boolean
  healing: boolean
  /** It has every acknowledged write. The rule cannot see this. */
  complete: boolean
}

const subsetsOf = (mask: number) =>
  Array.from({ length: mask + 1 }, (_, each) => each).filter(each => (each & mask) === each)

const changed = (bricks: Brick[], mask: number, change: (brick: Brick) => Partial<Brick>) =>
  bricks.map((brick, index) => (has(mask, index) ? { ...brick, ...change(brick) } : brick))

const sum = (a, b) => [a[0] + b[0], a[1] + b[1]]
const outdating = (version, good) => version.map(each => each + versionStep(version, good))

function model(count: number, dataCount: number) {
  const all = allChildren(count)
  const quorumsOf = (mask: number) => subsetsOf(mask).filter(each => size(each) >= dataCount)

  const resolve = (bricks: Brick[], reachable: number) =>
    resolveFragments(
      { count, dataCount },
      bricks.map(({ version, dirty, healing }, index) => {
        const state = { version, dirty: [+dirty, +dirty], healing, size: 1 }
        return has(reachable, index) ? state : undefined
      }),
    )

  /** Yields the states in which a crash can leave an update of `mask`, and returns the final one. */
  function* update(bricks: Brick[], mask: number, change: (brick: Brick) => Partial<Brick>) {
    for (const reached of subsetsOf(mask)) yield changed(bricks, reached, change)
    return changed(bricks, mask, change)
  }

  function* write(start: Brick[], reachable: number) {
    const resolved = resolve(start, reachable)
    if (resolved === undefined) return
    const { good } = resolved
    let { version } = resolved
    let bricks = yield* update(start, reachable, () => ({ dirty: true }))
    bricks = yield* update(bricks, good, () => ({ version }))
    if (good !== all) {
      version = outdating(version, good)
      bricks = yield* update(bricks, good, () => ({ version }))
    }
    for (const written of quorumsOf(good)) {
      const next = written === good ? version : outdating(version, written)
      const stepped = yield* update(bricks, written, () => ({ version: next }))
      const acknowledged = changed(stepped, without(all, written), () => ({ complete: false }))
      yield acknowledged
      if (written === all)
        yield* update(acknowledged, all, () => ({
          version: sum(next, unlockStep(true)),
          dirty: false,
        }))
    }
  }

  function* heal(start: Brick[], reachable: number) {
    const resolved = resolve(start, reachable)
    if (resolved === undefined) return
    const { version } = resolved
    const sinks = without(reachable, resolved.good)
    let bricks = yield* update(start, resolved.good, () => ({ version }))
    bricks = yield* update(bricks, sinks, () => ({ healing: true, complete: false }))
    bricks = yield* update(bricks, sinks, () => ({ healing: false, complete: true, version }))
    if (reachable === all) yield* update(bricks, all, () => ({ dirty: false }))
  }

  /** Every state after at most `depth` writes and heals. */
  function explore(depth: number): Brick[][] {
    const start = indices(all).map(() => ({
      version: [1, 1],
      dirty: false,
      healing: false,
      complete: true,
    }))
    const seen = new Map([[JSON.stringify(start), start]])
    let frontier = [start]
    for (let step = 0; step < depth; step++) {
      const known = seen.size
      for (const bricks of frontier)
        for (const reachable of quorumsOf(all))
          for (const next of [...write(bricks, reachable), ...heal(bricks, reachable)])
            seen.set(JSON.stringify(next), next)
      frontier = [...seen.values()].slice(known)
    }
    return [...seen.values()]
  }

  return { all, resolve, explore }
}

test.each([
  { count: 3, dataCount: 2, depth: 4 },
  { count: 5, dataCount: 3, depth: 1 },
  { count: 6, dataCount: 4, depth: 1 },
])(
  '$dataCount of $count: good fragments have every acknowledged write',
  ({ count, dataCount, depth }) => {
    const { all, resolve, explore } = model(count, dataCount)
    const states = explore(depth)
    const broken = states.flatMap(bricks => {
      const complete = where(count, index => bricks[index].complete && !bricks[index].healing)
      const isWrong = (reachable: number) => {
        const good = resolve(bricks, reachable)?.good
        // With all bricks up, no history may leave the file unreadable.
        if (good === undefined) return reachable === all
        return size(good) < dataCount || without(good, complete & reachable) !== 0
      }
      return subsetsOf(all)
        .filter(isWrong)
        .map(reachable => `${JSON.stringify(bricks)} ${reachable}`)
    })
    expect(broken.slice(0, 5)).toEqual([])
    expect(states.length).toBeGreaterThan(500)
  },
)

const ERASURES = [
  { healing: true, complete: false },
  { healing: false, complete: false, version: [0, 0], dirty: false },
]

test.each([
  { count: 3, dataCount: 2, depth: 3 },
  { count: 6, dataCount: 4, depth: 1 },
])(
  '$dataCount of $count: so they do after the loss of a fragment',
  ({ count, dataCount, depth }) => {
    const { all, resolve, explore } = model(count, dataCount)
    const broken = explore(depth)
      .flatMap(bricks => ERASURES.map(erasure => changed(bricks, 1, () => erasure)))
      .filter(bricks =>
        indices(resolve(bricks, all)?.good ?? 0).some(index => !bricks[index].complete),
      )
    expect(broken.slice(0, 5)).toEqual([])
  },
)

test.each(ERASURES)('an interrupted update outlasts the loss of a fragment: %o', erasure => {
  const { all, resolve } = model(6, 4)
  const start = indices(all).map(() => ({
    version: [1, 1],
    dirty: true,
    healing: false,
    complete: true,
  }))
  // It was to outdate brick 4, and has missed brick 0.
  const version = outdating([1, 1], 0b101111)
  const bricks = changed(
    changed(start, 0b001110, () => ({ version })),
    0b100000,
    () => erasure,
  )
  expect(resolve(bricks, all)).toMatchObject({ good: 0b001111, version })
  expect(resolve(bricks, 0b011111)).toBeUndefined()
})

test.each([
  ['has missed it', [1, 1], 0b101],
  ['has received it', outdating([1, 1], 0b110), undefined],
  ['has lost its version', [0, 0], undefined],
])('an update was to outdate a fragment, and one that is being rebuilt %s', (_, version, good) => {
  const bricks = [
    { version: [1, 1], dirty: true, healing: false },
    { version, dirty: true, healing: true },
    { version: outdating([1, 1], 0b110), dirty: true, healing: false },
  ]
  expect(model(3, 2).resolve(bricks, 0b111)?.good).toBe(good)
})

test.each([
  ['an undone unlock', unlockStep(true), true, 0b011],
  ['an undone unlock of metadata', unlockStep(false), true, 0b011],
  ['an old copy of a brick', unlockStep(true), false, undefined],
  ["a missed write of GlusterFS's client", [1, 1], true, undefined],
  ['4,099 missed writes', [4099, 4099], true, undefined],
  ['4,099 missed writes, after a heal of the metadata', [4099, 0], true, undefined],
])('two of three fragments differ by %s', (_, step, dirty, good) => {
  const bricks = [{ version: [5, 5], dirty }, { version: sum([5, 5], step), dirty: true }, {}]
  expect(
    model(3, 2).resolve(
      changed(bricks, 0b111, () => ({ healing: false })),
      0b011,
    )?.good,
  ).toBe(good)
})

test('an interrupted unlock of 0.4.0 is resolved with all bricks', () => {
  const bricks = [5, 5, 5, 6, 6, 6].map(version => ({
    version: [version, version],
    dirty: version === 5,
    healing: false,
  }))
  expect(model(6, 4).resolve(bricks, 0b111111)?.good).toBe(0b111111)
})

test('an interrupted update is resolved although it was to outdate a dirty and a clean brick', () => {
  const version = outdating([5, 5], 0b111010)
  const start = [0, 1, 2, 3, 4, 5].map(index => ({
    version: [5, 5],
    dirty: index !== 2,
    healing: false,
  }))
  const bricks = changed(start, 0b101010, () => ({ version }))
  expect(model(6, 4).resolve(bricks, 0b111111)).toMatchObject({ good: 0b111011, version })
})
