/** Shows that the simulator can fail: `npm run mutants`. The product's files are never changed. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { parseArgs } from 'node:util'
import type { Plugin } from 'esbuild'
import { NODE_FLAGS, PACKAGES, SHORT_RUN_FLAGS, withBundle } from '../bundle.ts'
import { simulateJob } from '../runner/job.ts'
import { type Mutant, MUTANTS, mutatedSource, QUICK_MUTANTS } from './list.ts'
import type { Failed, Search } from './search.ts'
import { CAUGHT, SURVIVORS } from './survivors.ts'

const USAGE = `Usage: npm run mutants -- [--from N] [--seconds N] [NAME …]
       npm run mutants -- --gate

Removes one safeguard of the product at a time, and runs random seeds until one shows the harm that it prevents.
Fails if a mutant survives, or no longer applies. An expected survivor must fail its directed test.

  NAME         these mutants only
  --gate       the quickly found mutants that CI runs, each with a fixed number of seeds
  --from N     the first seed [1]
  --seconds N  the processor time for each mutant [300]
`

/** Many times what a quick mutant needs. A limit of time would make CI's verdict depend on the machine. */
const GATE_BUDGET: Budget = { from: 1, seeds: 200, seconds: Number.MAX_SAFE_INTEGER }
/** The gate begins these searches later, because the first seeds take a minute and find nothing. */
const GATE_FIRST_SEEDS: Readonly<Record<string, number>> = {
  'no-blame-for-metadata': 60,
  'removal-keeps-the-name': 140,
}
/** Of real time. A search that takes this long hangs. */
const SEARCH_MS_MAX = 4 * 3_600_000

type Budget = Omit<Search, 'file' | 'name'>

async function main(): Promise<number> {
  const { values, positionals: names } = parseArgs({
    allowPositionals: true,
    options: {
      help: { type: 'boolean' },
      from: { type: 'string', default: '1' },
      seconds: { type: 'string', default: '300' },
      gate: { type: 'boolean' },
    },
  })
  if (values.help === true) {
    say(`${USAGE}\n${MUTANTS.map(({ name }) => name).join('\n')}`)
    return 0
  }
  for (const key of ['from', 'seconds'] as const)
    if (!/^\d{1,15}$/.test(values[key])) throw new Error(`--${key} takes a number`)
  const unknown = names.find(name => !MUTANTS.some(each => each.name === name))
  if (unknown !== undefined) throw new Error(`there is no mutant ${unknown}; --help lists them`)
  const chosen = named(values.gate === true && names.length === 0 ? QUICK_MUTANTS : names)
  const budget =
    values.gate === true
      ? GATE_BUDGET
      : {
          from: Number(values.from),
          seeds: Number.MAX_SAFE_INTEGER,
          seconds: Number(values.seconds),
        }
  let [found, caught] = [0, 0]
  for (const mutant of chosen) {
    const from = (values.gate === true ? GATE_FIRST_SEEDS[mutant.name] : undefined) ?? budget.from
    const failed = await search(mutant, { ...budget, from })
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

/** Returns the first seed that fails only with the mutant, or the reason why there is none. */
async function search(mutant: Mutant, budget: Budget): Promise<Failed | typeof CAUGHT | string> {
  const { file, name } = mutant
  const path = join(PACKAGES, file)
  const contents = mutatedSource(mutant, readFileSync(path, 'utf8'))
  if (contents === undefined) return `it no longer applies to ${file}`
  const options = { conditions: ['ashlar-source'], plugins: [replacing(path, contents)] }
  return withBundle('testkit/src/simulation/mutants/search.ts', options, async program => {
    const request = JSON.stringify({ file, name, ...budget } satisfies Search)
    const flags = QUICK_MUTANTS.includes(name) ? SHORT_RUN_FLAGS : NODE_FLAGS
    const child = spawn(process.execPath, [...flags, program, request], {
      stdio: ['ignore', 'pipe', 'inherit'],
      timeout: SEARCH_MS_MAX,
    })
    const exited = once(child, 'exit')
    for await (const line of createInterface({ input: child.stdout })) {
      const failed = JSON.parse(line) as Failed
      if ((await simulateJob(failed)).problems.length === 0) {
        child.kill()
        return failed
      }
      say(`seed ${failed.seed} fails without a mutant too`)
    }
    const [status] = await exited
    if (name in SURVIVORS) return status === CAUGHT ? CAUGHT : 'its directed test misses it'
    return status === 0 ? 'it has survived' : 'its search has crashed or hung'
  })
}

function replacing(path: string, contents: string): Plugin {
  return {
    name: 'mutant',
    setup: plugin =>
      plugin.onLoad({ filter: new RegExp(`${path.split('/').at(-1)}$`) }, file =>
        file.path === path ? { contents, loader: 'ts' } : undefined,
      ),
  }
}

function say(text: string): void {
  process.stdout.write(`${text}\n`)
}

process.exitCode = await main().catch((error: Error) => {
  say(error.message)
  return 2
})
