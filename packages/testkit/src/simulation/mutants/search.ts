/**
 * Runs seeds until one fails. main.ts bundles this program with a mutant, and reads a line from it for
 * each failure. Arguments: the mutant's file and name, and the first seed.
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

/**
 * A seed is skipped if its graphs cannot contain the mutated code, if no file can migrate, or if no power
 * failure can show that a sync is missing. The patterns match the mutant's file and name.
 */
const NEEDS: readonly (readonly [RegExp, (scenario: Scenario) => boolean])[] = [
  [
    /not-sync|unsynced|power/,
    ({ faults }) => faults.includes('power') || faults.includes('server'),
  ],
  [
    /migration/,
    ({ commands }) => commands.includes('add-brick') || commands.includes('remove-brick'),
  ],
  [/size-under/, ({ plan }) => plan.stripe !== undefined || 'features.shard' in plan.volumeOptions],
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

const [mutant = '', from] = process.argv.slice(2)
const needs = NEEDS.filter(([pattern]) => pattern.test(mutant))
for (let seed = Number(from), count = 0; ; seed++) {
  const scenario = scenarioOf(seed)
  if (!needs.every(([, isMet]) => isMet(scenario))) continue
  count += 1
  const [problem] = (await simulate(seed)).problems
  if (problem !== undefined)
    writeSync(1, `${JSON.stringify({ seed, count, problem } satisfies Failed)}\n`)
}
