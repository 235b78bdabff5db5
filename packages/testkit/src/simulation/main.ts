/** The runner of simulations, one seed after the other: `npm run simulate`. */

import { parseArgs } from 'node:util'
import { type GeoSimulation, simulateGeoReplication } from './geo/session.ts'
import { ASKED_SHAPES, planText, SHAPES } from './plan.ts'
import { simulate } from './simulate.ts'

/** Failing seeds that are printed in full. */
const TOLD_MAX = 20
const ALL_SHAPES = [...SHAPES, ...ASKED_SHAPES, 'geo-replication'] as const
type AnyShape = (typeof ALL_SHAPES)[number]

const USAGE = `Usage: npm run simulate -- [--from N] [--seeds N] [--shape SHAPE]
       npm run simulate -- --seed N [--shape SHAPE]

Runs seeds one after the other; prints those that fail, and how to run them again.

  --from N       the first seed [1]
  --seeds N      how many [100]
  --seed N       this one only, with its history
  --shape SHAPE  ${ALL_SHAPES.join(', ')} [by the seed]
`

function wordsOf(words: readonly string[]) {
  return parseArgs({
    args: [...words],
    options: {
      help: { type: 'boolean' },
      seed: { type: 'string' },
      from: { type: 'string', default: '1' },
      seeds: { type: 'string', default: '100' },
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
  const wrong = (['seed', 'from', 'seeds'] as const).find(key => {
    const text = values[key]
    return text !== undefined && !/^\d{1,15}$/.test(text)
  })
  if (wrong !== undefined) {
    say(`--${wrong} takes a number`)
    return 2
  }
  if (values.seed !== undefined) return one(Number(values.seed), shape)
  return many(Number(values.from), Number(values.seeds), shape)
}

async function run(seed: number, shape: AnyShape | undefined): Promise<GeoSimulation> {
  if (shape === 'geo-replication') return simulateGeoReplication(seed)
  const result = await simulate(seed, { shape })
  return { ...result, description: planText(result.plan) }
}

async function one(seed: number, shape: AnyShape | undefined): Promise<number> {
  const { lines, problems, digest } = await run(seed, shape)
  for (const line of lines) say(line)
  say(
    problems.length === 0
      ? `seed ${seed}: all is well`
      : `seed ${seed}: ${problems.length} problems`,
  )
  say(`digest ${digest}`)
  return problems.length === 0 ? 0 : 1
}

async function many(from: number, count: number, shape: AnyShape | undefined): Promise<number> {
  let failed = 0
  let operations = 0
  let events = 0
  let migrated = 0
  const began = process.hrtime.bigint()
  for (let seed = from; seed < from + count; seed++) {
    const result = await run(seed, shape)
    operations += result.operations
    events += result.events
    migrated += result.migrated
    if (result.problems.length === 0) continue
    failed += 1
    if (failed > TOLD_MAX) continue
    say(`seed ${seed} (${result.description}):`)
    for (const problem of result.problems.slice(0, 4)) say(`  ${problem}`)
    const how = shape === undefined ? '' : ` --shape ${shape}`
    say(`  again: npm run simulate -- --seed ${seed}${how}`)
  }
  const seconds = Number(process.hrtime.bigint() - began) / 1e9
  say(
    `${count} seeds from ${from}: ${failed} failed; ${operations} operations, ${migrated} migrations, ${events} events, ${seconds.toFixed(1)} s`,
  )
  return failed === 0 ? 0 : 1
}

function say(text: string): void {
  process.stdout.write(`${text}\n`)
}

process.exitCode = await main()
