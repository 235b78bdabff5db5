/** `npm run torture`: runs seeds of the torture test, and exits with 1 if any has failed. */

import { randomInt } from 'node:crypto'
import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { explain } from './broken-promise.ts'
import { optionFeatures } from './features.ts'
import {
  INGREDIENTS,
  ROUNDS_DEFAULT,
  torture,
  type TortureOptions,
  tortureSkipReason,
} from './run.ts'

const FRESH_SEEDS = 1_000_000
const USAGE = `Usage: npm run torture -- [OPTION …]
  --seed N            the first seed; default: a random one
  --minutes M         go on with the next seeds for this long; default: one seed
  --rounds N          rounds of each seed; default: ${ROUNDS_DEFAULT}
  --programs DIR      the bin directory of another build
  --without LIST      leave out these volume options, or any of the names below
To narrow a failure down, replace the seed's choices:
  --type NAME, --file-system NAME
  --features LIST     features, and volume options to switch from their default
  --steps LIST        a fault or an operation for each round
A LIST is separated by commas. The names are:
${Object.entries(INGREDIENTS)
  .map(([kind, names]) => `    ${kind}: ${names.join(' ')}`)
  .join('\n')}`

function print(line: string): void {
  process.stdout.write(`${line}\n`)
}

function wholeNumber(flag: string, text: string): number {
  if (!/^[1-9]\d{0,8}$/.test(text))
    throw new Error(`--${flag}: "${text}" is not a number from 1 to 999999999`)
  return Number(text)
}

/** Splits a list of ingredients of these kinds. The features include the volume options. */
function names(flag: string, list: string | undefined, ...kinds: string[]): string[] | undefined {
  const known = kinds.flatMap(kind => INGREDIENTS[kind] ?? [])
  if (kinds.includes('features')) known.push(...Object.keys(optionFeatures()))
  const given = list?.split(',').filter(Boolean)
  const unknown = given?.find(name => !known.includes(name))
  if (unknown !== undefined) throw new Error(`--${flag}: "${unknown}" is unknown; see --help`)
  return given
}

/** Returns undefined for `--help`. */
function parse(): TortureOptions | undefined {
  const text = { type: 'string' } as const
  const { values } = parseArgs({
    options: {
      seed: text,
      minutes: text,
      rounds: text,
      programs: text,
      without: text,
      type: text,
      'file-system': text,
      features: text,
      steps: text,
      help: { type: 'boolean' },
    },
  })
  if (values.help === true) return undefined
  const programs = values.programs === undefined ? undefined : resolve(values.programs)
  if (programs !== undefined && !existsSync(`${programs}/glusterd`))
    throw new Error(`--programs: ${programs} has no glusterd`)
  return {
    seed: wholeNumber('seed', values.seed ?? String(randomInt(1, FRESH_SEEDS))),
    rounds: wholeNumber('rounds', values.rounds ?? String(ROUNDS_DEFAULT)),
    ...(values.minutes === undefined
      ? {}
      : { deadlineMs: wholeNumber('minutes', values.minutes) * 60_000 }),
    without: names('without', values.without, ...Object.keys(INGREDIENTS)) ?? [],
    type: names('type', values.type, 'volume types')?.join(),
    fileSystem: names('file-system', values['file-system'], 'file systems')?.join(),
    features: names('features', values.features, 'features'),
    steps: names('steps', values.steps, 'faults', 'operations'),
    programs,
    print,
  }
}

async function runSeeds(options: TortureOptions): Promise<number> {
  if (tortureSkipReason() !== undefined) return 2
  const failed: number[] = []
  let { seed, deadlineMs = 0 } = options
  const interrupted = new Promise<never>((_, reject) => {
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'])
      process.on(signal, () => {
        deadlineMs = 0
        reject(new Error(`interrupted by ${signal}`))
      })
  })
  // The signal can arrive before a run waits for it.
  interrupted.catch(() => undefined)
  do {
    const { failure } = await torture({ ...options, seed, interrupted })
    print(`${failure ?? `Seed ${seed} passed.`}\n`)
    if (failure !== undefined) failed.push(seed)
    seed++
  } while (performance.now() < deadlineMs)
  print(
    `${seed - options.seed - failed.length} passed, ${failed.length} failed ${failed.join(' ')}`.trim(),
  )
  return failed.length === 0 ? 0 : 1
}

try {
  const options = parse()
  if (options === undefined) print(USAGE)
  else process.exitCode = await runSeeds(options)
} catch (error) {
  process.stderr.write(`torture: ${explain(error)}\n`)
  process.exitCode = 2
}
// An interrupted run may still be polling.
process.exit()
