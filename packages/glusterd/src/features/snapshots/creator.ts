/**
 * Creator: `snapshot create`. The record exists before any brick copies, and becomes `ready` last, so
 * after a crash at any step the remover finds the record and frees what the bricks have built.
 */

import {
  type CreateSnapshotRequest,
  ManagementError,
  SNAPSHOT_NAME_LENGTH_MAX,
  type SnapshotView,
} from '@ashlar/contract'
import { gfidText } from '@ashlar/core'
import { type Definition, movementOf } from '../../model/definition/definition.ts'
import { restoreOf } from '../../model/definition/restore.ts'
import {
  layoutOf,
  liveBrick,
  type Snapshot,
  snapshotNamed,
  snapshotRecords,
  snapshotsOf,
  withSnapshot,
} from '../../model/definition/snapshot.ts'
import {
  snapshotRefused,
  useOf,
  withSnapshotDeleted,
} from '../../model/definition/snapshot-loss.ts'
import { scheduleOf, withSchedule } from '../../model/definition/snapshot-schedule.ts'
import { isOn } from '../../model/volgen/switches.ts'
import { brickName, isReplicated, type Volume } from '../../model/volume/volume.ts'
import { isoTime } from '../access/iso-time.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { isActive, volumeJob } from '../shared/jobs.ts'
import { cutVolume } from './cut.ts'
import { foreignSnapshots } from './foreign.ts'
import type { JobShare } from './job-share.ts'
import type { SnapshotJobs } from './jobs.ts'
import { allowanceOf, settingsOf } from './limits.ts'
import {
  findAgain,
  findVolume,
  type Found,
  foundById,
  omissionsOf,
  omissionsText,
  type RecordEvents,
  snapshotEvent,
  snapshotViewOf,
} from './lookup.ts'
import { settle } from './settle.ts'
import { bricksWithHeals, judgeFiles } from './unhealed.ts'

/** The name becomes a directory in `.snaps` and a part of volfile ids. */
const SNAPSHOT_NAME = /^\w[\w-]*$/
/** `snapshot delete` and `info` would take these for their keywords. */
const KEYWORDS = ['all', 'volume']

export interface SnapshotOrder extends Partial<CreateSnapshotRequest> {
  readonly name: string
  /** For a schedule: the time in the name. */
  readonly due?: string
  /** Undoes the creation. Its reason must be a ManagementError. */
  readonly signal?: AbortSignal
}

export class Creator {
  /** The snapshots that this process is creating, by id. */
  readonly running = new Map<string, AbortController>()
  readonly #context: CommandContext
  readonly #jobs: SnapshotJobs
  readonly #record: RecordEvents

  constructor(context: CommandContext, jobs: SnapshotJobs, record: RecordEvents) {
    this.#context = context
    this.#jobs = jobs
    this.#record = record
    const { state } = context.pool
    state.on('change', () => {
      for (const [id, abort] of this.running)
        if (
          snapshotRecords(state.definition).some(
            each => each.id === id && each.state === 'deleting',
          )
        )
          abort.abort()
    })
  }

  /** Other features call this too. It rejects with BUSY while another snapshot of the volume is taken. */
  async create(volume: string, order: SnapshotOrder): Promise<SnapshotView> {
    const { env } = this.#context.pool
    const id = gfidText(env.random.uuid())
    const abort = new AbortController()
    this.running.set(id, abort)
    order.signal?.addEventListener('abort', () => abort.abort(order.signal?.reason))
    const begun = this.#context.change(() => this.#begin(id, volume, order))
    const completed = begun
      .then(found => this.#run(found, order, abort))
      .finally(() => this.running.delete(id))
    if (order.wait !== false) return completed
    // The event and the log report a failure.
    completed.catch(() => {})
    return snapshotViewOf(await begun)
  }

  stop(): void {
    for (const abort of this.running.values()) abort.abort()
  }

  async #begin(id: string, volumeName: string, order: SnapshotOrder): Promise<Found> {
    const context = this.#context
    const { env, state, store, settings } = context.pool
    const { description = '', due } = order
    const now = isoTime(env.clock)
    const name = nameOf(order, now)
    if (/\p{Cc}/u.test(description))
      throw new ManagementError('REQUEST_INVALID', 'The description has a control character')
    const job = await volumeJob(context, findVolume(context, volumeName))
    if (isActive(job) || job?.kind === 'remove-brick')
      throw new ManagementError('JOB_CONFLICT', migrating(volumeName, job?.kind))
    const foreign = foreignSnapshots(settings.workDirectory)
    const after = await store.update(definition => {
      const volume = findVolume(context, volumeName)
      if (snapshotNamed(definition, name) !== undefined || foreign.some(each => each.name === name))
        throw new ManagementError('SNAPSHOT_EXISTS', `Snapshot ${name} already exists`)
      const twin = snapshotsOf(definition, volume).find(
        each => due !== undefined && each.due === due,
      )
      if (twin !== undefined)
        throw new ManagementError(
          'SNAPSHOT_EXISTS',
          `Snapshot ${twin.name} was due at the same time`,
        )
      this.#requireRoom(definition, volume)
      if (movementOf(definition, volume.name)?.id !== job?.id)
        throw new ManagementError('JOB_CONFLICT', migrating(volumeName))
      return withSnapshot(definition, {
        id,
        name,
        description,
        volume: volume.id,
        serial: definition.generation + 1,
        created: now,
        state: 'creating',
        active: false,
        owner: state.serverId,
        layout: layoutOf(volume),
        methods: {},
        due,
      })
    })
    return findAgain(after, id)
  }

  #requireRoom(definition: Definition, volume: Volume): void {
    const { name } = volume
    if (volume.status !== 'started')
      throw new ManagementError('VOLUME_NOT_STARTED', `volume ${name} is not started`)
    this.#context.requireIdle(definition, name)
    if (restoreOf(definition, volume) !== undefined)
      throw new ManagementError('BUSY', `Volume ${name} is being restored`)
    const other = snapshotsOf(definition, volume).find(({ state }) => state !== 'ready')
    if (other !== undefined)
      throw new ManagementError('BUSY', `Snapshot ${other.name} of ${name} is still being created`)
    const { count, effectiveHardLimit } = allowanceOf(definition, volume)
    if (count < effectiveHardLimit) return
    throw snapshotRefused(
      `Volume ${name} has reached its limit of ${effectiveHardLimit} snapshots. Delete one, or raise snap-max-hard-limit.`,
    )
  }

  #run(
    found: Found,
    { force = false, due, deadlineSeconds }: SnapshotOrder,
    abort: AbortController,
  ): Promise<SnapshotView> {
    const step = {
      ...found,
      id: found.snapshot.id,
      kind: 'snapshot',
      step: 'command',
      deadlineSeconds,
    } as const
    const work = async (share: JobShare, signal: AbortSignal): Promise<SnapshotView> => {
      const view = await this.#completeOrUndo(found, force, signal, share)
      if (view.omitted === undefined) return view
      const message = `Snapshot ${view.name} was created, but is incomplete. ${omissionsText(view.omitted)}`
      // Health reports a scheduled one. Another attempt would omit the same files.
      if (!force && due === undefined) throw new ManagementError('SNAPSHOT_FAILED', message)
      return { ...view, warnings: [message, ...(view.warnings ?? [])] }
    }
    return this.#jobs.run(step, work, abort)
  }

  async #completeOrUndo(
    found: Found,
    force: boolean,
    signal: AbortSignal,
    share: JobShare,
  ): Promise<SnapshotView> {
    const { env, store } = this.#context.pool
    const { id, name } = found.snapshot
    try {
      return await this.#complete(found, force, signal, share)
    } catch (error) {
      const reason = (error as Error).message
      env.log.warning('a snapshot failed', { snapshot: name, reason })
      this.#record([snapshotEvent('SNAPSHOT_CREATE_FAILED', found, { error: reason })])
      // If this fails too, the remover finds the record abandoned.
      await store
        .update(definition => {
          const { snapshot } = foundById(definition, id) ?? {}
          return snapshot === undefined || snapshot.state === 'ready'
            ? undefined
            : withSnapshotDeleted(definition, snapshot)
        })
        .catch(() => {})
      throw error
    }
  }

  async #complete(
    begun: Found,
    force: boolean,
    signal: AbortSignal,
    share: JobShare,
  ): Promise<SnapshotView> {
    const context = this.#context
    const { state } = context.pool
    const job = movementOf(state.definition, begun.origin.name)
    const taken = await cutVolume(context, begun, force, signal, share)
    const { warnings: notices, unserved, uncopied, ...cut } = taken
    const warnings = [...notices]
    let found = await this.#advance(begun, ({ snapshot, origin }, definition) => {
      const { bricks } = snapshot.layout
      const same =
        origin.bricks.length === bricks.length && bricks.every(brick => liveBrick(origin, brick))
      const latest = movementOf(definition, origin.name)
      if (!same || latest?.id !== job?.id || latest?.stopped !== job?.stopped)
        throw new ManagementError('JOB_CONFLICT', migrating(origin.name))
      return withSnapshot(definition, { ...snapshot, ...cut, layout: layoutOf(origin) })
    })
    const withHeals = await bricksWithHeals(context, found)
    if (withHeals.length > 0 && isReplicated(found.origin)) {
      found = await this.#advance(found, ({ snapshot }, definition) =>
        withSnapshot(definition, { ...snapshot, state: 'settling' }),
      )
      warnings.push(...(await settle(context, found)))
    }
    const stale = await judgeFiles(context, found, withHeals, unserved, signal)
    for (const part of [unserved, ...uncopied]) share.omit(part)
    const omitted = omissionsOf([unserved, ...uncopied])
    for (const brick of found.origin.bricks.filter(({ id }) => stale.includes(id)))
      warnings.push(`Brick ${brickName(brick)} is not healed yet, and gets some files later.`)
    if (signal.reason instanceof ManagementError) throw signal.reason
    found = await this.#advance(found, ({ snapshot, origin }, definition) =>
      withReady({ snapshot: { ...snapshot, omitted, stale, judged: true }, origin }, definition),
    )
    this.#record([snapshotEvent('SNAPSHOT_CREATED', found)])
    if (omitted)
      this.#record([snapshotEvent('SNAPSHOT_INCOMPLETE', found, { error: omissionsText(omitted) })])
    // The snapshot exists, whatever happens to the older ones.
    warnings.push(...(await this.#keepSoftLimit(found).catch((error: Error) => [error.message])))
    return snapshotViewOf(found, [...warnings, ...(await context.apply()).warnings])
  }

  async #advance(
    { snapshot: { id } }: Found,
    plan: (found: Found, definition: Definition) => Definition,
  ): Promise<Found> {
    const { store } = this.#context.pool
    return findAgain(await store.update(latest => plan(findAgain(latest, id), latest)), id)
  }

  async #keepSoftLimit(found: Found): Promise<string[]> {
    const { state, store } = this.#context.pool
    const { count, effectiveSoftLimit } = allowanceOf(state.definition, found.origin)
    if (count <= effectiveSoftLimit) return []
    this.#record([snapshotEvent('SNAPSHOT_SOFT_LIMIT_REACHED', found)])
    if (!settingsOf(state.definition).autoDelete)
      return [
        `Volume ${found.origin.name} has ${count} snapshots; its soft limit is ${effectiveSoftLimit}.`,
      ]
    let oldest: Snapshot | undefined
    await store.update(definition => {
      oldest = snapshotsOf(definition, found.origin).find(
        each => each.serial < found.snapshot.serial && useOf(definition, each) === undefined,
      )
      return oldest && withSnapshotDeleted(definition, oldest)
    })
    if (oldest === undefined) return []
    this.#record([snapshotEvent('SNAPSHOT_DELETED', { ...found, snapshot: oldest })])
    return [`auto-delete has deleted the oldest snapshot, ${oldest.name}.`]
  }
}

/** A scheduled snapshot is activated where users can reach it in `.snaps`. */
function withReady({ snapshot, origin }: Found, definition: Definition): Definition {
  const { due } = snapshot
  const active =
    settingsOf(definition).activateOnCreate ||
    (due !== undefined && isOn(origin.options, 'features.uss'))
  const ready = withSnapshot(definition, { ...snapshot, state: 'ready', active })
  const schedule = scheduleOf(definition, origin.id)
  if (due === undefined || schedule === undefined) return ready
  return withSchedule(ready, origin.id, { ...schedule, last: due, failure: undefined })
}

function nameOf({ name, timestamp = false }: SnapshotOrder, time: string): string {
  const [date = '', clock = ''] = time.slice(0, 19).split('T')
  const full = timestamp
    ? `${name}_GMT-${date.replaceAll('-', '.')}-${clock.replaceAll(':', '.')}`
    : name
  if (
    SNAPSHOT_NAME.test(name) &&
    !KEYWORDS.includes(full) &&
    full.length <= SNAPSHOT_NAME_LENGTH_MAX
  )
    return full
  throw new ManagementError(
    'REQUEST_INVALID',
    `Snapshot name ${JSON.stringify(name)} is invalid: use letters, digits, '_' and '-', up to ` +
      `${SNAPSHOT_NAME_LENGTH_MAX} with the timestamp, and neither 'all' nor 'volume'`,
  )
}

function migrating(volume: string, kind = 'rebalance'): string {
  return `${kind} process is running for the volume ${volume}`
}
