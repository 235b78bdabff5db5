/** LocalBricks: this server's part in the commands, which other servers request through the procedures. */

import { access } from 'node:fs/promises'
import { ManagementError } from '@ashlar/contract'
import { forEachConcurrently } from '@ashlar/core'
import {
  createBrickDirectory,
  type RestoreNeeds,
  snapshotPath,
  type SnapshotReport,
  type SnapshotUsage,
  type UnhealedPage,
} from '@ashlar/brick'
import { snapshotRefused } from '../../model/definition/snapshot-loss.ts'
import {
  holdsSnapshot,
  liveBrick,
  originOf,
  type Snapshot,
  type SnapshotBrick,
  snapshotRecords,
  snapshotsOf,
} from '../../model/definition/snapshot.ts'
import { scheduleOf } from '../../model/definition/snapshot-schedule.ts'
import { retentionOf } from '../../model/support/retention.ts'
import { canHeal } from '../../model/volume/healing.ts'
import { brickName } from '../../model/volume/volume.ts'
import type { ReplyOf, RequestOf } from '../../pool/transport/procedure.ts'
import { callBrick } from '../../system/brick-call.ts'
import { claimBrick, filesystemId } from '../../system/brick-directory.ts'
import { countPendingHeals, hasIndexEntries } from '../../system/heal-index.ts'
import { ownHost } from '../../system/settings.ts'
import { withTimeLimit } from '../../system/time-limit.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { isSnapshotOpen, snapshotBrickStates, swapOf } from '../snapshot-service/index.ts'
import { blameOf } from './blame.ts'
import type { JobShare } from './job-share.ts'
import type { SnapshotJobs } from './jobs.ts'
import { findAgain } from './lookup.ts'
import type {
  SNAPSHOT_CALL,
  SNAPSHOT_CHECK,
  SNAPSHOT_CLONE,
  SNAPSHOT_MARK,
  SNAPSHOT_UNHEALED,
  SnapshotDirectory,
} from './procedures.ts'
import type { Tasks } from './tasks.ts'

/** Longer than a brick holds its writers. */
export const BRICK_REPLY_MS_MAX = 20_000
const DISK_MS_MAX = 5_000
/** Each is a process. */
export const PARALLEL_TASKS = 4
const MiB = 1024 * 1024
const CLONE_KEY = 'clone '

export class LocalBricks {
  readonly #context: CommandContext
  readonly #jobs: SnapshotJobs
  readonly #tasks: Tasks

  constructor(context: CommandContext, jobs: SnapshotJobs, tasks: Tasks) {
    this.#context = context
    this.#jobs = jobs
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
    const spec = bricks.spec(origin, brick)
    // A killed brick leaves its socket behind, on which a call would wait for its whole time limit.
    if (this.#context.launcher.running(spec) === undefined)
      throw new ManagementError('BRICK_NOT_FOUND', 'it is down or does not reply')
    const reply = await callBrick(pool.env, spec, call, BRICK_REPLY_MS_MAX)
    if (reply.ok) return reply.result
    if (reply.message !== undefined) throw new ManagementError('SNAPSHOT_FAILED', reply.message)
    throw new ManagementError('BRICK_NOT_FOUND', 'it is down or does not reply')
  }

  inspect(id: string, measure: boolean): Promise<SnapshotDirectory[]> {
    const { snapshot, origin } = findAgain(this.#context.pool.state.definition, id)
    const holders = this.#bricksOf(snapshot).filter(brick => holdsSnapshot(origin, snapshot, brick))
    const showsSpare =
      snapshotsOf(this.#context.pool.state.definition, origin).findLast(({ due }) => due)?.id === id
    const served = snapshotBrickStates(this.#context, snapshot)
    return Promise.all(
      holders.map(async brick => {
        const path = snapshotPath(brick.path, id)
        // A brick without `.glusterfs` may be a disk that is not mounted.
        const mounted = await this.#exists(`${brick.path}/.glusterfs`)
        const present = mounted === true ? await this.#exists(path) : null
        const usageOf = async (tree: string | null): Promise<SnapshotUsage | null> => {
          if (!measure || present !== true) return null
          const task = { kind: 'measure', brickPath: brick.path, id: tree } as const
          const polled = this.#tasks.poll(`measure ${brick.path} ${tree}`, () =>
            this.#tasks.run(task),
          )
          return (await polled.catch(() => {}))?.value ?? null
        }
        const [usage, spare] = await Promise.all([usageOf(id), showsSpare ? usageOf(null) : null])
        return {
          brick: brick.id,
          present,
          pid: served.find(each => each.brick.id === brick.id && each.online)?.pid ?? null,
          unhealed: present === true && (await hasIndexEntries(path)),
          usage,
          spareBytes: spare?.bytes,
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
    const reply = await this.#tasks.poll(`retained ${search}`, async signal => {
      for (const { path } of state.localBricks(origin)) {
        const task = { kind: 'retained', brickPath: path, autoCommitSeconds } as const
        // Only a task that reports its progress fails when it stalls.
        const file = await this.#tasks.run(task, signal, () => {})
        if (file !== null) return { file }
      }
      return {}
    })
    return { done: reply !== undefined, ...reply?.value }
  }

  async unhealed(request: RequestOf<typeof SNAPSHOT_UNHEALED>): Promise<UnhealedPage> {
    const { snapshot: id, brick, live, gfids, after } = request
    const { snapshot } = findAgain(this.#context.pool.state.definition, id)
    const path = this.#pathOf(snapshot, brick)
    const brickPath = live ? path : snapshotPath(path, id)
    if (gfids === undefined && (await countPendingHeals(brickPath)) === 0)
      return { objects: [], last: null }
    const page = await this.#tasks.run({ kind: 'unhealed', brickPath, gfids, after })
    if (gfids !== undefined || after !== undefined || page.last === null) return page
    throw snapshotRefused('Too many heals are pending for a server that is not upgraded yet.')
  }

  async mark(request: RequestOf<typeof SNAPSHOT_MARK>): Promise<ReplyOf<typeof SNAPSHOT_MARK>> {
    const { snapshot: id, brick, copies } = request
    const { state, settings } = this.#context.pool
    const { snapshot, origin } = findAgain(state.definition, id)
    const task = {
      kind: 'mark',
      brickPath: this.#pathOf(snapshot, brick),
      id,
      brick,
      volume: origin.name,
      volfileServer: { host: ownHost(settings), port: settings.port },
      copies,
    } as const
    // Only a task that reports its progress fails when it stalls.
    const reply = await this.#tasks.poll(`mark ${id} ${brick} ${copies[0]?.gfid}`, signal =>
      this.#tasks.run(task, signal, () => {}),
    )
    return { done: reply !== undefined, isStale: reply?.value }
  }

  /** Throws if one of this server's bricks cannot be restored. */
  async check({
    snapshot: id,
    job,
    lacking,
    force,
  }: RequestOf<typeof SNAPSHOT_CHECK>): Promise<ReplyOf<typeof SNAPSHOT_CHECK>> {
    const { state } = this.#context.pool
    const found = findAgain(state.definition, id)
    const bricks = state.localBricks(found.origin).filter(brick => !lacking.includes(brick.id))
    const reply = await this.#tasks.poll(`check ${job}`, signal =>
      this.#jobs.run({ ...found, id: job, kind: 'restore', step: 'check' }, async share => {
        const needs = new Map<string, RestoreNeeds>()
        await forEachConcurrently(bricks, PARALLEL_TASKS, async brick => {
          const task = { kind: 'check', brickPath: brick.path, id } as const
          needs.set(brick.path, await this.#tasks.run(task, signal, share.reporter(brick)))
        })
        if (!force) requireRoom(needs)
        return bricks.map(({ id: brick, path }) => {
          const { damage, unreadable } = needs.get(path) as RestoreNeeds
          if (unreadable === null || canHeal(found.origin))
            return { brick, ...damage, unreadable: null }
          throw snapshotRefused(
            `The disk of ${path} cannot read ${unreadable}, and no other brick has that file.`,
          )
        })
      }),
    )
    return { done: reply !== undefined, damage: reply?.value }
  }

  /** True when this server's bricks of the clone are complete. */
  async clone(request: RequestOf<typeof SNAPSHOT_CLONE>): Promise<boolean> {
    const { state } = this.#context.pool
    const { snapshot, origin } = findAgain(state.definition, request.snapshot)
    const operation = state.definition.operations.get(request.clone)
    if (operation?.id !== request.operation)
      throw new ManagementError('BUSY', 'the clone was undone meanwhile')
    const { pending } = operation
    const fill = async (share: JobShare, signal: AbortSignal): Promise<void> => {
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
        await swapOf(this.#context, snapshotPath(task.brickPath, task.id))
        await this.#tasks.run(task, signal, share.reporter(brick)).then(
          omitted => share.omit(omitted),
          error => failures.push(error),
        )
      })
      if (failures.length > 0) throw failures[0]
    }
    const step = { snapshot, origin, id: operation.id, kind: 'clone', step: 'copy' } as const
    const start = (signal: AbortSignal): Promise<void> =>
      this.#jobs.run(step, share => fill(share, signal))
    return (await this.#tasks.poll(CLONE_KEY + operation.id, start)) !== undefined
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
    // The spare tree is older still, and would keep the space that the operator wants back.
    const dropsSpare =
      !recycles &&
      scheduleOf(definition, snapshot.volume) !== undefined &&
      snapshotsOf(definition, origin).every(({ serial }) => serial > snapshot.serial)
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
      if (isLive ? dropsSpare : snapshot.due !== undefined)
        await this.#tasks.run({ kind: 'drop-spare', brickPath: brick.path })
    }
  }

  #record(id: string): Snapshot | undefined {
    return snapshotRecords(this.#context.pool.state.definition).find(each => each.id === id)
  }

  #bricksOf({ layout }: Snapshot): SnapshotBrick[] {
    return layout.bricks.filter(({ peer }) => peer === this.#context.pool.state.serverId)
  }

  #pathOf(snapshot: Snapshot, brick: string): string {
    const path = this.#bricksOf(snapshot).find(({ id }) => id === brick)?.path
    if (path !== undefined) return path
    throw new ManagementError('BRICK_NOT_FOUND', `${brick} is on another server`)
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

/** `needs` is by brick path. Bricks on one file system are restored concurrently, and share its space. */
function requireRoom(needs: ReadonlyMap<string, RestoreNeeds>): void {
  const bricks = [...needs].map(([path, need]) => ({ ...need, path, disk: filesystemId(path) }))
  for (const { path, disk, freeBytes, freeInodes } of bricks) {
    const total = (unit: 'bytes' | 'inodes'): number =>
      bricks.reduce((sum, each) => sum + (each.disk === disk ? each[unit] : 0), 0)
    const lacksInodes = total('inodes') > (freeInodes ?? Infinity)
    if (total('bytes') <= freeBytes && !lacksInodes) continue
    const shortage = lacksInodes
      ? `${total('inodes')} more inodes, and ${freeInodes} are free`
      : `about ${Math.ceil(total('bytes') / MiB)} MiB more, and ${Math.floor(freeBytes / MiB)} MiB are free`
    throw snapshotRefused(
      `Not enough space on ${path}: the restore needs ${shortage}. The volume is unchanged.`,
    )
  }
}
