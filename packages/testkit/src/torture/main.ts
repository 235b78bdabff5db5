/** `npm run torture`: runs seeds of the torture test, and exits with 1 if any has failed. */

import { randomInt } from 'node:crypto'
import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { explain } from './broken-promise.ts'
import { INGREDIENTS, torture, type TortureOptions, tortureSkipReason } from './run.ts'

const FRESH_SEEDS = 1_000_000
const USAGE = `Usage: npm run torture -- [OPTION …]
  --seed N        the first seed; default: a random one
  --minutes M     go on with the next seeds for this long; default: one seed
  --rounds N      rounds of each seed; default: 8
  --programs DIR  the bin directory of another build
  --without LIST  leave out these volume options, or any of the following, separated by commas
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
      help: { type: 'boolean' },
    },
  })
  if (values.help === true) return undefined
  const without = values.without?.split(',') ?? []
  const unknown = without.find(
    name => !name.includes('.') && !Object.values(INGREDIENTS).flat().includes(name),
  )
  if (unknown !== undefined) throw new Error(`--without: "${unknown}" is unknown; see --help`)
  const programs = values.programs === undefined ? undefined : resolve(values.programs)
  if (programs !== undefined && !existsSync(`${programs}/glusterd`))
    throw new Error(`--programs: ${programs} has no glusterd`)
  return {
    seed: wholeNumber('seed', values.seed ?? String(randomInt(1, FRESH_SEEDS))),
    rounds: wholeNumber('rounds', values.rounds ?? '8'),
    ...(values.minutes === undefined
      ? {}
      : { deadlineMs: wholeNumber('minutes', values.minutes) * 60_000 }),
    without,
    programs,
    print,
  }
}

async function runSeeds(options: TortureOptions): Promise<number> {
  if (tortureSkipReason() !== undefined) return 2
  const failed: number[] = []
  let { seed } = options
  do {
    const { failure } = await torture({ ...options, seed })
    print(`${failure ?? `Seed ${seed} passed.`}\n`)
    if (failure !== undefined) failed.push(seed)
    seed++
  } while (performance.now() < (options.deadlineMs ?? 0))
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
