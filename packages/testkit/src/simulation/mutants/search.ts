/**
 * Runs seeds until one fails. main.ts bundles this program with a mutant, and reads a line from it for
 * each failure. Arguments: the mutant's file and name, and the first seed.
 */

import { writeSync } from 'node:fs'
import { type Scenario, scenarioOf } from '../scenario.ts'
import { simulate } from '../simulate.ts'
import type { CommandName, FaultName } from '../vocabulary.ts'

export interface Failed {
  readonly seed: number
  /** Seeds that have run, including this one. */
  readonly count: number
  readonly problem: string
}

type Need = (scenario: Scenario) => boolean

const strikes =
  (...names: FaultName[]): Need =>
  ({ faults, courses }) =>
    courses.some(course => course !== 'calm') && names.some(name => faults.includes(name))
const runs =
  (...names: CommandName[]): Need =>
  ({ commands }) =>
    names.some(name => commands.includes(name))

/**
 * A seed is skipped if it lacks the translator, fault or command without which the safeguard has no work.
 * The caches need no fault, and a calm round has the most calls. The patterns match the mutant's file and name.
 */
const NEEDS: readonly (readonly [RegExp, Need])[] = [
  [/not-sync|unsynced|power/, strikes('power', 'server')],
  [
    /posix-locks|client-records/,
    ({ plan, operations }) => plan.clients > 1 && operations.includes('lock'),
  ],
  [/vouches|not-told/, strikes('cut', 'silence', 'client-pause')],
  [/medium-error/, strikes('bad-sectors')],
  [/failed-fsync/, strikes('failed-sync')],
  [/failed-write-succeeds/, strikes('bad-sectors', 'full')],
  [/migration/, runs('add-brick', 'remove-brick')],
  [/renamed-set/, runs('remove-brick')],
  [/new-(replica|fragment)/, runs('replace-brick', 'reset-brick')],
  [/arbiter/, ({ plan }) => plan.arbiter],
  [/size-under/, ({ plan }) => plan.stripe !== undefined || 'features.shard' in plan.volumeOptions],
  [
    /replica|index\/changing|renamed-set/,
    ({ plan }) => plan.setSize > 1 && plan.disperse === undefined,
  ],
  [/disperse|fragments|undo-log/, ({ plan }) => plan.disperse !== undefined],
  [/performance\//, ({ courses }) => courses.includes('calm')],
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
