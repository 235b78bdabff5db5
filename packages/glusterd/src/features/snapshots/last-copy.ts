/** Keeps `reset-brick` and `replace-brick … commit force` from taking out a brick that a snapshot cannot do without. */

import { type Snapshot, snapshotsOf } from '../../model/definition/snapshot.ts'
import { isComplete, namesOf, snapshotRefused } from '../../model/definition/snapshot-loss.ts'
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
    const lacking = [...directories.values()]
      .filter(({ present }) => present === false)
      .map(each => each.brick)
    if (
      isComplete(origin, snapshot, lacking) &&
      !isComplete(origin, snapshot, [...lacking, brick.id])
    )
      lost.push(snapshot)
  }
  if (lost.length === 0) return
  throw snapshotRefused(
    `These snapshots would lose files without ${brickName(brick)}: ${namesOf(lost)}. ` +
      "If 'gluster pool health' shows that they are being healed, wait for that. Otherwise clone or delete them first.",
  )
}
