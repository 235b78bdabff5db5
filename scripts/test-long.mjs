// `npm run test:long`: runs the parts of the long tests that have not passed on this revision.
import { closeSync, openSync } from 'node:fs'
import { join, relative } from 'node:path'
import { parseArgs } from 'node:util'
import { allParts, namedParts, verdictOf, vitestArguments, withoutTests } from './long-parts.mjs'
import { LongResults, revisionOf } from './long-results.mjs'
import { quickTestsOf, ROOT, runTests, VITEST } from './run-vitest.mjs'

const USAGE = `Usage: npm run test:long -- [FLAG …] [TEXT …]
  TEXT         only the parts with this text in their names
  --release    the release tests instead of the others
  --whole      every case of each sweep, and the full sizes
  --again      also the parts that have passed on this revision
  --jobs N     the number of concurrent parts [3]
  --minutes N  start no part after this time
  --status     print the results, and run nothing`

const print = text => process.stdout.write(`${text}\n`)

function parseCommandLine() {
  const flag = { type: 'boolean' }
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      release: { ...flag, default: false },
      whole: flag,
      again: flag,
      status: flag,
      help: flag,
      jobs: { type: 'string', default: '3' },
      minutes: { type: 'string' },
    },
  })
  for (const name of ['jobs', 'minutes'])
    if (!/^[1-9]\d{0,3}$/.test(values[name] ?? '1'))
      throw new Error(`--${name}: "${String(values[name])}" is not a number from 1 to 9999`)
  const all = allParts(values.whole)
  const parts =
    positionals.length > 0
      ? namedParts(positionals, all)
      : all.filter(({ reason }) => (reason !== undefined) === values.release)
  return { ...values, all, parts }
}

async function runPart(part, log, whole) {
  const output = openSync(log, 'w')
  try {
    const quick = part.onlyLongCases ? await quickTestsOf([part.file], output) : []
    if (quick === undefined) return 'failed'
    const names = quick.map(({ name }) => name)
    const narrowed = names.length > 0 ? withoutTests(part, names) : part
    const command = [VITEST, ...vitestArguments(narrowed), '--reporter=verbose', '--no-color']
    const env = { ASHLAR_LONG: whole ? '1' : 'cases' }
    // Linux gives each detached process, and so each daemon, an equal share of the processors.
    // Otherwise the commands of all parts together would get one share.
    return verdictOf(narrowed, await runTests(command, { env, output, detached: true }))
  } finally {
    closeSync(output)
  }
}

function printResult(results, part) {
  const verdict = results.verdict(part)
  const measured = verdict === 'not run' ? '' : `${results.last(part).seconds} s`
  const expected = part.reason ?? `expected: ${part.seconds} s`
  print(`${verdict.padEnd(7)} ${measured.padStart(6)}  ${part.name}; ${expected}`)
  if (verdict === 'failed' || verdict === 'skipped')
    print(`${''.padEnd(16)}see ${relative(ROOT, results.pathOf(part, 'log'))}`)
}

async function runParts(results, revision, { parts, again, whole, jobs, minutes = Infinity }) {
  const queue = results.ordered(parts).filter(part => again || results.verdict(part) !== 'passed')
  print(`${queue.length} of ${parts.length} parts are to run.`)
  const worker = async () => {
    while (queue.length > 0 && process.uptime() < Number(minutes) * 60) {
      const part = queue.shift()
      results.begin(part)
      const started = process.uptime()
      const verdict = await runPart(part, results.pathOf(part, 'log'), whole)
      if (revisionOf(ROOT) !== revision)
        throw new Error(`the checkout has changed during ${part.name}, whose result is dropped`)
      results.record(part, verdict, Math.round(process.uptime() - started))
      printResult(results, part)
    }
  }
  await Promise.all(Array.from({ length: Number(jobs) }, worker))
}

async function main() {
  const options = parseCommandLine()
  if (options.help) return print(USAGE)
  const { all, parts, status, whole } = options
  const revision = revisionOf(ROOT)
  const results = new LongResults(join(ROOT, '.test-results', whole ? 'whole' : 'sample'), revision)
  if (!status) await runParts(results, revision, options)

  const summaryOf = group =>
    ['passed', 'failed', 'skipped', 'not run']
      .map(
        verdict => `${group.filter(part => results.verdict(part) === verdict).length} ${verdict}`,
      )
      .join(', ')
  const open = parts.filter(part => results.verdict(part) !== 'passed')
  print(`\nRevision ${revision}`)
  for (const part of status ? parts : open) printResult(results, part)
  print(
    `Parts of the release tests: ${summaryOf(all.filter(({ reason }) => reason !== undefined))}`,
  )
  print(`Parts of the long tests: ${summaryOf(all.filter(({ reason }) => reason === undefined))}`)
  if (open.length > 0) process.exitCode = 1
}

await main().catch(error => {
  process.stderr.write(`test:long: ${error.message}\n`)
  process.exitCode = 2
})
