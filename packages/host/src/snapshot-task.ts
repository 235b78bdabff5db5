/** The work that glusterd runs in a process of its own: on the directories of snapshots, and for `promote`. */

import type { Env } from '@ashlar/core'
import {
  checkRestore,
  cloneSnapshot,
  deleteSnapshot,
  dropSpare,
  emptyBrick,
  type EmptyBricks,
  findRetainedFile,
  type HeldSpace,
  markForEmptyBricks,
  measureHeldSpace,
  measureSnapshot,
  type MirrorProgress,
  type Omitted,
  publishRebuilt,
  purgeSnapshotsDurably,
  type RestoreNeeds,
  restoreSnapshot,
  type SetMember,
  type SnapshotMethod,
  snapshotMethodOf,
  type SnapshotUsage,
  unhealedObjects,
  type UnhealedPage,
} from '@ashlar/brick'
import type { GeoRollbackReport } from '@ashlar/services'
import { type GeoRollbackTask, rollBackVolume } from './geo-rollback.ts'
import {
  healSnapshot,
  markSnapshot,
  type SnapshotHealResult,
  type SnapshotHealTask,
  type SnapshotMarkTask,
} from './snapshot-heal.ts'

/** The first argument of `glusterfs` for such a process. The second is its log file. */
export const SNAPSHOT_TASK_FLAG = '--snapshot-task'

/** `id` is the snapshot's; null empties a brick that lacks it, or measures the spare tree. `blame` names the empty bricks of the set. */
type BrickTask = { readonly brickPath: string } & Readonly<
  | { kind: 'measure'; id: string | null }
  | { kind: 'held'; ids: readonly string[]; budgetMs: number }
  | { kind: 'unhealed'; gfids: readonly string[] | undefined; after: string | undefined }
  | { kind: 'check'; id: string }
  | SnapshotMarkTask
  | SnapshotHealTask
  | { kind: 'publish'; id: string }
  | { kind: 'delete'; id: string; keepAsSpare: boolean }
  | { kind: 'drop-spare' }
  | { kind: 'purge' }
  | { kind: 'method' }
  | { kind: 'retained'; autoCommitSeconds: number | undefined }
  | {
      kind: 'restore'
      id: string | null
      blame: EmptyBricks | null
      wasSole?: boolean
      member?: SetMember | undefined
    }
  | { kind: 'clone'; id: string; blame: EmptyBricks | null; target: string; volumeId: string }
>
export type SnapshotTask = BrickTask | GeoRollbackTask

interface Results {
  rollback: GeoRollbackReport
  measure: SnapshotUsage | null
  held: HeldSpace
  unhealed: UnhealedPage
  check: RestoreNeeds
  mark: boolean
  heal: SnapshotHealResult
  publish: null
  delete: null
  'drop-spare': null
  purge: null
  method: SnapshotMethod
  retained: string | null
  restore: Omitted | null
  clone: Omitted | null
}
export type SnapshotTaskResult<T extends SnapshotTask> = Results[T['kind']]

/** Every task but `publish` can be repeated after an interruption. */
export async function runSnapshotTask(
  env: Env,
  task: SnapshotTask,
  onProgress: (progress: MirrorProgress) => void,
): Promise<unknown> {
  if (task.kind === 'rollback') {
    let files = 0
    return rollBackVolume(env, task, () => onProgress({ files: ++files, bytes: 0 }))
  }
  const { brickPath } = task
  switch (task.kind) {
    case 'measure':
      return measureSnapshot(brickPath, task.id)
    case 'held':
      return measureHeldSpace(env.clock, task)
    case 'retained':
      return findRetainedFile(env, brickPath, task.autoCommitSeconds, onProgress)
    case 'delete':
      deleteSnapshot(brickPath, task.id, { keepAsSpare: task.keepAsSpare })
      return purgeSnapshotsDurably(brickPath)
    case 'drop-spare':
      dropSpare(brickPath)
      return purgeSnapshotsDurably(brickPath)
    case 'purge':
      return purgeSnapshotsDurably(brickPath)
    case 'method':
      return snapshotMethodOf(brickPath)
    case 'unhealed':
      return unhealedObjects(brickPath, task)
    case 'check':
      return checkRestore(brickPath, task.id, onProgress)
    case 'mark':
      return markSnapshot(env, task, onProgress)
    case 'heal':
      return healSnapshot(env, task, onProgress)
    case 'publish':
      return publishRebuilt(brickPath, task.id)
    case 'restore': {
      const { id, blame, wasSole, member } = task
      const omitted = await (id === null
        ? emptyBrick(env, brickPath)
        : restoreSnapshot({ env, brickPath, id, wasSole, member, onProgress }))
      if (blame !== null) await markForEmptyBricks(env, brickPath, blame)
      return omitted
    }
    case 'clone': {
      const omitted = await cloneSnapshot({ env, ...task, onProgress })
      if (task.blame !== null) await markForEmptyBricks(env, task.target, task.blame)
      return omitted
    }
  }
}
