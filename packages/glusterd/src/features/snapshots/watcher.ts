/** Watcher: compares this server's bricks with the records of snapshots, for health and the metrics, and records which snapshots a new disk lacks. */

import { statfs } from 'node:fs/promises'
import { type HealthProblem, quoted } from '@ashlar/contract'
import { listSnapshots, snapshotPath } from '@ashlar/brick'
import { pendingBricks, restoreOf } from '../../model/definition/restore.ts'
import {
  liveBrick,
  snapshotRecords,
  snapshotsOf,
  withSnapshot,
} from '../../model/definition/snapshot.ts'
import { DELETIONS_MAX, isComplete } from '../../model/definition/snapshot-loss.ts'
import { nextDue, scheduleOf } from '../../model/definition/snapshot-schedule.ts'
import { type Brick, brickName, serversOf, type Volume } from '../../model/volume/volume.ts'
import { Periodic } from '../../system/periodic.ts'
import { withTimeLimit } from '../../system/time-limit.ts'
import { isoTime } from '../access/iso-time.ts'
import { brickId } from '../inventory/brick-id.ts'
import { onServer } from '../inventory/problems.ts'
import type { CommandContext } from '../shared/command-context.ts'
import type { Figure } from '../shared/feature.ts'
import { omissionsText } from './lookup.ts'
import type { SpaceMeter } from './space-meter.ts'
import type { Tasks } from './tasks.ts'

const INTERVAL_MS = 30_000
const DISK_MS_MAX = 2_000
/** A scheduled snapshot that has not begun this long after it was due is missed. */
const LATE_MS_MAX = 600_000

export class Watcher {
  readonly #context: CommandContext
  readonly #tasks: Tasks
  readonly #meter: SpaceMeter
  readonly #periodic: Periodic
  #ofBricks: HealthProblem[] = []
  /** The paths of the bricks that had a schedule in the last pass. */
  #scheduled: string[] = []
  /** By volume id: since when this server has seen the volume started (wall time). */
  readonly #startedAt = new Map<string, number>()

  constructor(context: CommandContext, tasks: Tasks, meter: SpaceMeter) {
    this.#context = context
    this.#tasks = tasks
    this.#meter = meter
    this.#periodic = new Periodic(context.pool.env, 'watching snapshots', INTERVAL_MS, () =>
      this.#run(),
    )
  }

  wake(): void {
    this.#periodic.wake()
  }

  stop(): Promise<void> {
    return this.#periodic.stop()
  }

  /** One server reports what follows from the definition, so that a pool has each problem once. */
  problems(): HealthProblem[] {
    const volumes = this.#context.pool.leads('pool') ? this.#context.pool.state.volumes() : []
    const ofVolumes = volumes.flatMap(volume =>
      [this.#restoring(volume), this.#missed(volume), this.#incomplete(volume)].flatMap(problem =>
        problem === undefined ? [] : [{ ...problem, volume: volume.name }],
      ),
    )
    return [...ofVolumes, ...this.#ofBricks]
  }

  figures(): Figure[] {
    const { state } = this.#context.pool
    return (this.#context.pool.leads('pool') ? state.volumes() : []).flatMap(volume => {
      const ready = snapshotsOf(state.definition, volume).filter(each => each.state === 'ready')
      const newest = ready.at(-1)
      if (newest === undefined) return []
      const labels = { volume: volume.name }
      return [
        {
          name: 'ashlar_snapshots',
          help: 'The snapshots of a volume.',
          labels,
          value: ready.length,
        },
        {
          name: 'ashlar_snapshot_newest_timestamp_seconds',
          help: 'When the newest snapshot of a volume was taken.',
          labels,
          value: Math.floor(Date.parse(newest.created) / 1000),
        },
      ]
    })
  }

  async #run(): Promise<void> {
    const { state } = this.#context.pool
    const problems: HealthProblem[] = []
    for (const volume of state.volumes()) {
      if (volume.status !== 'started') this.#startedAt.delete(volume.id)
      else if (!this.#startedAt.has(volume.id)) this.#startedAt.set(volume.id, this.#now())
      for (const brick of state.localBricks(volume))
        problems.push(...(await this.#check(volume, brick)))
    }
    this.#ofBricks = problems
    this.#dropFormerSpares()
  }

  /** Also covers the bricks that have left their volume, which no later pass inspects. */
  #dropFormerSpares(): void {
    const { state } = this.#context.pool
    const before = this.#scheduled
    this.#scheduled = state
      .volumes()
      .filter(({ id }) => scheduleOf(state.definition, id) !== undefined)
      .flatMap(volume => state.localBricks(volume).map(({ path }) => path))
    // The disk of a replaced brick may hang, so the pass does not wait.
    for (const brickPath of before.filter(path => !this.#scheduled.includes(path)))
      this.#tasks
        .run({ kind: 'drop-spare', brickPath })
        .catch((error: Error) =>
          this.#context.pool.env.log.warning('a spare tree stays', { reason: error.message }),
        )
  }

  async #check(volume: Volume, brick: Brick): Promise<HealthProblem[]> {
    const { env, state } = this.#context.pool
    // The listing blocks glusterd, so the disk must have replied just before.
    const hasSnapshots = snapshotsOf(state.definition, volume).length > 0
    const home = hasSnapshots ? `${brick.path}/.glusterfs` : snapshotPath(brick.path, '')
    const probe = statfs(home).catch(() => undefined)
    const space = await withTimeLimit(env.clock, DISK_MS_MAX, probe, undefined)
    if (space === undefined) {
      this.#meter.forget(brick)
      return []
    }
    const { definition, serverId } = state
    const { snapshots, hasSpare } = listSnapshots(brick.path)
    // Without quorum the next pass tries again.
    await this.#recordMissing(volume, brick, snapshots).catch(() => {})
    if (hasSpare && scheduleOf(definition, volume.id) === undefined)
      await this.#tasks.run({ kind: 'drop-spare', brickPath: brick.path })
    const subject = {
      severity: 'warning',
      volume: volume.name,
      serverId,
      brickId: brickId(volume, brick),
    } as const
    const known = snapshotRecords(definition).map(({ id }) => id)
    const problems = snapshots
      .filter(id => !known.includes(id))
      .slice(0, 1)
      .map(
        (id): HealthProblem => ({
          code: 'SNAPSHOT_LEFTOVER',
          reason: `Brick ${brickName(brick)} holds a snapshot that the pool has no record of.`,
          remedy: onServer(brick.hostname, `rm -rf ${quoted(snapshotPath(brick.path, id))}`),
          ...subject,
        }),
      )
    const { bsize, blocks, bfree, bavail } = space
    this.#meter.follow(volume, brick, {
      usedBytes: (blocks - bfree) * bsize,
      freeBytes: bavail * bsize,
    })
    return problems
  }

  /**
   * A brick on a new disk keeps its id and its path. Commands must not take it for a holder, or they
   * would let the last real one go. `present` must have been listed in this tick.
   */
  async #recordMissing(volume: Volume, brick: Brick, present: readonly string[]): Promise<void> {
    const { state, store } = this.#context.pool
    const outdated = snapshotsOf(state.definition, volume)
      .filter(({ id, state: step, layout, methods, missing = [] }) => {
        const tookPart =
          step === 'ready' &&
          Object.hasOwn(methods, brick.id) &&
          layout.bricks.some(each => liveBrick(volume, each) === brick)
        return tookPart && missing.includes(brick.id) === present.includes(id)
      })
      .slice(0, DELETIONS_MAX)
      .map(({ id }) => id)
    if (outdated.length === 0) return
    await store.update(definition =>
      snapshotsOf(definition, volume)
        .filter(({ id }) => outdated.includes(id))
        .map(snapshot => {
          const others = snapshot.missing?.filter(id => id !== brick.id) ?? []
          return {
            ...snapshot,
            missing: present.includes(snapshot.id) ? others : [...others, brick.id],
          }
        })
        .reduce(withSnapshot, definition),
    )
    this.wake()
  }

  #restoring(volume: Volume): HealthProblem | undefined {
    const { pool } = this.#context
    const restore = restoreOf(pool.state.definition, volume)
    if (restore === undefined) return undefined
    const servers = serversOf(pendingBricks(volume, restore))
    const failed = servers.find(server => restore.failures[server] !== undefined)
    const state =
      failed === undefined
        ? `is being restored on ${servers.map(server => pool.nameOf(server)).join(', ')}.`
        : `cannot be restored on ${pool.nameOf(failed)}: ${restore.failures[failed]}`
    return {
      code: 'SNAPSHOT_RESTORING',
      severity: failed === undefined ? 'warning' : 'critical',
      reason: `Volume ${volume.name} ${state}`,
      remedy: `gluster event list volume ${quoted(volume.name)}`,
    }
  }

  #missed(volume: Volume): HealthProblem | undefined {
    const { definition } = this.#context.pool.state
    const schedule = scheduleOf(definition, volume.id)
    if (schedule === undefined || volume.status !== 'started') return undefined
    const { failure, last = schedule.since } = schedule
    const now = this.#now()
    // The earliest snapshot that is outstanding, not that of the current period.
    const due = schedule.last === undefined ? Date.parse(last) : nextDue(schedule, Date.parse(last))
    const lateMs = now - Math.max(due, this.#startedAt.get(volume.id) ?? now)
    const isRunning = snapshotsOf(definition, volume).some(({ state }) => state !== 'ready')
    if (failure === undefined && (isRunning || lateMs <= LATE_MS_MAX)) return undefined
    const what =
      failure === undefined
        ? `is overdue since ${new Date(due).toISOString()}.`
        : `failed: ${failure}`
    return {
      code: 'SNAPSHOT_MISSED',
      severity: 'warning',
      reason: `The scheduled snapshot of ${volume.name} ${what}`,
      remedy: `gluster snapshot schedule ${quoted(volume.name)}`,
    }
  }

  #incomplete(volume: Volume): HealthProblem | undefined {
    const incomplete = snapshotsOf(this.#context.pool.state.definition, volume).filter(
      snapshot =>
        snapshot.state === 'ready' &&
        (snapshot.omitted !== undefined || !isComplete(volume, snapshot)),
    )
    const [first] = incomplete
    if (first === undefined) return undefined
    const others =
      incomplete.length > 1 ? ` ${incomplete.length - 1} more snapshots lack files.` : ''
    const cause =
      first.omitted && isComplete(volume, first)
        ? `. ${omissionsText(first.omitted)}`
        : ', because bricks that had it are gone.'
    return {
      code: 'SNAPSHOT_INCOMPLETE',
      severity: 'warning',
      reason: `Snapshot ${first.name} lacks files${cause}${others}`,
      remedy: `gluster snapshot delete ${quoted(first.name)}`,
    }
  }

  #now(): number {
    return Date.parse(isoTime(this.#context.pool.env.clock))
  }
}
