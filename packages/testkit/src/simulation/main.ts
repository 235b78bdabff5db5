/** The command that runs simulations: `npm run simulate`. */

import { randomInt } from 'node:crypto'
import { availableParallelism } from 'node:os'
import { parseArgs } from 'node:util'
import { startCoverage } from './coverage.ts'
import { EXPECTED_FAILURES, GATE } from './gate.ts'
import { VIAS } from './mount/habits.ts'
import { ALL_SHAPES, type Job, outcomeOf, simulateJob } from './runner/job.ts'
import { Report } from './runner/report.ts'
import { runJobs } from './runner/workers.ts'

const JOBS_MAX = 256
/** A random source uses only 32 bits of its seed. */
const FRESH_SEED_MAX = 2 ** 31

const USAGE = `Usage: npm run simulate -- [--from N] [--seeds N] [--seconds N] [--shape SHAPE] [--via VIA] [--resizing] [--jobs N] [--coverage]
       npm run simulate -- --gate [--jobs N] [--coverage]
       npm run simulate -- --seed N [--shape SHAPE] [--via VIA]

Runs seeds on every core; prints those that fail, and how to run them again.

  --from N       the first seed [a random one]
  --seeds N      how many [100, or no limit with --seconds]
  --seconds N    starts no seed after this time
  --resizing     only the seeds with add-brick or remove-brick; the others are not counted
  --gate         the seeds that CI runs
  --jobs N       processes, from 1 to ${JOBS_MAX} [one for each core]
  --coverage     uses one core; prints the share of lines that ran, and the functions that no seed has called
  --seed N       this one only, with its history
  --via VIA      the programs use mounts (bridge) or the library (library) [by the seed]
  --shape SHAPE  ${ALL_SHAPES.join(', ')} [by the seed]
`

function optionsOf(args: string[]) {
  const { values } = parseArgs({
    args,
    options: {
      help: { type: 'boolean' },
      coverage: { type: 'boolean' },
      resizing: { type: 'boolean' },
      gate: { type: 'boolean' },
      seed: { type: 'string' },
      from: { type: 'string' },
      seeds: { type: 'string' },
      seconds: { type: 'string' },
      jobs: { type: 'string' },
      via: { type: 'string' },
      shape: { type: 'string' },
    },
  })
  const number = (key: 'seed' | 'from' | 'seeds' | 'seconds' | 'jobs'): number | undefined => {
    const text = values[key]
    if (text !== undefined && !/^\d{1,15}$/.test(text)) throw new Error(`--${key} takes a number`)
    return text === undefined ? undefined : Number(text)
  }
  const shape = ALL_SHAPES.find(each => each === values.shape)
  if (values.shape !== undefined && shape === undefined)
    throw new Error(`there is no shape ${values.shape}`)
  const via = VIAS.find(each => each === values.via)
  if (values.via !== undefined && via === undefined)
    throw new Error(`--via takes ${VIAS.join(' or ')}`)
  if (via === 'bridge' && shape === 'geo-replication')
    throw new Error('the shape geo-replication has no mounts')
  const chosen = (['seed', 'from', 'seeds', 'seconds', 'shape', 'via'] as const).find(
    key => key in values,
  )
  if (values.gate === true && chosen !== undefined)
    throw new Error(`--gate has its own seeds, and takes no --${chosen}`)
  const rival = (['gate', 'seed', 'shape'] as const).find(key => key in values)
  if (values.resizing === true && rival !== undefined)
    throw new Error(`--resizing selects among all seeds, and takes no --${rival}`)
  const jobs = number('jobs') ?? Math.min(JOBS_MAX, availableParallelism())
  if (jobs < 1 || jobs > JOBS_MAX) throw new Error(`--jobs takes a number from 1 to ${JOBS_MAX}`)
  const seconds = number('seconds')
  const count = number('seeds') ?? (seconds === undefined ? 100 : Number.POSITIVE_INFINITY)
  if (count === 0 || seconds === 0) throw new Error('a run needs at least one seed and one second')
  const from = number('from') ?? randomInt(FRESH_SEED_MAX)
  return { ...values, seed: number('seed'), from, count, seconds, jobs, shape, via }
}

async function main(): Promise<number> {
  let options: ReturnType<typeof optionsOf>
  try {
    options = optionsOf(process.argv.slice(2))
  } catch (error) {
    say(`${(error as Error).message}\n\n${USAGE}`)
    return 2
  }
  const { seed, from, shape, via } = options
  if (options.help === true) {
    say(USAGE)
    return 0
  }
  if (seed !== undefined) return one({ seed, shape, via })
  const isGate = options.gate === true
  if (!isGate) say(`seeds from ${from}`)
  const coverage = options.coverage === true ? await startCoverage() : undefined
  const isWanted = options.resizing === true ? await resizingFilter() : () => true
  const jobs = isGate ? GATE.values() : range(options, isWanted)
  const report = new Report(say, isGate ? EXPECTED_FAILURES : [])
  if (coverage !== undefined) {
    for (const job of jobs) report.add(await outcomeOf(job))
    for (const line of await coverage()) say(line)
  } else await runJobs(jobs, options.jobs, outcome => report.add(outcome))
  return report.finish(process.uptime()) ? 0 : 1
}

/** It imports the product, which a measurement of coverage must precede. */
async function resizingFilter(): Promise<(job: Job) => boolean> {
  const { scenarioOf } = await import('./scenario.ts')
  return ({ seed, via }) =>
    scenarioOf(seed, undefined, via).commands.some(
      name => name === 'add-brick' || name === 'remove-brick',
    )
}

function* range(
  options: ReturnType<typeof optionsOf>,
  isWanted: (job: Job) => boolean,
): Generator<Job> {
  const { from, count, seconds = Number.POSITIVE_INFINITY, shape, via } = options
  const endsAt = process.uptime() + seconds
  for (let seed = from, left = count; left > 0 && process.uptime() < endsAt; seed++) {
    if (!isWanted({ seed, via })) continue
    left--
    yield { seed, shape, via }
  }
}

async function one(job: Job): Promise<number> {
  const { description, lines, problems, knownFaults, digest } = await simulateJob(job)
  for (const line of [`seed ${job.seed}: ${description}`, ...lines, ...problems]) say(line)
  for (const fault of knownFaults) say(`known issue: ${fault}`)
  say(`seed ${job.seed}: ${problems.length === 0 ? 'all is well' : `${problems.length} problems`}`)
  say(`digest ${digest}`)
  return problems.length === 0 ? 0 : 1
}

function say(text: string): void {
  process.stdout.write(`${text}\n`)
}

process.exitCode = await main().catch((error: Error) => {
  say(error.message)
  return 1
})
