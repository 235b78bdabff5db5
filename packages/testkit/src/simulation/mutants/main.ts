/** Shows that the simulator can fail: `npm run mutants`. The product's files are never changed. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { parseArgs } from 'node:util'
import { build } from 'esbuild'
import { simulate } from '../simulate.ts'
import { PACKAGES, sourceHash } from '../sources.ts'
import { type Mutant, MUTANTS, mutatedSource, QUICK_MUTANTS } from './list.ts'
import type { Failed } from './search.ts'
import { CAUGHT, SURVIVORS } from './survivors.ts'

const USAGE = `Usage: npm run mutants -- [--from N] [--seconds N] [--share N] [NAME …]

Removes one safeguard of the product at a time, and runs random seeds until one fails.
Fails if a mutant survives, or no longer applies. An expected survivor must fail its directed test.

  NAME         these mutants only
  --share N    N of the quickly found mutants, chosen by the hash of the simulated source
  --from N     the first seed [1]
  --seconds N  the processor time for each mutant [120]
`

/** Most objects of a seed die young. */
const YOUNG_HEAP = '--max-semi-space-size=64'
/** A search is too short to repay V8's best compiler. Node 20 has no other. */
const COMPILERS = Number.parseInt(process.versions.node, 10) >= 24 ? ['--no-turbofan'] : []
/** A search that takes this many times its processor time is ended. */
const HANG_FACTOR = 10

async function main(): Promise<number> {
  const { values, positionals: names } = parseArgs({
    allowPositionals: true,
    options: {
      help: { type: 'boolean' },
      from: { type: 'string', default: '1' },
      seconds: { type: 'string', default: '120' },
      share: { type: 'string' },
    },
  })
  if (values.help === true) {
    say(`${USAGE}\n${MUTANTS.map(({ name }) => name).join('\n')}`)
    return 0
  }
  for (const key of ['from', 'seconds', 'share'] as const)
    if (!/^\d{1,15}$/.test(values[key] ?? '0')) throw new Error(`--${key} takes a number`)
  const unknown = names.find(name => !MUTANTS.some(each => each.name === name))
  if (unknown !== undefined) throw new Error(`there is no mutant ${unknown}; --help lists them`)
  const chosen = values.share === undefined ? named(names) : shareOf(Number(values.share))
  let [found, caught] = [0, 0]
  for (const mutant of chosen) {
    const failed = await search(mutant, values.from, Number(values.seconds))
    if (failed === CAUGHT) {
      caught += 1
      say(`${mutant.name}: survives the seeds, and only its directed test catches it`)
    } else if (typeof failed === 'string') say(`${mutant.name}: FAILED: ${failed}`)
    else {
      found += 1
      say(
        `${mutant.name}: found after ${failed.count} seeds and ${failed.seconds.toFixed(0)} s, by seed ${failed.seed} (${failed.problem.split(':')[0]})`,
      )
    }
  }
  say(`${found} of ${chosen.length} mutants found`)
  return found + caught === chosen.length ? 0 : 1
}

/** All of them, if there are no names. */
function named(names: readonly string[]): Mutant[] {
  return MUTANTS.filter(({ name }) => names.length === 0 || names.includes(name))
}

function shareOf(count: number): Mutant[] {
  const quick = named(QUICK_MUTANTS)
  const first = sourceHash() % quick.length
  return [...quick.slice(first), ...quick.slice(0, first)].slice(0, count)
}

/** Returns the first seed that fails only with the mutant, or the reason why there is none. */
async function search(
  mutant: Mutant,
  from: string,
  seconds: number,
): Promise<Failed | typeof CAUGHT | string> {
  const path = join(PACKAGES, mutant.file)
  const contents = mutatedSource(mutant, readFileSync(path, 'utf8'))
  if (contents === undefined) return `it no longer applies to ${mutant.file}`
  // Below node_modules, so that the bundle finds the native modules.
  const cache = join(PACKAGES, '../node_modules/.cache')
  mkdirSync(cache, { recursive: true })
  const directory = mkdtempSync(join(cache, 'mutant-'))
  try {
    const program = join(directory, 'search.mjs')
    await bundle(program, path, contents)
    const child = spawn(
      process.execPath,
      [YOUNG_HEAP, ...COMPILERS, program, `${mutant.file} ${mutant.name}`, from, String(seconds)],
      { stdio: ['ignore', 'pipe', 'inherit'], timeout: HANG_FACTOR * seconds * 1000 },
    )
    const exited = once(child, 'exit')
    for await (const line of createInterface({ input: child.stdout })) {
      const failed = JSON.parse(line) as Failed
      if ((await simulate(failed.seed)).problems.length === 0) {
        child.kill()
        return failed
      }
      say(`seed ${failed.seed} fails without a mutant too`)
    }
    const [status] = await exited
    if (mutant.name in SURVIVORS) return status === CAUGHT ? CAUGHT : 'its directed test misses it'
    return status === 0 ? `it has survived for ${seconds} s` : 'its search has crashed or hung'
  } finally {
    rmSync(directory, { recursive: true })
  }
}

async function bundle(outfile: string, path: string, contents: string): Promise<void> {
  await build({
    entryPoints: [join(PACKAGES, 'testkit/src/simulation/mutants/search.ts')],
    outfile,
    bundle: true,
    platform: 'node',
    format: 'esm',
    target: `node${process.versions.node}`,
    conditions: ['ashlar-simulation', 'ashlar-source'],
    external: ['koffi', 'pino'],
    logLevel: 'error',
    // For the dependencies that are CommonJS.
    banner: {
      js: "const require = process.getBuiltinModule('module').createRequire(import.meta.url)",
    },
    plugins: [
      {
        name: 'mutant',
        setup: plugin =>
          plugin.onLoad({ filter: new RegExp(`${path.split('/').at(-1)}$`) }, file =>
            file.path === path ? { contents, loader: 'ts' } : undefined,
          ),
      },
    ],
  })
}

function say(text: string): void {
  process.stdout.write(`${text}\n`)
}

process.exitCode = await main().catch((error: Error) => {
  say(error.message)
  return 2
})
