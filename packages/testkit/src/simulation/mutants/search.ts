/**
 * Runs seeds until one fails. main.ts bundles this program with a mutant, and reads a line from it for
 * each failure. Arguments: the mutated file, and the first seed.
 */

import { writeSync } from 'node:fs'
import { type Scenario, scenarioOf } from '../scenario.ts'
import { simulate } from '../simulate.ts'

export interface Failed {
  readonly seed: number
  /** Seeds that have run, including this one. */
  readonly count: number
  readonly problem: string
}

/** A seed is skipped if its graphs cannot contain the mutated code. */
const LOADED_IF: readonly (readonly [RegExp, (scenario: Scenario) => boolean])[] = [
  [/replica|index\/changing/, ({ plan }) => plan.setSize > 1 && plan.disperse === undefined],
  [/disperse|fragments|undo-log/, ({ plan }) => plan.disperse !== undefined],
  [/stripe\//, ({ plan }) => plan.stripe !== undefined],
  [/shard\//, ({ plan }) => 'features.shard' in plan.volumeOptions],
  [/performance\//, ({ plan }) => !('performance.write-behind' in plan.volumeOptions)],
  [
    /distribute\//,
    ({ plan, commands }) => plan.sets > (plan.stripe?.count ?? 1) || commands.length > 0,
  ],
]

const [file = '', from] = process.argv.slice(2)
const [, isLoaded = () => true] = LOADED_IF.find(([pattern]) => pattern.test(file)) ?? []
for (let seed = Number(from), count = 0; ; seed++) {
  if (!isLoaded(scenarioOf(seed))) continue
  count += 1
  const [problem] = (await simulate(seed)).problems
  if (problem !== undefined)
    writeSync(1, `${JSON.stringify({ seed, count, problem } satisfies Failed)}\n`)
}
