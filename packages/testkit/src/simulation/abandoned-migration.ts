/** Kills a migrator between its commit and the source's demotion, so that two sets have the whole file. */

import { assert } from '@ashlar/core'
import type { SimulatedBrick, SimulatedClient } from './cluster.ts'
import type { DirectedVolume } from './directed.ts'
import { rootOf } from './stored.ts'

export const STICKY = 0o1000

/**
 * Runs `job`, the newest daemon, until a copy has its final mode on all of `destination`.
 * Returns that file's name, which is one of `names` in the root directory.
 */
export async function killAfterCommit(
  rig: DirectedVolume,
  job: { run(): Promise<unknown> },
  names: readonly string[],
  destination: readonly SimulatedBrick[],
): Promise<string> {
  const { cluster } = rig
  const isCommitted = (name: string): boolean =>
    destination.every(brick => ((rootOf(brick).child(name)?.mode ?? STICKY) & STICKY) === 0)
  void job.run()
  await cluster.timeline.run(cluster.timeline.now + 20_000, () => names.some(isCommitted))
  const name = names.find(isCommitted)
  assert(name !== undefined, 'the job commits a copy')
  cluster.stopClient(cluster.daemons.at(-1) as SimulatedClient, true)
  await rig.pass(60_000)
  return name
}
