/**
 * Failbacks: the job on both sides. The old primary's ends when that volume has become a secondary,
 * and the promoted secondary's when the reversed session has compared the volumes.
 */

import {
  type InventoryVolume,
  type JobProgress,
  type JobState,
  ManagementError,
  type PoolJob,
} from '@ashlar/contract'
import type { Definition } from '../../model/definition/definition.ts'
import { type Failback, GEO_FAILBACKS } from '../../model/definition/geo-replication.ts'
import { MOVEMENTS } from '../../model/definition/job.ts'
import type { Volume } from '../../model/volume/volume.ts'
import type { Inventory } from '../inventory/inventory.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { newJobId, startOfJob } from '../../system/job-id.ts'
import { type Activity, type JobSource, NO_PROGRESS } from '../shared/job-kind.ts'
import { runningFailbacks, sessionOf, volumeOf, withEnd } from './failback-plans.ts'
import { collectReports, sessionView } from './view.ts'

/** Ends before the promoted secondary gives up waiting for the reply. */
const SNAPSHOT_MS_MAX = 1_500_000
/** After this, the command has ended even if its server cannot say so. */
const COMMAND_SECONDS_MAX = 1860
/** Each would fail the snapshot. */
const EXCLUDED: readonly Activity[] = [...MOVEMENTS, 'new-bricks', 'drop-bricks', 'rename']

export class Failbacks implements JobSource {
  readonly #context: CommandContext
  readonly #inventory: Inventory
  /** The ids of the failbacks whose commands run in this process. */
  readonly #commands = new Set<string>()

  constructor(context: CommandContext, inventory: Inventory) {
    this.#context = context
    this.#inventory = inventory
  }

  async survey({ id }: Volume): Promise<InventoryVolume | undefined> {
    this.#inventory.invalidate()
    return (await this.#inventory.snapshot({ keepFresh: false })).volumes.find(
      each => each.id === id,
    )
  }

  /** Commits the plan `begin`, and then runs `work`. If that rejects, the job fails and is undone. */
  async run<T>(
    name: string,
    begin: (definition: Definition, volume: Volume, failback: Failback) => Definition,
    work: (id: string) => Promise<T>,
  ): Promise<T> {
    const context = this.#context
    const { env, state, store } = context.pool
    const id = newJobId(env)
    const record = { id, owner: state.serverId, state: 'running', started: this.#now } as const
    this.#commands.add(id)
    try {
      await context.change(async () => {
        await store.update(definition => {
          const volume = context.find(name)
          context.requireIdle(definition, name)
          return begin(definition, volume, { ...record, volumeId: volume.id })
        })
        await context.apply()
      })
      return await work(id)
    } catch (error) {
      // If the undo fails too, `follow` repeats it.
      await this.#end(id, 'failed', (error as Error).message).catch(() => {})
      throw error
    } finally {
      this.#commands.delete(id)
    }
  }

  /** Cancels the snapshot and rejects when its time is up. */
  withinDeadline<T>(take: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const abort = new AbortController()
    const { promise: late, reject } = Promise.withResolvers<never>()
    const message = `it has taken more than ${SNAPSHOT_MS_MAX / 60_000} minutes`
    const timer = this.#context.pool.env.clock.after(SNAPSHOT_MS_MAX, () => {
      const error = new ManagementError('SNAPSHOT_FAILED', message)
      abort.abort(error)
      reject(error)
    })
    return Promise.race([take(abort.signal), late]).finally(() => timer.cancel())
  }

  /** For the commit that makes the old primary a secondary. Throws if its hold has been undone. */
  withCompleted(definition: Definition, id: string): Definition {
    const next = withEnd(definition, id, { state: 'completed', ended: this.#now })
    if (next !== undefined) return next
    throw new ManagementError('GEO_REPLICATION_REFUSED', 'The failback has been undone meanwhile.')
  }

  /** Ends the jobs whose copy is complete, and undoes those whose command was interrupted. */
  async follow(): Promise<void> {
    const { pool } = this.#context
    for (const failback of runningFailbacks(pool.state.definition)) {
      const { id, owner, started } = failback
      const { definition, serverId } = pool.state
      const [volume, session] = [volumeOf(definition, failback), sessionOf(definition, failback)]
      if (volume === undefined || this.#commands.has(id)) continue
      const leads = pool.leads(volume.bricks)
      if (session === undefined) {
        // If the owner is only cut off, its last commit then fails.
        const abandoned = !pool.links.isConnected(owner) && failback.undo !== undefined
        if (
          owner === serverId ||
          (leads && (abandoned || this.#now > started + COMMAND_SECONDS_MAX))
        )
          await this.#end(id, 'failed', 'The failback was interrupted.')
      } else if (leads && session.state === 'paired')
        await this.#end(id, 'stopped', 'The session was deleted.')
      else if (leads && (await this.#progress(failback)).state === 'completed')
        await this.#end(id, 'completed')
    }
  }

  list(): Promise<PoolJob[]> {
    const { definition } = this.#context.pool.state
    const views = GEO_FAILBACKS.read(definition).flatMap(failback => {
      const volume = volumeOf(definition, failback)
      return volume === undefined ? [] : this.#view(failback, volume)
    })
    return Promise.all(views)
  }

  /** Only the old primary's job excludes anything: a session tolerates other jobs. */
  requireNoRival(definition: Definition, volume: string, activity: Activity): void {
    const held = runningFailbacks(definition).filter(({ undo }) => undo !== undefined)
    if (
      EXCLUDED.includes(activity) &&
      held.some(each => volumeOf(definition, each)?.name === volume)
    )
      throw new ManagementError('JOB_CONFLICT', `A failback of ${volume} is in progress.`)
  }

  async #view(failback: Failback, { name: volume }: Volume): Promise<PoolJob> {
    const { id, volumeId } = failback
    const progress = await this.#progress(failback)
    const waiting = progress.state === 'running' && progress.reason !== undefined
    const job = { id, kind: 'failback', started: startOfJob(id), volume, volumeId } as const
    return {
      ...job,
      ...progress,
      ...(waiting && { waiting }),
      bricks: [],
      servers: [],
      created: { brickIds: [] },
    }
  }

  async #progress(failback: Failback): Promise<JobProgress> {
    const context = this.#context
    const { definition } = context.pool.state
    const { state, reason, started, ended = this.#now } = failback
    const stored = { ...NO_PROGRESS, state, reason, seconds: Math.max(0, ended - started) }
    const [volume, session] = [volumeOf(definition, failback), sessionOf(definition, failback)]
    if (state !== 'running' || volume === undefined) return stored
    if (session === undefined) return { ...stored, reason: 'The old primary takes its snapshot.' }
    const view = sessionView(context, volume, session, await collectReports(context, [volume]))
    const compared = view.lastSynced !== null && view.status === 'Active' && view.failureCount === 0
    return {
      ...stored,
      state: compared ? 'completed' : session.state === 'started' ? 'running' : 'stopped',
      reason: view.fault?.cause,
      bytes: view.sentBytes,
      failures: view.failureCount,
      problems: view.failures.map(each => ({ ...each, outcome: 'failed' })),
    }
  }

  get #now(): number {
    return this.#context.pool.env.clock.wall().sec
  }

  #end(id: string, state: JobState, reason?: string): Promise<void> {
    const context = this.#context
    return context.change(async () => {
      await context.pool.store.update(definition => {
        const held = runningFailbacks(definition).find(each => each.id === id && each.undo)
        const volume = held && volumeOf(definition, held)
        if (volume !== undefined) context.requireIdle(definition, volume.name)
        return withEnd(definition, id, { state, reason, ended: this.#now })
      })
      await context.apply()
    })
  }
}
