/** The work on the directories of snapshots that glusterd runs in a process of its own. */

import type { Env } from '@ashlar/core'
import {
  cloneSnapshot,
  deleteSnapshot,
  dropSpare,
  emptyBrick,
  type EmptyBricks,
  findRetainedFile,
  markForEmptyBricks,
  measureSnapshot,
  purgeSnapshots,
  restoreSnapshot,
  type SnapshotUsage,
} from '@ashlar/brick'

/** The first argument of `glusterfs` for such a process. The second is its log file. */
export const SNAPSHOT_TASK_FLAG = '--snapshot-task'

/** `id` is the snapshot's; null empties a brick that lacks it. `blame` names the empty bricks of the set. */
export type SnapshotTask = { readonly brickPath: string } & Readonly<
  | { kind: 'measure'; id: string }
  | { kind: 'delete'; id: string; keepAsSpare: boolean }
  | { kind: 'drop-spare' }
  | { kind: 'retained'; autoCommitSeconds: number | undefined }
  | { kind: 'restore'; id: string | null; blame: EmptyBricks | null }
  | { kind: 'clone'; id: string; blame: EmptyBricks | null; target: string; volumeId: string }
>

export type SnapshotTaskResult<T extends SnapshotTask> = T extends { kind: 'measure' }
  ? SnapshotUsage | null
  : T extends { kind: 'retained' }
    ? string | null
    : null

/** Every task can be repeated after an interruption. */
export async function runSnapshotTask(env: Env, task: SnapshotTask): Promise<unknown> {
  const { brickPath } = task
  switch (task.kind) {
    case 'measure':
      return measureSnapshot(brickPath, task.id)
    case 'retained':
      return findRetainedFile(env, brickPath, task.autoCommitSeconds)
    case 'delete':
      deleteSnapshot(brickPath, task.id, { keepAsSpare: task.keepAsSpare })
      return purgeSnapshots(brickPath)
    case 'drop-spare':
      dropSpare(brickPath)
      return purgeSnapshots(brickPath)
    case 'restore':
      if (task.id === null) await emptyBrick(env, brickPath)
      else await restoreSnapshot({ env, brickPath, id: task.id })
      return task.blame && markForEmptyBricks(env, brickPath, task.blame)
    case 'clone':
      await cloneSnapshot({ env, ...task })
      return task.blame && markForEmptyBricks(env, task.target, task.blame)
  }
}
