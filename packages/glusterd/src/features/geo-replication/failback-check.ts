/** The check before a failback changes anything. */

import type { InventoryVolume } from '@ashlar/contract'
import { restoreOf } from '../../model/definition/restore.ts'
import { isAvailable } from '../../model/volume/topology.ts'
import type { Volume } from '../../model/volume/volume.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { isActive, volumeJob } from '../shared/jobs.ts'

/** Why no snapshot could keep all of the old primary's data. The snapshot checks its own space. */
export async function obstacleOf(
  context: CommandContext,
  volume: Volume,
  entry: InventoryVolume | undefined,
): Promise<string | undefined> {
  const { state, links } = context.pool
  const job = await volumeJob(context, volume)
  if (isActive(job) || job?.kind === 'remove-brick')
    return `${job?.kind} process is running for the volume ${volume.name}`
  if (restoreOf(state.definition, volume) !== undefined)
    return `Volume ${volume.name} is being restored`
  for (const { bricks } of entry?.sets ?? []) {
    // A busy server can miss the survey.
    const up = bricks.map(
      each =>
        each.state === 'online' || (each.state === 'unknown' && links.isConnected(each.serverId)),
    )
    const down = bricks[up.indexOf(false)]?.name
    if (down === undefined) continue
    if (!isAvailable(volume, up)) return `Brick ${down} is down, and its set has no quorum`
    if (bricks.some(({ pendingHeals }) => (pendingHeals ?? 0) > 0))
      return `Brick ${down} is down, and its set has pending heals`
  }
  return undefined
}

/** No refusal, because `usedBytes` includes snapshots and whatever else shares the file systems. */
export function spaceWarnings(entry: InventoryVolume | undefined, usedBytes = 0): string[] {
  const total = entry?.capacity?.totalBytes ?? Number.POSITIVE_INFINITY
  if (usedBytes <= total) return []
  return [
    `${entry?.name} may be too small: it holds ${Math.round(total)} bytes, and the new primary's disks have ${Math.round(usedBytes)} in use.`,
  ]
}
