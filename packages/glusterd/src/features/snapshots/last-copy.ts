/** Keeps `reset-brick` and `replace-brick … commit force` from taking out a brick that a snapshot cannot do without. */

import type { SnapshotSet } from '@ashlar/brick'
import { holdsSnapshot, type Snapshot, snapshotsOf } from '../../model/definition/snapshot.ts'
import { namesOf, setOf, snapshotRefused } from '../../model/definition/snapshot-loss.ts'
import { canHeal } from '../../model/volume/healing.ts'
import { type Brick, brickName, type Volume } from '../../model/volume/volume.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { volumeProcesses } from '../shared/status.ts'
import { inspectDirectories } from './servers.ts'

/**
 * Throws SNAPSHOT_REFUSED while the brick runs. One that is down may have failed, and must be
 * replaceable. Without redundancy, the operator has to keep the brick's directory in any case.
 */
export async function refuseLastCopy(
  context: CommandContext,
  origin: Volume,
  brick: Brick,
): Promise<void> {
  const snapshots = snapshotsOf(context.pool.state.definition, origin).filter(
    ({ state }) => state === 'ready',
  )
  if (snapshots.length === 0 || !canHeal(origin)) return
  const { bricks } = await volumeProcesses(context, origin, { brick: brickName(brick) })
  if (!bricks.some(({ online }) => online)) return
  const lost: Snapshot[] = []
  for (const snapshot of snapshots) {
    // The records may not know yet that another brick has a new disk.
    const directories = await inspectDirectories(context, { snapshot, origin })
    const presence = new Map(
      snapshot.layout.bricks
        .filter(each => holdsSnapshot(origin, snapshot, each))
        .map(({ id }) => [id, directories.get(id)?.present ?? null]),
    )
    const set = setOf(origin, snapshot, brick.id)
    if (isIndispensable(set, presence, brick.id, snapshot.stale)) lost.push(snapshot)
  }
  if (lost.length === 0) return
  throw snapshotRefused(
    `These snapshots would lose files without ${brickName(brick)}: ${namesOf(lost)}. ` +
      "If 'gluster pool health' shows that they are being healed, or that a brick is down, wait for good health. Otherwise clone or delete them first.",
  )
}

/**
 * `presence`: whether each recorded holder has the snapshot, or null if its disk or its server does
 * not reply. Such a holder may never return, but its set is not lost yet either. A `stale` holder
 * cannot stand in for the brick.
 */
export function isIndispensable(
  { bricks, arbiter, fragments = 1 }: SnapshotSet,
  presence: ReadonlyMap<string, boolean | null>,
  brick: string,
  stale: readonly string[] = [],
): boolean {
  if (brick === arbiter || presence.get(brick) !== true) return false
  const holders = (state: true | null): string[] =>
    bricks.filter(id => id !== arbiter && presence.get(id) === state)
  const others = holders(true).filter(id => id !== brick && !stale.includes(id))
  return others.length < fragments && holders(true).length + holders(null).length >= fragments
}
