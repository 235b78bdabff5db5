/** How CI chooses its share of the long tests, and counts the others. */

import { expect, test } from 'vitest'
import { CASES_COSTS, LONG_COSTS, PART_SECONDS_MAX } from '../scripts/long-costs.mjs'
import {
  budgetAfter,
  FILES_WITH_CASES,
  FIXED_FILES,
  isLongFile,
  namedParts,
  partsOf,
  SHARE_SECONDS_MIN,
  shareOf,
  testFiles,
} from '../scripts/long-share.mjs'
import { Tally } from '../scripts/test-tally.mjs'

/** The names in a commit's share, if each part takes `slowness` times its recorded cost. */
function share(commit: string, budget: number, slowness = 1) {
  const names: string[] = []
  let left = budget
  for (const { name, seconds } of shareOf(commit, () => left)) {
    names.push(name)
    left -= seconds * slowness
  }
  return { names, left }
}

test('scripts/long-costs.mjs has a row for every long file, and no other', () => {
  const files = testFiles().filter(isLongFile)
  expect(FILES_WITH_CASES).toEqual(expect.arrayContaining(Object.keys(CASES_COSTS)))
  expect(Object.keys(LONG_COSTS).toSorted()).toEqual(files.toSorted())
})

test('successive commits reach every part, each within its budget', () => {
  const budget = FIXED_FILES.reduce((sum, file) => sum + LONG_COSTS[file], PART_SECONDS_MAX)
  expect(budget).toBeLessThanOrEqual(SHARE_SECONDS_MIN)
  const shares = Array.from({ length: 2000 }, (_, n) => share(`commit ${n}`, budget))
  expect(shares.filter(({ left }) => left < 0)).toEqual([])
  const reached = new Set(shares.flatMap(({ names }) => names))
  expect(reached).toEqual(new Set(namedParts('all').map(({ name }) => name)))
})

test('a commit always gets the same share, which shrinks after slow steps', () => {
  const { names } = share('commit', budgetAfter(300))
  expect(share('commit', budgetAfter(300)).names).toEqual(names)
  expect(share('commit', budgetAfter(300), 3).names.length).toBeLessThan(names.length)
})

test('a slow run still has eleven minutes for its share, with the fault tests and an upgrade', () => {
  expect(budgetAfter(5000)).toBe(660)
  expect(share('commit', budgetAfter(5000), 10).names).toEqual([
    'e2e/short-upgrade.long.test.ts',
    'e2e/torture.long.test.ts',
  ])
})

test('the rest of a file is every test that no other part matches', () => {
  const parts = partsOf({ file: { 'one|two': 1, three: 1, rest: 1 } })
  const owners = title => parts.map(({ pattern }) => new RegExp(pattern).test(title))
  expect(owners('suite two')).toEqual([true, false, false])
  expect(owners('suite four')).toEqual([false, false, true])
  expect(() => partsOf({ file: { one: 1 } })).toThrow('lack "rest"')
})

test('ASHLAR_LONG_SHARE names no file, or known files', () => {
  const file = 'e2e/upgrade.long.test.ts'
  expect(namedParts('none')).toEqual([])
  expect(namedParts(file)).toMatchObject([{ file }])
  expect(() => namedParts(`${file},e2e/typo.ts`)).toThrow('"e2e/typo.ts" is not a file')
})

test('a test counts once: as failed or passed if it ran, and otherwise as skipped', () => {
  const tally = new Tally()
  const add = (name: string, status: string, ...tests: string[]) => {
    const assertionResults = tests.map(each => ({ fullName: each[0], status: each.slice(2) }))
    tally.add({ testResults: [{ name, status, assertionResults, startTime: 0, endTime: 1000 }] })
  }
  add('a', 'failed', 'x passed', 'x passed', 'y failed')
  add('a', 'passed', 'x skipped', 'x skipped', 'y passed', 'z skipped')
  add('does not load', 'failed')
  expect(tally.summary).toBe('2 passed, 2 failed, 1 skipped')
  expect(tally.slowest(1)).toEqual([{ file: 'a', seconds: 2 }])
})
