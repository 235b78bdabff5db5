// Divides the long tests into parts, and judges a part's report.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { CASES_COSTS, CASES_SECONDS_DEFAULT, LONG_COSTS, ORDERED_FILES } from './long-costs.mjs'
import { ROOT } from './run-vitest.mjs'

export function isLongFile(file) {
  return file.endsWith('.long.test.ts')
}

export function testFiles() {
  const packages = readdirSync(join(ROOT, 'packages')).map(name => `packages/${name}/src`)
  return ['e2e', 'interop', ...packages]
    .flatMap(folder =>
      readdirSync(join(ROOT, folder), { recursive: true }).map(file => join(folder, file)),
    )
    .filter(file => file.endsWith('.test.ts'))
}

const quickFilesWith = call =>
  testFiles().filter(file => !isLongFile(file) && call.test(readFileSync(join(ROOT, file), 'utf8')))

/** The quick files with tests that `npm test` leaves out. */
export const FILES_WITH_CASES = quickFilesWith(/\blong(Only|Cases)[(<]/)

/** The parts of a table of costs. A part has `seconds`, or the `reason` why it is a release test. */
export function partsOf(costs) {
  const part = (file, name, pattern, cost) => ({
    file,
    name,
    pattern,
    ...(typeof cost === 'number' ? { seconds: cost } : { reason: cost }),
  })
  return Object.entries(costs).flatMap(([file, row]) => {
    if (typeof row !== 'object') return [part(file, file, undefined, row)]
    if (!('rest' in row)) throw new Error(`the parts of ${file} lack "rest"`)
    const others = Object.keys(row).filter(key => key !== 'rest')
    const rest = `^(?!.*(?:${others.join('|')}))`
    return Object.entries(row).map(([key, cost]) =>
      part(file, `${file} (${key})`, key === 'rest' ? rest : key, cost),
    )
  })
}

/** With `whole`, the quick tests run too, because their sizes differ from those of `npm test`. */
export function allParts(whole = false) {
  const quick = new Set([...FILES_WITH_CASES, ...(whole ? quickFilesWith(/\bsized[(<]/) : [])])
  return [
    ...partsOf(LONG_COSTS),
    ...[...quick].map(file => ({
      file,
      name: file,
      seconds: CASES_COSTS[file] ?? CASES_SECONDS_DEFAULT,
      onlyLongCases: !whole && !ORDERED_FILES.includes(file),
    })),
  ]
}

/** The parts whose names contain one of `texts`. */
export function namedParts(texts, parts = allParts()) {
  const named = texts.flatMap(text => {
    const matching = parts.filter(({ name }) => name.includes(text))
    if (matching.length === 0)
      throw new Error(`no part of the long tests has "${text}" in its name`)
    return matching
  })
  return [...new Set(named)]
}

/** Leaves out the tests that `vitest list` has named. */
export function withoutTests(part, names) {
  const patterns = names.map(name => name.replaceAll(/[$()*+.?[\\\]^{|}]/g, '\\$&'))
  return { ...part, pattern: `^(?!(?:${patterns.join('|')})$)`, omittedMax: names.length }
}

export function vitestArguments({ file, pattern }) {
  return ['run', join(ROOT, file), ...(pattern === undefined ? [] : ['-t', pattern])]
}

/** Whether `-t pattern` selects a test of a report. That flag joins the titles with " > ", unlike `fullName`. */
export function isSelected(pattern, { ancestorTitles, title }) {
  return new RegExp(pattern).test([...ancestorTitles, title].join(' > '))
}

/** A part has passed only if it has tests, and each of them has run. */
export function verdictOf({ pattern = '', omittedMax = Infinity }, { succeeded, report }) {
  if (!succeeded) return 'failed'
  const tests = report.testResults.flatMap(file => file.assertionResults)
  const own = tests.filter(test => isSelected(pattern, test))
  // A long case with the title of a quick test is omitted with it.
  const isComplete = own.length > 0 && tests.length - own.length <= omittedMax
  return isComplete && own.every(test => test.status === 'passed') ? 'passed' : 'skipped'
}
