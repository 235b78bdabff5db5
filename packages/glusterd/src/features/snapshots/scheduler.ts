/** Scheduler: `snapshot schedule`. One server takes the snapshots that are due, and deletes the expired ones. */

import { ManagementError, type SnapshotRetention, type SnapshotSchedule } from '@ashlar/contract'
import type { Definition } from '../../model/definition/definition.ts'
import { type Snapshot, snapshotsOf } from '../../model/definition/snapshot.ts'
import { DELETIONS_MAX, useOf, withSnapshotDeleted } from '../../model/definition/snapshot-loss.ts'
import {
  expiredSnapshots,
  nextDue,
  type Schedule,
  scheduleOf,
  skipsPeriod,
  withSchedule,
} from '../../model/definition/snapshot-schedule.ts'
import { isOn } from '../../model/volgen/switches.ts'
import type { Volume } from '../../model/volume/volume.ts'
import { Periodic } from '../../system/periodic.ts'
import { isoTime } from '../access/iso-time.ts'
import { occurrence } from '../events/catalog.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { volumeProcesses } from '../shared/status.ts'
import type { Creator } from './creator.ts'
import { allowanceOf, settingsOf } from './limits.ts'
import { findVolume, type RecordEvents, snapshotEvent } from './lookup.ts'

const INTERVAL_MS = 5_000
/** After a failed attempt. */
const RETRY_MS = 300_000
/** For this long after glusterd has started, a snapshot that is due waits for the bricks of servers that boot. */
const BOOT_MS = 300_000
/** Leaves room for `-scheduled` and the timestamp. */
const PREFIX_LENGTH_MAX = 200

export class Scheduler {
  readonly #context: CommandContext
  readonly #creator: Creator
  readonly #record: RecordEvents
  readonly #periodic: Periodic
  /** By volume id: when the next attempt may begin (monotonic); Infinity during an attempt. */
  readonly #busyUntil = new Map<string, number>()
  /** Wall time. */
  readonly #startedAt: number

  constructor(context: CommandContext, creator: Creator, record: RecordEvents) {
    this.#context = context
    this.#creator = creator
    this.#record = record
    this.#startedAt = this.#now()
    this.#periodic = new Periodic(context.pool.env, 'scheduled snapshots', INTERVAL_MS, () =>
      this.#run(),
    )
  }

  wake(): void {
    this.#periodic.wake()
  }

  stop(): Promise<void> {
    return this.#periodic.stop()
  }

  list(volumes: readonly Volume[]): SnapshotSchedule[] {
    const { definition } = this.#context.pool.state
    return volumes.flatMap(volume => {
      const schedule = scheduleOf(definition, volume.id)
      return schedule === undefined ? [] : [this.#view(volume, schedule)]
    })
  }

  /** The reply that `set` would give, without its warnings. */
  preview(name: string, keep: SnapshotRetention): SnapshotSchedule {
    const volume = findVolume(this.#context, name)
    return this.#changed(this.#plan(this.#context.pool.state.definition, volume, keep), volume)
  }

  set(name: string, keep: SnapshotRetention): Promise<SnapshotSchedule> {
    const context = this.#context
    return context.change(async () => {
      const after = await context.pool.store.update(definition =>
        this.#plan(definition, findVolume(context, name), keep),
      )
      const volume = findVolume(context, name)
      if (this.#busyUntil.get(volume.id) !== Infinity) this.#busyUntil.delete(volume.id)
      const text = Object.entries(keep).flat().join(' ')
      this.#record([
        occurrence('SNAPSHOT_SCHEDULER_ADDED', name, { volume_name: name, keep: text }),
      ])
      const warnings = [...(await context.apply()).warnings]
      if (!isOn(volume.options, 'features.uss') && !settingsOf(after).activateOnCreate)
        warnings.push(
          `To let users restore files from .snaps: gluster volume set ${name} features.uss on`,
        )
      const view = this.#changed(after, volume)
      return warnings.length === 0 ? view : { ...view, warnings }
    })
  }

  delete(name: string): Promise<SnapshotSchedule> {
    const context = this.#context
    return context.change(async () => {
      const volume = findVolume(context, name)
      const [view] = this.list([volume])
      if (view === undefined)
        throw new ManagementError('SNAPSHOT_NOT_FOUND', `Volume ${name} has no snapshot schedule`)
      await context.pool.store.update(definition => withSchedule(definition, volume.id, undefined))
      this.#record([occurrence('SNAPSHOT_SCHEDULER_DELETED', name, { volume_name: name })])
      await context.apply()
      return view
    })
  }

  #plan(definition: Definition, volume: Volume, keep: SnapshotRetention): Definition {
    requireRoom(definition, volume, keep)
    const { last } = scheduleOf(definition, volume.id) ?? {}
    return withSchedule(definition, volume.id, {
      keep,
      since: isoTime(this.#context.pool.env.clock),
      last,
    })
  }

  #changed(after: Definition, volume: Volume): SnapshotSchedule {
    const deletes = expiredOf(after, volume).map(({ name }) => name)
    return { ...this.#view(volume, scheduleOf(after, volume.id) as Schedule), deletes }
  }

  #view(volume: Volume, schedule: Schedule): SnapshotSchedule {
    const { keep, last = null, failure = null } = schedule
    const next = new Date(nextDue(schedule, this.#now())).toISOString()
    return { volume: volume.name, keep, last, next, failure }
  }

  async #run(): Promise<void> {
    const { env, state, links } = this.#context.pool
    await links.settled()
    if (!this.#context.pool.leads('pool')) return
    for (const volume of state.volumes()) {
      const schedule = scheduleOf(state.definition, volume.id)
      if (schedule === undefined) continue
      await this.#expire(volume)
      const now = this.#now()
      const due = nextDue(schedule, now)
      const isBusy =
        (this.#busyUntil.get(volume.id) ?? 0) > env.clock.monotonic() ||
        snapshotsOf(state.definition, volume).some(each => each.state !== 'ready')
      // A stopped volume does not change.
      if (due > now || isBusy || volume.status !== 'started') continue
      if (await this.#isBooting(volume, schedule)) continue
      this.#busyUntil.set(volume.id, Infinity)
      void this.#take(volume, schedule, due).then(pauseMs =>
        this.#busyUntil.set(volume.id, env.clock.monotonic() + pauseMs),
      )
    }
  }

  async #isBooting(volume: Volume, { since }: Schedule): Promise<boolean> {
    if (Date.parse(since) >= this.#startedAt || Math.abs(this.#now() - this.#startedAt) > BOOT_MS)
      return false
    const { bricks } = await volumeProcesses(this.#context, volume, {})
    return bricks.some(({ online }) => !online)
  }

  /** Resolves with the pause before the next attempt. */
  async #take(volume: Volume, schedule: Schedule, dueMs: number): Promise<number> {
    const { store } = this.#context.pool
    const { name } = volume
    const due = new Date(dueMs).toISOString()
    const change = (members: Partial<Schedule>): Promise<unknown> =>
      store
        .update(definition => {
          const latest = scheduleOf(definition, volume.id)
          return latest && withSchedule(definition, volume.id, { ...latest, ...members })
        })
        // Without quorum, health reports the snapshot as overdue.
        .catch(() => {})
    try {
      const prefix = `${name.slice(0, PREFIX_LENGTH_MAX)}-scheduled`
      await this.#creator.create(name, { name: prefix, timestamp: true, due })
      if (skipsPeriod(schedule, dueMs)) {
        const values = { volume_name: name, last: schedule.last ?? '', due }
        this.#record([occurrence('SNAPSHOT_SCHEDULER_MISSED', name, values)])
      }
      return 0
    } catch (error) {
      const code = error instanceof ManagementError ? error.code : 'INTERNAL'
      if (code === 'BUSY') return 0
      // Another server has taken it, or the clock was set back.
      if (code === 'SNAPSHOT_EXISTS') return change({ last: due }).then(() => 0)
      await change({ failure: (error as Error).message })
      return RETRY_MS
    }
  }

  async #expire(origin: Volume): Promise<void> {
    const { state, store } = this.#context.pool
    const expiredIn = (definition: Definition): Snapshot[] =>
      expiredOf(definition, origin)
        .filter(each => useOf(definition, each) === undefined)
        .slice(0, DELETIONS_MAX)
    let expired = expiredIn(state.definition)
    if (expired.length === 0) return
    await store.update(definition => {
      expired = expiredIn(definition)
      if (expired.length === 0) return undefined
      return expired
        .map(each => ({ ...each, expired: true }))
        .reduce(withSnapshotDeleted, definition)
    })
    this.#record(expired.map(snapshot => snapshotEvent('SNAPSHOT_DELETED', { snapshot, origin })))
  }

  #now(): number {
    return Date.parse(isoTime(this.#context.pool.env.clock))
  }
}

function expiredOf(definition: Definition, origin: Volume): Snapshot[] {
  const keep = scheduleOf(definition, origin.id)?.keep
  const ready = snapshotsOf(definition, origin).filter(each => each.state === 'ready')
  return keep === undefined ? [] : expiredSnapshots(keep, ready)
}

/** A new snapshot is taken before the oldest expires, so the counts must stay below the hard limit. */
function requireRoom(definition: Definition, volume: Volume, keep: SnapshotRetention): void {
  const total = Object.values(keep).reduce((sum, count) => sum + count, 0)
  if (total === 0)
    throw new ManagementError('REQUEST_INVALID', 'Name at least one period, with its count')
  const { effectiveHardLimit } = allowanceOf(definition, volume)
  if (total < effectiveHardLimit) return
  throw new ManagementError(
    'SNAPSHOT_REFUSED',
    `The schedule needs room for ${total + 1} snapshots, and the limit of ${volume.name} is ${effectiveHardLimit}`,
  )
}
