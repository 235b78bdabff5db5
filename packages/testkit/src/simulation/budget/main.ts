/** `npm run budget`: counts the work of common operations, and compares it with budget.json. */

import { readFileSync, writeFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { COUNTS, type Counts, Meter } from './meter.ts'
import { type Costs, deviations } from './verdict.ts'

const USAGE = `npm run budget -- [--record | --functions OPERATION]
  --record               store the counts in packages/testkit/budget.json
  --functions OPERATION  list the calls of each function, such as for "random write"`
const RECORDED = new URL('../../../budget.json', import.meta.url)

const { values } = parseArgs({
  options: {
    record: { type: 'boolean' },
    functions: { type: 'string' },
    help: { type: 'boolean' },
  },
})
const meter = new Meter()
const { costOf, OPERATIONS } = await import('./operations.ts')
const print = (line: string): void => void process.stdout.write(`${line}\n`)
const printRow = (title: string, cells: readonly (string | number)[]): void =>
  print(title.padEnd(26) + cells.map(cell => String(cell).padStart(15)).join(''))

async function listFunctions(name: string): Promise<void> {
  const operation = OPERATIONS[name]
  if (operation === undefined)
    throw new Error(`"${name}" is none of: ${Object.keys(OPERATIONS).join(', ')}`)
  for (const [side, { functions }] of Object.entries(await costOf(meter, operation)))
    for (const [place, calls] of [...functions].sort(([, one], [, other]) => other - one))
      print(`${side} ${calls.toFixed(2).padStart(8)} ${place}`)
}

async function measureAll(): Promise<Costs> {
  const costs: Record<string, Counts> = {}
  printRow('', COUNTS)
  for (const [name, operation] of Object.entries(OPERATIONS)) {
    for (const [side, { counts }] of Object.entries(await costOf(meter, operation))) {
      costs[`${name}, ${side}`] = counts
      printRow(`${name}, ${side}`, Object.values(counts))
    }
  }
  return costs
}

if (values.help === true) print(USAGE)
else if (values.functions !== undefined) await listFunctions(values.functions)
else if (values.record === true)
  writeFileSync(RECORDED, `${JSON.stringify(await measureAll(), undefined, 2)}\n`)
else {
  const found = deviations(await measureAll(), JSON.parse(readFileSync(RECORDED, 'utf8')) as Costs)
  print(found.length === 0 ? 'All counts are within their budget.' : [...found, USAGE].join('\n'))
  process.exitCode = Math.min(found.length, 1)
}
