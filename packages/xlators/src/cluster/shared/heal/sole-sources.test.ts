import { Errno, failure, type Gfid } from '@ashlar/core'
import { afterEach, expect, test, vi } from 'vitest'
import type { ChildSet } from '../child-set.ts'
import type { FailoverRules } from '../failover/index.ts'
import { IndexView } from './index-view.ts'
import { countSoleSources } from './sole-sources.ts'

afterEach(() => vi.restoreAllMocks())

/** Each entry of the index takes a second, and is needed if it is true. A failure ends the listing. */
function count(entries: readonly boolean[], limitMs: number, failed?: ReturnType<typeof failure>) {
  let now = 0
  vi.spyOn(IndexView.prototype, 'each').mockImplementation(async (_, page) => {
    for (let n = 0; n < entries.length; n++)
      if (!(await page([{ gfid: `${n}` as Gfid, directory: false }]))) return undefined
    return failed
  })
  const set = {
    ...{ all: 0b111, up: 0b111, env: { clock: { monotonic: () => now } } },
    child: () => ({}),
    hasQuorum: () => true,
    withInode: async () => entries[(now += 1000) / 1000 - 1],
  }
  return countSoleSources(set as unknown as ChildSet, {} as FailoverRules, 0b001, limitMs)
}

test('does not count an index as read while new directories keep appearing in it', async () => {
  let listed = 0
  vi.spyOn(IndexView.prototype, 'each').mockImplementation(async (_, page) => {
    await page([{ gfid: `${listed++}` as Gfid, directory: true }])
    return undefined
  })
  const set = {
    ...{ all: 0b111, up: 0b111, env: { clock: { monotonic: () => 0 } } },
    ...{ child: () => ({}), hasQuorum: () => true, withInode: async () => false },
  }
  const found = await countSoleSources(set as unknown as ChildSet, {} as FailoverRules, 0b001, 1)
  expect(found).toMatchObject({ count: 0, isComplete: false })
})

test('counts a file on replica 2 whose other replica only this brick blames', async () => {
  vi.spyOn(IndexView.prototype, 'each').mockImplementation(async (_, page) => {
    await page([{ gfid: 'file' as Gfid, directory: false }])
    return undefined
  })
  const set = {
    ...{ count: 2, all: 0b11, up: 0b11, env: { clock: { monotonic: () => 0 } } },
    ...{ child: () => ({}), hasQuorum: () => true },
    withInode: (_gfid, _type, action) => action({ gfid: 'file', path: () => '' }),
    onAll: async () => [{ ok: true }, { ok: true }],
  }
  const rules = { serves: () => true, areSources: (_, bricks) => bricks === 0b01 }
  const counts = [0b01, 0b10].map(own =>
    countSoleSources(set as unknown as ChildSet, rules as unknown as FailoverRules, own, 1000),
  )
  expect(await Promise.all(counts)).toMatchObject([{ count: 1 }, { count: 0 }])
})

const MANY = Array.from({ length: 30 }, () => false)

test.each([
  ['a whole index', [MANY, 60_000], 0, true],
  ['a needed entry at the end of a large index', [[...MANY, true], 60_000], 1, true],
  ['a needed entry before a large index', [[true, ...MANY], 60_000], 1, false],
  ['an index that outlasts the limit', [MANY, 5000], 0, false],
  ['an unreadable index', [[], 5000, failure(Errno.EIO)], 0, false],
] as const)('counts %s', async (_, [entries, limitMs, failed], found, isComplete) => {
  expect(await count(entries, limitMs, failed)).toMatchObject({ count: found, isComplete })
})
