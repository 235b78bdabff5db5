// Usage: count-tests.mjs [--elapsed SECONDS] [--fault-node PATH] [SCRIPT …]
// Runs the given npm test scripts, and then the commit's share of the long tests.
// The share's fault tests run on the Node of --fault-node.
// Ends with "N passed, N failed, N skipped", where skipped includes every long test that was left out.
import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, dirname, join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import {
  budgetAfter,
  FAULT_FILE,
  FILES_WITH_CASES,
  isLongFile,
  namedParts,
  partsOf,
  shareOf,
} from './long-share.mjs'
import { Tally } from './test-tally.mjs'

const ROOT = fileURLToPath(new URL('..', import.meta.url))
const VITEST = join(ROOT, 'node_modules/.bin/vitest')
const SLOWEST_FILES = 10
const MATCHES_NOTHING = '(?!)'

const { values, positionals: scripts } = parseArgs({
  allowPositionals: true,
  options: { elapsed: { type: 'string', default: '0' }, 'fault-node': { type: 'string' } },
})
if (!/^\d+$/.test(values.elapsed)) throw new Error(`--elapsed: "${values.elapsed}" is not a number`)
const override = process.env.ASHLAR_LONG_SHARE
  ? namedParts(process.env.ASHLAR_LONG_SHARE)
  : undefined

if (values['fault-node'] !== undefined && basename(values['fault-node']) !== 'node')
  throw new Error('--fault-node: the programs look for a file with the name "node"')

const tally = new Tally()
const print = text => process.stdout.write(`${text}\n`)
const column = seconds => `${seconds.toFixed(0).padStart(5)} s`

function fail(message) {
  print(`FAILED: ${message}`)
  process.exitCode = 1
}

/** Runs a command that ends in vitest's arguments, and returns the results of its files. */
function run(title, [command, ...args], { env = {}, quiet = false } = {}) {
  print(`\n== ${title}`)
  const directory = mkdtempSync(join(tmpdir(), 'ashlar-tests-'))
  const file = join(directory, 'results.json')
  const reporters = [...(quiet ? [] : ['--reporter=default']), '--reporter=json']
  try {
    const { status } = spawnSync(command, [...args, ...reporters, `--outputFile.json=${file}`], {
      cwd: ROOT,
      env: { ...process.env, ASHLAR_COMPILED: '1', ...env },
      stdio: 'inherit',
    })
    if (status !== 0) fail(title)
    // Without a report, as after a failed build, the step counts as one failure.
    const crash = { name: title, status: 'failed', assertionResults: [], startTime: 0, endTime: 0 }
    const report = existsSync(file)
      ? JSON.parse(readFileSync(file, 'utf8'))
      : { testResults: [crash] }
    tally.add(report)
    if (quiet)
      for (const each of report.testResults)
        if (each.message) print(`${each.name}: ${each.message}`)
    return report.testResults
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}

/** Loads the long files and those with `longCases` without running a test, so that their tests count. */
function listLongTests() {
  const files = run(
    'list of the long tests',
    [VITEST, 'run', '-t', MATCHES_NOTHING, '.long.test.ts', ...FILES_WITH_CASES],
    // The tools of files that never run in CI are not required.
    { env: { ASHLAR_LONG: '1', ASHLAR_LISTING: '1', ASHLAR_INTEROP: '' }, quiet: true },
  )
  for (const { file, name, pattern } of partsOf()) {
    const tests = files.find(each => each.name === join(ROOT, file))?.assertionResults ?? []
    if (pattern !== undefined && !tests.some(test => new RegExp(pattern).test(test.fullName)))
      fail(`scripts/long-costs.mjs: no test belongs to ${name}`)
  }
}

/** Outside a git checkout, the date takes the place of the hash. */
function commit() {
  const { status, stdout } = spawnSync('git', ['rev-parse', 'HEAD'], {
    cwd: ROOT,
    encoding: 'utf8',
  })
  return status === 0 ? stdout.trim() : new Date().toISOString().slice(0, 10)
}

function faultEnvironment() {
  const node = values['fault-node']
  if (node === undefined) return {}
  print(`\nThe fault tests run on Node ${execFileSync(node, ['--version'], { encoding: 'utf8' })}`)
  execFileSync(node, [join(ROOT, 'scripts/bundle.mjs')], { stdio: 'inherit' })
  return { PATH: `${dirname(node)}:${process.env.PATH}` }
}

function runShare() {
  const end = process.uptime() + budgetAfter(Number(values.elapsed) + process.uptime())
  const secondsLeft = () => end - process.uptime()
  if (override === undefined) print(`\nBudget for long tests: ${secondsLeft().toFixed(0)} s`)
  const lines = []
  for (const { file, name, pattern, seconds } of override ?? shareOf(commit(), secondsLeft)) {
    const started = process.uptime()
    const titles = pattern === undefined ? [] : ['-t', pattern]
    run(name, [VITEST, 'run', file, ...titles], {
      env: {
        ASHLAR_LONG: isLongFile(file) ? '1' : 'cases',
        ...(file === FAULT_FILE && faultEnvironment()),
      },
    })
    lines.push(`${column(process.uptime() - started)}  ${name}, recorded: ${seconds ?? 'none'}`)
  }
  print(`\nShare of the long tests:\n${lines.join('\n') || '  none'}`)
}

for (const script of scripts) run(`npm run ${script}`, ['npm', 'run', '--silent', script, '--'])
listLongTests()
runShare()
print('\nSlowest files:')
for (const { file, seconds } of tally.slowest(SLOWEST_FILES))
  if (seconds > 0) print(`${column(seconds)}  ${relative(ROOT, file)}`)
print(`\n${tally.summary}`)
