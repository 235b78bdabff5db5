/** The runner of simulations, one seed after the other: `npm run simulate`. */

import { parseArgs } from 'node:util'
import { startCoverage } from './coverage.ts'
import { SHAPE_NAMES } from './shapes.ts'
import type { Simulation } from './simulate.ts'
import { sourceHash } from './sources.ts'

/** Failing seeds that are printed with their problems, and with an excerpt of their history. */
const REPORTS_MAX = 100
const EXCERPTS_MAX = 1
const PROBLEMS_MAX = 2
const ALL_SHAPES = [...SHAPE_NAMES, 'geo-replication'] as const
type AnyShape = (typeof ALL_SHAPES)[number]

const USAGE = `Usage: npm run simulate -- [--from N] [--seeds N] [--seconds N] [--shape SHAPE] [--coverage]
       npm run simulate -- --seed N [--shape SHAPE]

Runs seeds one after the other; prints those that fail, and how to run them again.

  --from N       the first seed; 'source' is a hash of the simulated source [1]
  --seeds N      how many [100, or no limit with --seconds]
  --seconds N    starts no seed after this time
  --coverage     prints the share of lines that ran, and the functions that no seed has called
  --seed N       this one only, with its history
  --shape SHAPE  ${ALL_SHAPES.join(', ')} [by the seed]
`

function wordsOf(words: readonly string[]) {
  return parseArgs({
    args: [...words],
    options: {
      help: { type: 'boolean' },
      coverage: { type: 'boolean' },
      seed: { type: 'string' },
      from: { type: 'string', default: '1' },
      seeds: { type: 'string' },
      seconds: { type: 'string' },
      shape: { type: 'string' },
    },
  }).values
}

async function main(): Promise<number> {
  let values: ReturnType<typeof wordsOf>
  try {
    values = wordsOf(process.argv.slice(2))
  } catch (error) {
    say(`${(error as Error).message}\n\n${USAGE}`)
    return 2
  }
  if (values.help === true) {
    say(USAGE)
    return 0
  }
  const shape = ALL_SHAPES.find(each => each === values.shape)
  if (values.shape !== undefined && shape === undefined) {
    say(`shapes: ${ALL_SHAPES.join(' ')}`)
    return 2
  }
  if (values.from === 'source') values.from = String(sourceHash())
  const wrong = (['seed', 'from', 'seeds', 'seconds'] as const).find(key => {
    const text = values[key]
    return text !== undefined && !/^\d{1,15}$/.test(text)
  })
  if (wrong !== undefined) {
    say(`--${wrong} takes a number`)
    return 2
  }
  if (values.seed !== undefined) return one(Number(values.seed), shape)
  const seconds = Number(values.seconds ?? Number.POSITIVE_INFINITY)
  const count = Number(
    values.seeds ?? (values.seconds === undefined ? 100 : Number.POSITIVE_INFINITY),
  )
  const report = values.coverage === true ? await startCoverage() : undefined
  const status = await many({ from: Number(values.from), count, seconds }, shape)
  for (const line of (await report?.()) ?? []) say(line)
  return status
}

/** Imports the product only now, so that a measurement of coverage can begin first. */
async function run(seed: number, shape: AnyShape | undefined): Promise<Simulation> {
  if (shape !== 'geo-replication') return (await import('./simulate.ts')).simulate(seed, { shape })
  return (await import('./geo/session.ts')).simulateGeoReplication(seed)
}

async function one(seed: number, shape: AnyShape | undefined): Promise<number> {
  const { description, lines, problems, knownFaults, digest } = await run(seed, shape)
  for (const line of [`seed ${seed}: ${description}`, ...lines, ...problems]) say(line)
  for (const fault of knownFaults) say(`known issue: ${fault}`)
  say(`seed ${seed}: ${problems.length === 0 ? 'all is well' : `${problems.length} problems`}`)
  say(`digest ${digest}`)
  return problems.length === 0 ? 0 : 1
}

interface Range {
  readonly from: number
  readonly count: number
  readonly seconds: number
}

async function many({ from, count, seconds }: Range, shape: AnyShape | undefined): Promise<number> {
  const total = { seeds: 0, failed: 0, operations: 0, migrated: 0, events: 0 }
  const known = new Map<string, number[]>()
  const began = process.uptime()
  for (; total.seeds < count && process.uptime() - began < seconds; total.seeds++) {
    const seed = from + total.seeds
    const result = await run(seed, shape)
    for (const key of ['operations', 'migrated', 'events'] as const) total[key] += result[key]
    for (const fault of result.knownFaults) known.set(fault, [...(known.get(fault) ?? []), seed])
    if (result.problems.length === 0 || ++total.failed > REPORTS_MAX) continue
    say(`seed ${seed} (${result.description}):`)
    if (total.failed <= EXCERPTS_MAX) for (const line of result.excerpt) say(line)
    for (const problem of result.problems.slice(0, PROBLEMS_MAX)) say(`  ${problem}`)
    say(
      `  again: npm run simulate -- --seed ${seed}${shape === undefined ? '' : ` --shape ${shape}`}`,
    )
  }
  for (const [fault, seeds] of known)
    say(`known issue in ${seeds.length} seeds, such as ${seeds[0]}: ${fault}`)
  say(
    `${total.seeds} seeds from ${from}: ${total.failed} failed; ${total.operations} operations, ` +
      `${total.migrated} migrations, ${total.events} events, ${(process.uptime() - began).toFixed(1)} s`,
  )
  return total.failed === 0 ? 0 : 1
}

function say(text: string): void {
  process.stdout.write(`${text}\n`)
}

process.exitCode = await main()
