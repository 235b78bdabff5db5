/** `snapshot list`, `info` and `status`. They need no quorum. */

import type { SnapshotBrickStatus, SnapshotList, SnapshotStatus } from '@ashlar/contract'
import {
  isStale,
  snapshotNamed,
  snapshotsOf,
  snapshotVolume,
} from '../../model/definition/snapshot.ts'
import { brickName, type Volume } from '../../model/volume/volume.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { foreignSnapshots } from './foreign.ts'
import type { SnapshotJobs } from './jobs.ts'
import { allowanceOf } from './limits.ts'
import { findSnapshot, findVolume, snapshotViewOf } from './lookup.ts'
import { inspectDirectories } from './servers.ts'

/** The named volume, or all. */
export function volumesNamed(context: CommandContext, name: string | undefined): Volume[] {
  return name === undefined ? [...context.pool.state.volumes()] : [findVolume(context, name)]
}

export function listSnapshots(context: CommandContext, name: string | undefined): SnapshotList {
  const { state, settings } = context.pool
  const { definition } = state
  const volumes = volumesNamed(context, name)
  const own = snapshotsOf(definition).flatMap(snapshot => {
    const origin = volumes.find(({ id }) => id === snapshot.volume)
    return origin === undefined ? [] : [snapshotViewOf({ snapshot, origin })]
  })
  const foreign = foreignSnapshots(settings.workDirectory)
    .filter(({ volume }) => name === undefined || volume === name)
    .sort((a, b) => a.created.localeCompare(b.created))
  return {
    snapshots: [...foreign, ...own],
    volumes: volumes.map(volume => allowanceOf(definition, volume)),
  }
}

export async function snapshotStatus(
  context: CommandContext,
  jobs: SnapshotJobs,
  name: string,
): Promise<SnapshotStatus> {
  const { state, settings } = context.pool
  if (snapshotNamed(state.definition, name) === undefined) {
    const foreign = foreignSnapshots(settings.workDirectory).find(each => each.name === name)
    if (foreign !== undefined) return { ...foreign, bricks: [] }
  }
  const found = findSnapshot(context, name)
  const { snapshot, origin } = found
  const directories = await inspectDirectories(context, found, true)
  const bricks = snapshotVolume(origin, snapshot).bricks.map((brick): SnapshotBrickStatus => {
    const { present = null, pid = null, usage = null, spareBytes } = directories.get(brick.id) ?? {}
    const isMissing = present === false || (brick.offline === true && snapshot.state === 'ready')
    return {
      brick: brickName(brick),
      state: isMissing ? 'missing' : present === null ? 'unknown' : 'present',
      method: isMissing ? null : (snapshot.methods[brick.id] ?? null),
      ...(!isMissing && isStale(snapshot, brick.id) && { stale: true }),
      running: pid !== null,
      pid,
      heldBytes: usage?.bytes ?? null,
      estimated: usage?.exact === false,
      spareBytes,
    }
  })
  const running = (await jobs.list()).filter(
    job => job.snapshot === name && job.state === 'running',
  )
  return { ...snapshotViewOf(found), bricks, ...(running.length > 0 && { jobs: running }) }
}
