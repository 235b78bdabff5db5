// Usage: count-tests.mjs [--elapsed SECONDS] [--simulated SECONDS] [SCRIPT …]
// Runs the given npm test scripts, and then CI's share of the long tests. --simulated is the part of
// --elapsed that the simulator has had.
// Ends with "N passed, N failed, N skipped", where skipped includes every long test that was left out.
import { join, relative } from 'node:path'
import { parseArgs } from 'node:util'
import { ciShare } from './ci-share.mjs'
import {
  allParts,
  FILES_WITH_CASES,
  isSelected,
  namedParts,
  verdictOf,
  vitestArguments,
} from './long-parts.mjs'
import { quickTestsOf, ROOT, runTests, VITEST } from './run-vitest.mjs'
import { filesWithSkips, incompleteFiles, Tally } from './test-tally.mjs'

const SLOWEST_FILES = 10
const MATCHES_NOTHING = '(?!)'

const { values, positionals: scripts } = parseArgs({
  allowPositionals: true,
  options: {
    elapsed: { type: 'string', default: '0' },
    simulated: { type: 'string', default: '0' },
  },
})
for (const name of ['elapsed', 'simulated'])
  if (!/^\d+$/.test(values[name])) throw new Error(`--${name}: "${values[name]}" is not a number`)
const named = process.env.ASHLAR_LONG_SHARE
const override = named ? namedParts(named === 'none' ? [] : named.split(',')) : undefined

const tally = new Tally()
const steps = []
const print = text => process.stdout.write(`${text}\n`)
const npmRun = script => ['npm', 'run', '--silent', script, '--']
const column = seconds => `${seconds.toFixed(0).padStart(5)} s`

function fail(message) {
  print(`FAILED: ${message}`)
  process.exitCode = 1
}

async function run(title, command, { env, quiet = false } = {}) {
  print(`\n== ${title}`)
  const outcome = await runTests([...command, ...(quiet ? [] : ['--reporter=default'])], { env })
  if (!outcome.succeeded) fail(title)
  tally.add(outcome.report)
  steps.push(`${column(outcome.seconds)}  ${title}`)
  return outcome
}

/** Loads the long files and those with `longCases` without running a test, so that their tests count. */
async function listLongTests() {
  const { report } = await run(
    'list of the long tests',
    [VITEST, 'run', '-t', MATCHES_NOTHING, '.long.test.ts', ...FILES_WITH_CASES],
    // The tools of files that never run in CI are not required.
    { env: { ASHLAR_LONG: '1', ASHLAR_LISTING: '1', ASHLAR_INTEROP: '' }, quiet: true },
  )
  const files = report.testResults
  for (const { name, message } of files) if (message) print(`${name}: ${message}`)
  for (const { file, name, pattern } of allParts()) {
    const tests = files.find(each => each.name === join(ROOT, file))?.assertionResults ?? []
    if (pattern !== undefined && !tests.some(test => isSelected(pattern, test)))
      fail(`scripts/long-costs.mjs: no test belongs to ${name}`)
  }
}

/**
 * Runs `npm test` as on a fresh machine. Then repeats, with all programs, the files that have lacked
 * one. A listing separates those from the files that only leave tests to the long run.
 */
async function runQuickTests() {
  const { report } = await run(
    'npm test, on a bare machine',
    [process.execPath, join(ROOT, 'scripts/bare-machine.mjs'), ...npmRun('test')],
    { env: { ASHLAR_INTEROP: '' } },
  )
  const candidates = filesWithSkips(report)
  const listed = candidates.length === 0 ? [] : await quickTestsOf(candidates)
  if (listed === undefined) fail('list of the tests that a bare machine skips')
  const files = listed === undefined ? candidates : incompleteFiles(report, listed)
  const env = { ASHLAR_COMPILED: '1' }
  if (files.length > 0)
    await run('quick tests that need programs', [VITEST, 'run', ...files], { env })
}

// The listing needs one core, and so does CI's first script.
const listing = listLongTests()
let simulated = Number(values.simulated)
for (const script of scripts) {
  const outcome =
    script === 'test' ? await runQuickTests() : await run(`npm run ${script}`, npmRun(script))
  if (script === 'test:simulation') simulated += outcome.seconds
}
await listing
for (const part of override ??
  ciShare(simulated, () => Number(values.elapsed) + process.uptime())) {
  const env = { ASHLAR_LONG: 'cases' }
  const outcome = await run(part.name, [VITEST, ...vitestArguments(part)], { env })
  steps.push(`${steps.pop()}: ${verdictOf(part, outcome)}`)
}
print(`\nSteps:\n${steps.join('\n')}\n\nSlowest files:`)
for (const { file, seconds } of tally.slowest(SLOWEST_FILES))
  if (seconds > 0) print(`${column(seconds)}  ${relative(ROOT, file)}`)
print(`\n${tally.summary}`)
