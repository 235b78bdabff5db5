/** LocalBricks: this server's part in the commands, which other servers request through the procedures. */

import { access } from 'node:fs/promises'
import { ManagementError } from '@ashlar/contract'
import { forEachConcurrently } from '@ashlar/core'
import { createBrickDirectory, snapshotPath, type SnapshotReport } from '@ashlar/brick'
import {
  holdsSnapshot,
  liveBrick,
  originOf,
  type Snapshot,
  type SnapshotBrick,
  snapshotRecords,
} from '../../model/definition/snapshot.ts'
import { scheduleOf } from '../../model/definition/snapshot-schedule.ts'
import { retentionOf } from '../../model/support/retention.ts'
import { brickName } from '../../model/volume/volume.ts'
import type { RequestOf } from '../../pool/transport/procedure.ts'
import { callBrick } from '../../system/brick-call.ts'
import { claimBrick } from '../../system/brick-directory.ts'
import { hasIndexEntries } from '../../system/heal-index.ts'
import { withTimeLimit } from '../../system/time-limit.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { isSnapshotOpen, snapshotBrickStates } from '../snapshot-service/index.ts'
import { blameOf } from './blame.ts'
import { findAgain } from './lookup.ts'
import type { SNAPSHOT_CALL, SNAPSHOT_CLONE, SnapshotDirectory } from './procedures.ts'
import type { Tasks } from './tasks.ts'

/** Longer than a brick holds its writers. */
export const BRICK_REPLY_MS_MAX = 20_000
const DISK_MS_MAX = 5_000
/** Each is a process. */
export const PARALLEL_TASKS = 4
const CLONE_KEY = 'clone '

export class LocalBricks {
  readonly #context: CommandContext
  readonly #tasks: Tasks

  constructor(context: CommandContext, tasks: Tasks) {
    this.#context = context
    this.#tasks = tasks
  }

  /** Throws BRICK_NOT_FOUND if the brick is down, and SNAPSHOT_FAILED if it refuses. */
  async call(request: Omit<RequestOf<typeof SNAPSHOT_CALL>, 'position'>): Promise<SnapshotReport> {
    const { bricks, pool } = this.#context
    const { action, recycle = false, directories, snapshot: id } = request
    const snapshot = this.#record(id)
    const origin = snapshot && originOf(pool.state.definition, snapshot)
    const brick = origin?.bricks.find(
      each => each.id === request.brick && each.peer === pool.state.serverId,
    )
    const ends = action === 'release' || action === 'abort'
    if (origin === undefined || brick === undefined || (!ends && snapshot?.state !== 'creating'))
      throw new ManagementError('SNAPSHOT_NOT_FOUND', 'the snapshot was given up meanwhile')
    const call = { kind: 'snapshot', action, id, volumeId: id, recycle, directories } as const
    const reply = await callBrick(pool.env, bricks.spec(origin, brick), call, BRICK_REPLY_MS_MAX)
    if (reply.ok) return reply.result
    if (reply.message !== undefined) throw new ManagementError('SNAPSHOT_FAILED', reply.message)
    throw new ManagementError('BRICK_NOT_FOUND', 'it is down or does not reply')
  }

  inspect(id: string, measure: boolean): Promise<SnapshotDirectory[]> {
    const { snapshot, origin } = findAgain(this.#context.pool.state.definition, id)
    const holders = this.#bricksOf(snapshot).filter(brick => holdsSnapshot(origin, snapshot, brick))
    const served = snapshotBrickStates(this.#context, snapshot)
    return Promise.all(
      holders.map(async brick => {
        const path = snapshotPath(brick.path, id)
        // A brick without `.glusterfs` may be a disk that is not mounted.
        const mounted = await this.#exists(`${brick.path}/.glusterfs`)
        const present = mounted === true ? await this.#exists(path) : null
        const task = { kind: 'measure', brickPath: brick.path, id } as const
        const usage =
          measure && present === true
            ? await this.#tasks.poll(`measure ${path}`, () => this.#tasks.run(task)).catch(() => {})
            : undefined
        return {
          brick: brick.id,
          present,
          pid: served.find(each => each.brick.id === brick.id && each.online)?.pid ?? null,
          unhealed: present === true && (await hasIndexEntries(path)),
          usage: usage?.value ?? null,
        }
      }),
    )
  }

  /** True when the directories of a deleted snapshot are gone, and their space is free. */
  async free(id: string): Promise<boolean> {
    const snapshot = this.#record(id)
    if (snapshot === undefined) return true
    if (snapshot.state !== 'deleting')
      throw new ManagementError('BUSY', 'the snapshot is not deleted')
    return (await this.#tasks.poll(`free ${id}`, () => this.#free(snapshot))) !== undefined
  }

  async retainedFile(id: string, search: string): Promise<{ done: boolean; file?: string }> {
    const { state } = this.#context.pool
    const { origin } = findAgain(state.definition, id)
    const autoCommitSeconds = retentionOf(origin)?.files?.autoCommitSeconds
    const reply = await this.#tasks.poll(`retained ${search}`, async () => {
      for (const { path } of state.localBricks(origin)) {
        const file = await this.#tasks.run({ kind: 'retained', brickPath: path, autoCommitSeconds })
        if (file !== null) return { file }
      }
      return {}
    })
    return { done: reply !== undefined, ...reply?.value }
  }

  /** True when this server's bricks of the clone are complete. */
  async clone(request: RequestOf<typeof SNAPSHOT_CLONE>): Promise<boolean> {
    const { state } = this.#context.pool
    const { snapshot } = findAgain(state.definition, request.snapshot)
    const operation = state.definition.operations.get(request.clone)
    if (operation?.id !== request.operation)
      throw new ManagementError('BUSY', 'the clone was undone meanwhile')
    const { pending } = operation
    const fill = async (signal: AbortSignal): Promise<void> => {
      const failures: unknown[] = []
      const bricks = state.localBricks(pending)
      const empty = bricks.filter(({ id }) => request.lacking.includes(id))
      for (const brick of empty) {
        const { hostname: host, path } = brick
        createBrickDirectory(path)
        claimBrick({ host, path }, pending.id)
        const blame = blameOf(pending, brick, request.lacking)
        await this.#tasks.run({ kind: 'restore', brickPath: path, id: null, blame }, signal)
      }
      const copied = bricks.filter(brick => !empty.includes(brick))
      await forEachConcurrently(copied, PARALLEL_TASKS, async brick => {
        const source = snapshot.layout.bricks.find(({ id }) => id === brick.id)
        const task = {
          kind: 'clone',
          brickPath: source?.path ?? '',
          id: snapshot.id,
          target: brick.path,
          volumeId: pending.id,
          blame: blameOf(pending, brick, request.lacking),
        } as const
        await this.#tasks.run(task, signal).catch(error => failures.push(error))
      })
      if (failures.length > 0) throw failures[0]
    }
    return (await this.#tasks.poll(CLONE_KEY + operation.id, fill)) !== undefined
  }

  /** Must resolve before the claims remove the directories of those clones. */
  stopUndoneClones(): Promise<void> {
    const operations = [...this.#context.pool.state.definition.operations.values()]
    return this.#tasks.cancel(
      key => key.startsWith(CLONE_KEY) && !operations.some(({ id }) => key === CLONE_KEY + id),
    )
  }

  async #free(snapshot: Snapshot): Promise<void> {
    const { id, expired, methods } = snapshot
    const { definition } = this.#context.pool.state
    await this.#context.supervisor.run()
    if (isSnapshotOpen(this.#context, id))
      throw new ManagementError('BUSY', 'the snapshot is still being served')
    const origin = originOf(definition, snapshot)
    const recycles = expired === true && scheduleOf(definition, snapshot.volume) !== undefined
    for (const brick of this.#bricksOf(snapshot)) {
      const isLive = origin !== undefined && liveBrick(origin, brick) !== undefined
      if ((await this.#exists(`${brick.path}/.glusterfs`)) !== true) {
        if (!isLive || !Object.hasOwn(methods, brick.id)) continue
        throw new ManagementError('BRICK_MISMATCH', `${brickName(brick)} has lost its directory`)
      }
      // A brick that is still building the tree would publish it after the removal.
      if (isLive && snapshot.pauseMs === undefined)
        await this.call({ snapshot: id, brick: brick.id, action: 'abort' }).catch(() => {})
      const keepAsSpare = isLive && recycles
      await this.#tasks.run({ kind: 'delete', brickPath: brick.path, id, keepAsSpare })
    }
  }

  #record(id: string): Snapshot | undefined {
    return snapshotRecords(this.#context.pool.state.definition).find(each => each.id === id)
  }

  #bricksOf({ layout }: Snapshot): SnapshotBrick[] {
    return layout.bricks.filter(({ peer }) => peer === this.#context.pool.state.serverId)
  }

  /** Null if the disk does not reply. */
  #exists(path: string): Promise<boolean | null> {
    const check = access(path).then(
      () => true,
      (error: NodeJS.ErrnoException) => (error.code === 'ENOENT' ? false : null),
    )
    return withTimeLimit(this.#context.pool.env.clock, DISK_MS_MAX, check, null)
  }
}
