/** Finds snapshots for the commands, and shows them as the API does. */

import type { Omitted } from '@ashlar/brick'
import { ManagementError, type SnapshotView } from '@ashlar/contract'
import type { Definition } from '../../model/definition/definition.ts'
import {
  originOf,
  type Snapshot,
  snapshotNamed,
  snapshotsOf,
} from '../../model/definition/snapshot.ts'
import {
  bricksToRebuild,
  isComplete,
  snapshotRefused,
} from '../../model/definition/snapshot-loss.ts'
import type { Volume } from '../../model/volume/volume.ts'
import { type EventName, type Occurrence, occurrence } from '../events/catalog.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { foreignSnapshots } from './foreign.ts'

/** The omitted files that a snapshot's record names. */
export const NAMED_FILES_MAX = 10

export type RecordEvents = (occurrences: readonly Occurrence[]) => void

export interface Found {
  readonly snapshot: Snapshot
  readonly origin: Volume
}

/** Looks in the local copy. Throws SNAPSHOT_NOT_FOUND, and SNAPSHOT_REFUSED for a foreign snapshot. */
export function findSnapshot({ pool }: CommandContext, name: string): Found {
  const { definition } = pool.state
  const found = foundById(definition, snapshotNamed(definition, name)?.id)
  if (found !== undefined) return found
  if (foreignSnapshots(pool.settings.workDirectory).some(each => each.name === name)) {
    throw snapshotRefused(
      `Snapshot ${name} is an LVM snapshot of GlusterFS. Ashlar lists it, and leaves it untouched.`,
    )
  }
  throw new ManagementError('SNAPSHOT_NOT_FOUND', `Snapshot (${name}) does not exist`)
}

/** Also throws BUSY for a snapshot that is being created. */
export function findReady(context: CommandContext, name: string): Found {
  const found = findSnapshot(context, name)
  if (found.snapshot.state === 'ready') return found
  throw new ManagementError('BUSY', `Snapshot ${name} is still being created`)
}

export function foundById(definition: Definition, id: string | undefined): Found | undefined {
  const snapshot = snapshotsOf(definition).find(each => each.id === id)
  const origin = snapshot && originOf(definition, snapshot)
  return snapshot && origin && { snapshot, origin }
}

/** For a step of a command that found the snapshot earlier. Throws SNAPSHOT_NOT_FOUND. */
export function findAgain(definition: Definition, id: string): Found {
  const found = foundById(definition, id)
  if (found !== undefined) return found
  throw new ManagementError('SNAPSHOT_NOT_FOUND', 'The snapshot was deleted meanwhile')
}

export function findVolume(context: CommandContext, name: string): Volume {
  return context.find(name, `Volume (${name}) does not exist`)
}

export function snapshotViewOf(
  { snapshot, origin }: Found,
  warnings: readonly string[] = [],
): SnapshotView {
  const ready = snapshot.state === 'ready'
  return {
    name: snapshot.name,
    id: snapshot.id,
    volume: origin.name,
    volumeId: origin.id,
    description: snapshot.description,
    created: snapshot.created,
    state: ready ? 'ready' : 'creating',
    active: snapshot.active,
    complete:
      snapshot.state === 'creating' ||
      (snapshot.omitted === undefined && isComplete(origin, snapshot)),
    ...(snapshot.omitted && { omitted: snapshot.omitted }),
    ...(bricksToRebuild(origin, snapshot).length > 0 && { degraded: true }),
    methods: [...new Set(Object.values(snapshot.methods))],
    pauseMs: snapshot.pauseMs ?? null,
    scheduled: snapshot.due !== undefined,
    ...(warnings.length > 0 && { warnings: [...warnings] }),
  }
}

export function omissionsText({ count, files: [first] }: Omitted): string {
  const others = count > 1 ? ` ${count - 1} more files are affected.` : ''
  return first === undefined
    ? `${count} files are affected.`
    : `${first.path}: ${first.reason}.${others}`
}

/** The sum of the parts, as a snapshot's record stores it. Undefined if no file is omitted. */
export function omissionsOf(parts: readonly Omitted[]): Snapshot['omitted'] {
  const count = parts.reduce((sum, part) => sum + part.count, 0)
  const files = parts.flatMap(part => part.files).slice(0, NAMED_FILES_MAX)
  return count === 0 ? undefined : { count, files }
}

/** With GlusterFS's keys. */
export function snapshotEvent(
  event: EventName,
  { snapshot, origin }: Found,
  values: Readonly<Record<string, string>> = {},
): Occurrence {
  return occurrence(event, origin.name, {
    snapshot_name: snapshot.name,
    snapshot_uuid: snapshot.id,
    volume_name: origin.name,
    ...values,
  })
}
