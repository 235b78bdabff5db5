/** What the commands that remove bricks or volumes do to snapshots, which stay in the bricks' directories. */

import type { SnapshotSet } from '@ashlar/brick'
import { ManagementError } from '@ashlar/contract'
import { dataBricksOfSet, inSets } from '../volume/topology.ts'
import { type Brick, isArbiter, setWidth, type Volume } from '../volume/volume.ts'
import type { Definition } from './definition.ts'
import { restoreOf, withoutRestore } from './restore.ts'
import {
  holdsSnapshot,
  isStale,
  type Snapshot,
  snapshotsOf,
  snapshotVolume,
  withSnapshot,
} from './snapshot.ts'
import { withSchedule } from './snapshot-schedule.ts'

/** Snapshots that one message names. */
const NAMED_MAX = 5
/** Snapshots that one commit deletes. etcd allows 128 changes in a transaction. */
export const DELETIONS_MAX = 32

/** True if each set has enough bricks with the snapshot to read it, apart from the `lacking` ones. */
export function isReadable(
  origin: Volume,
  snapshot: Snapshot,
  lacking: readonly string[] = [],
): boolean {
  return readableSets(origin, snapshot, lacking).every(Boolean)
}

/** True if all files are known to be readable. A stale brick may need any other brick of its set. */
export function isComplete(origin: Volume, snapshot: Snapshot): boolean {
  const volume = snapshotVolume(origin, snapshot)
  const sets = inSets(volume.bricks, setWidth(volume))
  return readableSets(origin, snapshot, snapshot.stale ?? []).every(
    (isCurrent, n) => isCurrent || sets[n]?.every(({ offline }) => offline !== true),
  )
}

function readableSets(origin: Volume, snapshot: Snapshot, lacking: readonly string[]): boolean[] {
  const volume = snapshotVolume(origin, snapshot)
  const hasData = volume.bricks.map(
    ({ id, offline }, n) => offline !== true && !lacking.includes(id) && !isArbiter(volume, n),
  )
  return inSets(hasData, setWidth(volume)).map(
    set => set.filter(Boolean).length >= dataBricksOfSet(volume),
  )
}

/** The snapshot's set that has the brick with this id. */
export function setOf(origin: Volume, snapshot: Snapshot, id: string): SnapshotSet {
  const volume = snapshotVolume(origin, snapshot)
  const ids = volume.bricks.map(brick => brick.id)
  const bricks = inSets(ids, setWidth(volume)).find(set => set.includes(id)) ?? []
  return {
    bricks,
    arbiter: bricks.find(each => isArbiter(volume, ids.indexOf(each))),
    fragments: volume.kind === 'disperse' ? dataBricksOfSet(volume) : undefined,
  }
}

/**
 * The ids of the bricks of that set which have the snapshot, including a stale brick itself. None if
 * they are too few to read it, or if no other brick has it.
 */
export function sourcesOf(origin: Volume, snapshot: Snapshot, id: string): string[] {
  const { bricks, arbiter, fragments = 1 } = setOf(origin, snapshot, id)
  const holders = snapshot.layout.bricks
    .filter(brick => bricks.includes(brick.id) && holdsSnapshot(origin, snapshot, brick))
    .map(brick => brick.id)
    .filter(each => each !== id || isStale(snapshot, id))
  const isEnough = holders.filter(each => each !== arbiter).length >= fragments
  return isEnough && holders.some(each => each !== id) ? holders : []
}

/**
 * The volume's bricks that lack the snapshot or have stale files in it, and can get it from their
 * sets. An arbiter has no room for data.
 */
export function bricksToRebuild(origin: Volume, snapshot: Snapshot): Brick[] {
  if (snapshot.state !== 'ready') return []
  return snapshot.layout.bricks
    .filter(brick => !holdsSnapshot(origin, snapshot, brick) || isStale(snapshot, brick.id))
    .filter(({ id }) => sourcesOf(origin, snapshot, id).length > 0)
    .flatMap(({ id }) =>
      origin.bricks.filter(
        (brick, n) =>
          brick.id === id && (!isArbiter(origin, n) || setOf(origin, snapshot, id).arbiter === id),
      ),
    )
}

/**
 * The warnings for a change of the volume's bricks to those of `next`. Throws SNAPSHOT_REFUSED if
 * a snapshot would lose files and there is a `remedy`, which a command with force does not pass.
 */
export function checkSnapshotLoss(
  definition: Definition,
  volume: Volume,
  next: Pick<Volume, 'bricks'>,
  remedy: string | undefined,
): string[] {
  const after = { ...volume, bricks: next.bricks }
  const copies = (origin: Volume, snapshot: Snapshot): number =>
    snapshotVolume(origin, snapshot).bricks.filter(({ offline }) => offline !== true).length
  const affected = snapshotsOf(definition, volume).filter(
    snapshot => copies(after, snapshot) < copies(volume, snapshot),
  )
  const lost = affected.filter(snapshot => !isComplete(after, snapshot))
  const thinned = affected.filter(snapshot => !lost.includes(snapshot))
  if (lost.length > 0 && remedy !== undefined) {
    throw snapshotRefused(
      `Snapshots stay behind in the old bricks, so these would lose files: ${namesOf(lost)}. ` +
        `Clone or delete them first, or ${remedy}.`,
    )
  }
  const until = next.bricks.length === volume.bricks.length ? ' until they are rebuilt' : ''
  return [
    ...(lost.length > 0
      ? [`These snapshots lose files with the old bricks: ${namesOf(lost)}.`]
      : []),
    ...(thinned.length > 0
      ? [`These snapshots lose redundancy${until}: ${namesOf(thinned)}.`]
      : []),
  ]
}

/**
 * For `volume delete`, which repeats it until no snapshot is left. Throws SNAPSHOT_REFUSED if the
 * volume has snapshots, unless `force` is set.
 */
export function withoutSnapshotsOf(
  definition: Definition,
  volume: Volume,
  force: boolean,
): { rest: Definition; done: boolean } {
  const snapshots = snapshotsOf(definition, volume)
  if (snapshots.length > 0 && !force) {
    throw snapshotRefused(
      `Volume ${volume.name} has snapshots: ${namesOf(snapshots)}. ` +
        'Delete them first, or use force to delete them with the volume.',
    )
  }
  const unscheduled = withSchedule(withoutRestore(definition, volume), volume.id, undefined)
  const rest = snapshots.slice(0, DELETIONS_MAX).reduce(withSnapshotDeleted, unscheduled)
  return { rest, done: snapshotsOf(rest, volume).length === 0 }
}

/** Throws BUSY while a restore or a clone reads the snapshot. */
export function withSnapshotDeleted(definition: Definition, snapshot: Snapshot): Definition {
  const use = useOf(definition, snapshot)
  if (use !== undefined)
    throw new ManagementError('BUSY', `Snapshot ${snapshot.name} is being ${use}`)
  return withSnapshot(definition, { ...snapshot, state: 'deleting', active: false })
}

export function useOf(
  definition: Definition,
  snapshot: Snapshot,
): 'restored' | 'cloned' | undefined {
  if (restoreOf(definition, { id: snapshot.volume })?.snapshot === snapshot.id) return 'restored'
  const clones = [...definition.operations.values()].filter(({ pending }) =>
    isClone(definition, pending),
  )
  return clones.some(({ pending }) => pending.restoredFromSnapshot === snapshot.id)
    ? 'cloned'
    : undefined
}

/** True for the pending volume of `snapshot clone`. */
export function isClone(definition: Definition, pending: Volume): boolean {
  return (
    !definition.volumes.has(pending.name) &&
    snapshotsOf(definition).some(({ id }) => id === pending.restoredFromSnapshot)
  )
}

export function snapshotRefused(message: string): ManagementError {
  return new ManagementError('SNAPSHOT_REFUSED', message)
}

export function namesOf(snapshots: readonly Snapshot[]): string {
  const named = snapshots.slice(0, NAMED_MAX).map(({ name }) => name)
  const more = snapshots.length - named.length
  return named.join(', ') + (more > 0 ? ` and ${more} more` : '')
}
