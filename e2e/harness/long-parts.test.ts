/** How the long tests are divided, resumed and counted, and which of them CI runs. */

import { execSync, spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { lacksPrograms } from '@ashlar/testkit'
import { expect, onTestFinished, test } from 'vitest'
import { ciShare, TORTURE, UPGRADE } from '../../scripts/ci-share.mjs'
import { CASES_COSTS, LONG_COSTS, ORDERED_FILES } from '../../scripts/long-costs.mjs'
import {
  FILES_WITH_CASES,
  isLongFile,
  namedParts,
  partsOf,
  testFiles,
  verdictOf,
  withoutTests,
} from '../../scripts/long-parts.mjs'
import { LongResults, revisionOf } from '../../scripts/long-results.mjs'
import { filesWithSkips, incompleteFiles, Tally } from '../../scripts/test-tally.mjs'

function scratch() {
  const path = mkdtempSync(`${tmpdir()}/ashlar-parts-`)
  onTestFinished(() => rmSync(path, { recursive: true }))
  return path
}

/** A share that begins after `elapsed` seconds, of which the simulator has had 200. */
function share(elapsed: number) {
  const parts = []
  for (const part of ciShare(200, () => elapsed)) {
    parts.push(part)
    elapsed += part.seconds
  }
  return { parts, end: elapsed }
}

test('scripts/long-costs.mjs has a row for every long file, and no other', () => {
  const files = testFiles().filter(isLongFile)
  expect(FILES_WITH_CASES).toEqual(
    expect.arrayContaining([...Object.keys(CASES_COSTS), ...ORDERED_FILES]),
  )
  expect(Object.keys(LONG_COSTS).toSorted()).toEqual(files.toSorted())
})

test('CI gives fault tests 15 minutes, also after slow steps', () => {
  const { parts, end } = share(600)
  expect(200 + end - 600 - UPGRADE.seconds).toBeGreaterThanOrEqual(900)
  expect(end).toBeLessThanOrEqual(1500)
  expect(share(800).parts).toEqual(parts)
})

test('a very slow CI run ends in time, and keeps the upgrade and the torture test', () => {
  expect(share(1100).end).toBeLessThanOrEqual(1680)
  expect(share(1380).end).toBeLessThanOrEqual(1700)
  expect(share(5000).parts).toEqual([UPGRADE, TORTURE])
})

test('the rest of a file is every test that no other part matches', () => {
  const parts = partsOf({ file: { 'one|two': 1, three: 1, rest: 1 } })
  const owners = title => parts.map(({ pattern }) => new RegExp(pattern).test(title))
  expect(owners('suite two')).toEqual([true, false, false])
  expect(owners('suite four')).toEqual([false, false, true])
  expect(() => partsOf({ file: { one: 1 } })).toThrow('lack "rest"')
})

test('parts are chosen by a text in their names', () => {
  const file = 'e2e/upgrades/upgrade.long.test.ts'
  expect(namedParts(['upgrades/upgrade', file])).toMatchObject([{ file }])
  expect(() => namedParts([file, 'typo'])).toThrow('no part of the long tests has "typo"')
})

test('a part passes only if each of its own tests has passed', () => {
  const part = withoutTests({}, ['suite > a (1 > 0)'])
  const verdict = (succeeded: boolean, ...tests: string[][]) => {
    const assertionResults = tests.map(([title, status]) => ({
      ancestorTitles: ['suite'],
      title,
      status,
    }))
    return verdictOf(part, { succeeded, report: { testResults: [{ assertionResults }] } })
  }
  const quick = ['a (1 > 0)', 'skipped']
  const long = ['a (1 > 0) again', 'passed']
  expect(verdict(true, quick, long)).toBe('passed')
  expect(verdict(false, quick, long)).toBe('failed')
  expect(verdict(true, quick)).toBe('skipped')
  expect(verdict(true, quick, quick, long)).toBe('skipped')
  expect(verdict(true, quick, long, ['b', 'skipped'])).toBe('skipped')
})

test('a result holds for its revision, and a failed part comes first on any', () => {
  const directory = scratch()
  const parts = partsOf({ a: 1, b: 2, c: 3 })
  new LongResults(directory, 'one').record(parts[0], 'failed', 7)
  new LongResults(directory, 'one').record(parts[1], 'passed', 8)
  const [same, next] = ['one', 'two'].map(revision => new LongResults(directory, revision))
  expect(parts.map(part => same.verdict(part))).toEqual(['failed', 'passed', 'not run'])
  expect(same.last(parts[1]).seconds).toBe(8)
  expect(next.verdict(parts[1])).toBe('not run')
  expect(next.ordered(parts).map(({ name }) => name)).toEqual(['a', 'c', 'b'])
  for (const part of parts) same.begin(part)
  expect(parts.map(part => same.verdict(part))).toEqual(['failed', 'not run', 'not run'])
})

test.skipIf(lacksPrograms('git'))('every change of the checkout is a new revision', () => {
  const cwd = scratch()
  const commit = 'git add .; git -c user.name=test -c user.email=test@example.com commit -qm test'
  const changes = [
    `git init -q; echo 1 > a; ${commit}`,
    'echo 2 > a',
    'echo 1 > b',
    'echo 2 > b',
    'ln -s .. link',
    commit,
  ]
  const revisions = changes.map(script => {
    execSync(script, { cwd })
    return revisionOf(cwd)
  })
  expect(new Set(revisions).size).toBe(changes.length)
  expect(revisionOf(cwd)).toBe(revisions.at(-1))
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

test('CI repeats only the files in which a bare machine has skipped a quick test', () => {
  const file = (name: string, ...statuses: string[]) => ({
    name,
    assertionResults: statuses.map(status => ({ status })),
  })
  const report = {
    testResults: [
      file('whole', 'passed', 'failed'),
      file('has a long test', 'passed', 'skipped'),
      file('lacks a program', 'passed', 'skipped'),
      file('in two projects', 'passed', 'skipped'),
      file('in two projects', 'passed', 'skipped'),
    ],
  }
  expect(filesWithSkips(report)).toEqual(['has a long test', 'lacks a program', 'in two projects'])
  const listing = ['has a long test', 'lacks a program', 'lacks a program']
    .concat('in two projects', 'in two projects')
    .map(file => ({ file }))
  expect(incompleteFiles(report, listing)).toEqual(['lacks a program'])
})

test("a part has its own process group, and gets the runner's signal", () => {
  const part = `[ $(cut -d ' ' -f 5 /proc/$$/stat) = $$ ] || exit
    trap 'echo stopped; exit' TERM; kill -USR2 $PPID; for _ in {1..60}; do sleep 1; done`
  const runner = `import { runTests } from '${new URL('../../scripts/run-vitest.mjs', import.meta.url).href}'
    process.on('SIGUSR2', () => process.kill(process.pid))
    await runTests(['bash', '-c', process.argv[1]], { detached: true })`
  const options = { encoding: 'utf8', env: { ...process.env, TMPDIR: scratch() } } as const
  const result = spawnSync(process.execPath, ['--input-type=module', '-e', runner, part], options)
  expect(result).toMatchObject({ signal: 'SIGTERM', stdout: 'stopped\n' })
})
