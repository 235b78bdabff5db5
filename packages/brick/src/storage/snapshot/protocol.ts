/** The requests of the control call `snapshot`, their replies, and where a brick stores its snapshots. */

import type { Omitted } from '../mirror/omissions.ts'

/** `btrfs`: a snapshot of the subvolume. `reflink`: a tree that shares blocks. `copy`: a full copy. */
export type SnapshotMethod = 'btrfs' | 'reflink' | 'copy'

/** A brick that holds its writers, or parks their locks, for this long fails the snapshot. */
export const HOLD_MS_MAX = 5000
/** A brick replies to `drain` after this long, even if a lock is still in use. */
export const DRAIN_MS_MAX = 2000

export const SNAPSHOTS_DIRECTORY = '.glusterfs/snapshots'

/** The snapshot's own brick directory. `id` is a UUID in text form. */
export function snapshotPath(brickPath: string, id: string): string {
  return `${brickPath}/${SNAPSHOTS_DIRECTORY}/${id}`
}

export interface SnapshotRequest {
  /**
   * - `prepare` starts the copy in the background. `report` polls, and keeps the copy alive.
   * - `drain` parks new disperse locks, and replies when no lock has changes under it.
   * - `hold` holds modifying fops, and replies when the running ones have finished.
   * - `cut` fixes the held state as the snapshot's.
   * - `release` lets the fops go on. After a cut the brick completes the snapshot; before, it is ready again.
   * - `abort` discards the snapshot in any phase, even a complete one.
   */
  readonly action: 'prepare' | 'report' | 'drain' | 'hold' | 'cut' | 'release' | 'abort'
  readonly id: string
  /** For `prepare`: the volume id that the snapshot's root gets. */
  readonly volumeId?: string
  /** For `prepare`: update the brick's spare tree, if it has one, instead of building a new tree. */
  readonly recycle?: boolean
  /** For `hold`: the gfids of the directories to report in `renamed`. */
  readonly directories?: readonly string[] | undefined
}

/** `unknown`: the brick has no such snapshot, as after a restart. `done`: it is complete and synced. */
export type SnapshotPhase =
  'unknown' | 'preparing' | 'ready' | 'draining' | 'held' | 'cut' | 'finishing' | 'done' | 'failed'

export interface SnapshotReport {
  readonly phase: SnapshotPhase
  /** Null until the brick has chosen it. */
  readonly method: SnapshotMethod | null
  /** Copied so far. */
  readonly files: number
  readonly bytes: number
  readonly error: string | null
  readonly omitted?: Omitted | undefined
  /** The brick may have lost changes in a power failure, and no changelog shows that yet. */
  readonly behind?: boolean
  /** With `behind`: the ids of the bricks whose changelogs do show that. */
  readonly comparedWith?: readonly string[]
  /** While ready or held: this brick of a pair does not know yet which files it lacks. */
  readonly needsPartner?: boolean
  /** While draining or held: a lock has changes under it, so that a cut could tear a stripe. */
  readonly locked?: boolean
  /** While held: the entry (`PARENT-GFID/NAME`) of each directory that was renamed lately, by gfid. */
  readonly renamed?: Readonly<Record<string, string>>
}

/** What a brick directory holds in `SNAPSHOTS_DIRECTORY`. */
export interface SnapshotListing {
  /** The ids of the complete snapshots. */
  readonly snapshots: readonly string[]
  /** The ids of incomplete trees. A running brick may be building one. */
  readonly incomplete: readonly string[]
  readonly hasSpare: boolean
  /** Deleted trees wait for `purgeSnapshots`. */
  readonly hasDeleted: boolean
  /** A restore has begun and not finished, so the brick does not start. */
  readonly isRestoring: boolean
}

export interface SnapshotEstimate {
  readonly method: SnapshotMethod
  /** Estimated from a sample of the brick's files. */
  readonly files: number
  /** The space that a new snapshot needs when it is created. */
  readonly bytes: number
  /** Without regard to `storage.reserve`. */
  readonly freeBytes: number
}

export interface SnapshotUsage {
  readonly method: SnapshotMethod
  /**
   * The space that deleting the snapshot would free. For `copy`: all of its blocks. For `reflink` and
   * `btrfs`: the blocks that it shares with no other file, and for `reflink` its own inodes and directories.
   */
  readonly bytes: number
  /** False if the figure is extrapolated from a sample of the files. */
  readonly exact: boolean
}

export interface MirrorProgress {
  readonly files: number
  readonly bytes: number
  /** Undefined until the files are counted. */
  readonly total?: { readonly files: number; readonly bytes: number } | undefined
}
