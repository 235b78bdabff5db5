/** The hash of the source that a simulation runs, from which each change gets seeds of its own. */

import { createHash } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

export const PACKAGES = fileURLToPath(new URL('../../..', import.meta.url))

/** A change elsewhere, as in the console or the manual, leaves the seeds as they are. */
const SIMULATED = [
  ...['brick', 'client', 'core', 'formats', 'host', 'sys', 'transport', 'wire', 'xlators'].map(
    name => `${name}/src`,
  ),
  'glusterd/src/model/volgen',
  'testkit/src/simulation',
]

/**
 * These only judge a seed. A failing seed therefore stays among CI's until the product is fixed, and
 * listing its fault in oracle/known-faults.ts picks no others.
 */
const UNSIMULATED = /^(oracle|mutants)\/|\.test\.ts$/

/** A number of 40 bits that changes with the simulated source, and with nothing else. */
export function sourceHash(): number {
  const hash = createHash('sha256')
  for (const folder of SIMULATED) {
    const names = readdirSync(join(PACKAGES, folder), { recursive: true, encoding: 'utf8' })
    for (const name of names.filter(each => each.endsWith('.ts') && !UNSIMULATED.test(each)).sort())
      hash.update(name).update(readFileSync(join(PACKAGES, folder, name)))
  }
  return hash.digest().readUIntBE(0, 5)
}
