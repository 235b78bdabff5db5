/** The functions that glusterd and its jobs call. Each rejects with an Error that names the cause. */

import type { Clock, Env } from '@ashlar/core'
import type {
  MirrorProgress,
  SnapshotEstimate,
  SnapshotListing,
  SnapshotMethod,
  SnapshotReport,
  SnapshotRequest,
  SnapshotUsage,
} from './protocol.ts'

export interface SnapshotHandler {
  snapshot(request: SnapshotRequest): Promise<SnapshotReport>
}

export interface SnapshotBrick {
  /** For error messages. */
  readonly name: string
  /** The index of its replica or disperse set. Without redundancy, each brick is a set. */
  readonly set: number
  call(request: SnapshotRequest): Promise<SnapshotReport>
}

export interface SnapshotPlan<B extends SnapshotBrick> {
  readonly clock: Clock
  readonly id: string
  readonly volumeId: string
  readonly recycle?: boolean
  /** True for a dispersed volume. */
  readonly drain: boolean
  /** All bricks of the volume. One that is down rejects its calls. */
  readonly bricks: readonly B[]
  /** Whether these bricks of the set are enough. */
  hasQuorum(set: number, members: readonly B[]): boolean
  /** Called after each poll, with the reports of the bricks that still take part. */
  onProgress?(reports: ReadonlyMap<B, SnapshotReport>): void
  readonly signal?: AbortSignal
}

export interface SnapshotOutcome<B extends SnapshotBrick> {
  /** The bricks that have the complete snapshot. */
  readonly taken: ReadonlyMap<B, SnapshotMethod>
  /** The other bricks, each with the cause. */
  readonly dropped: ReadonlyMap<B, string>
  /** The longest time for which writers were held. */
  readonly pauseMs: number
  /** Wall time of the cut, in milliseconds since 1970. */
  readonly cutAt: number
}

export interface MirrorJob {
  readonly env: Env
  readonly brickPath: string
  /** The snapshot. */
  readonly id: string
  onProgress?(progress: MirrorProgress): void
}

export interface SnapshotFunctions {
  /** Prepares, cuts, and waits until the snapshot is complete. After a failure it aborts on all bricks. */
  takeSnapshot<B extends SnapshotBrick>(plan: SnapshotPlan<B>): Promise<SnapshotOutcome<B>>

  /** Creates the directory and its parents: on btrfs as a subvolume. An existing one is left as it is. */
  createBrickDirectory(path: string): void
  listSnapshots(brickPath: string): SnapshotListing
  estimateSnapshot(brickPath: string): Promise<SnapshotEstimate>
  /** Undefined if the brick lacks the snapshot. */
  measureSnapshot(brickPath: string, id: string): Promise<SnapshotUsage | undefined>
  /** One rename, so glusterd may call it itself. `purgeSnapshots` frees the space. */
  deleteSnapshot(brickPath: string, id: string, options?: { keepAsSpare?: boolean }): void
  /** Likewise. */
  dropSpare(brickPath: string): void
  /** Frees the space of deleted trees. A running brick also does so by itself. */
  purgeSnapshots(brickPath: string): Promise<void>

  /** The brick must be stopped. It keeps its volume id and its snapshots. */
  restoreSnapshot(job: MirrorJob): Promise<void>
  /** For a stopped brick that lacks the snapshot: leaves it like a new brick, but for its snapshots. */
  emptyBrick(env: Env, brickPath: string): Promise<void>
  /** `target` must be on the brick's file system. It gets `volumeId` last, so it cannot start earlier. */
  cloneSnapshot(job: MirrorJob & { target: string; volumeId: string }): Promise<void>
  /** The path of a file that WORM still retains in a stopped brick, if there is one. */
  findRetainedFile(env: Env, brickPath: string): Promise<string | undefined>
}
