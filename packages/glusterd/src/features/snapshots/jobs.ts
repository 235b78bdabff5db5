/** SnapshotJobs: creations, restores, clones and heals as jobs. Each server keeps the progress of its shares in memory. */

import { ManagementError, type PoolJob, type SnapshotJobKind } from '@ashlar/contract'
import type { Definition } from '../../model/definition/definition.ts'
import { MOVEMENTS } from '../../model/definition/job.ts'
import { pendingBricks, restoreOf } from '../../model/definition/restore.ts'
import { serversOf } from '../../model/volume/volume.ts'
import { PROMPT_MS_MAX } from '../../pool/peer-link.ts'
import type { ReplyOf } from '../../pool/transport/procedure.ts'
import { isoTime } from '../access/iso-time.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { startOfJob } from '../../system/job-id.ts'
import type { Activity, JobSource } from '../shared/job-kind.ts'
import { sumProgress } from '../shared/jobs.ts'
import { JobShare } from './job-share.ts'
import { type Found, foundById, omissionsText } from './lookup.ts'
import { SNAPSHOT_JOBS } from './procedures.ts'

const ENDED_SHARES_MAX = 100
/** They would take the half-restored bricks for the volume's. */
const RIVALS_OF_RESTORE: readonly Activity[] = [...MOVEMENTS, 'check']

type Reported = ReplyOf<typeof SNAPSHOT_JOBS>['shares'][number]

export interface JobStep extends Found {
  readonly id: string
  readonly kind: SnapshotJobKind
  /** `command`: the part of the server that has received the request. A repeated step replaces its share. */
  readonly step: 'command' | 'check' | 'copy'
  readonly deadlineSeconds?: number | undefined
}

export class SnapshotJobs implements JobSource {
  readonly #context: CommandContext
  readonly #shares = new Map<string, { job: Reported['job']; share: JobShare }>()

  constructor(context: CommandContext) {
    this.#context = context
  }

  /** At the deadline, `abort` gets the error that the job fails with. */
  async run<T>(
    step: JobStep,
    work: (share: JobShare, signal: AbortSignal) => Promise<T>,
    abort = new AbortController(),
  ): Promise<T> {
    const { deadlineSeconds: seconds } = step
    const share = this.begin(step)
    const expire = (): void =>
      abort.abort(new ManagementError('SNAPSHOT_FAILED', `The deadline of ${seconds} s has passed`))
    const timer =
      seconds === undefined ? undefined : this.#context.pool.env.clock.after(seconds * 1000, expire)
    try {
      return await work(share, abort.signal)
    } catch (error) {
      share.end((error as Error).message)
      throw error
    } finally {
      timer?.cancel()
      share.end()
    }
  }

  /** The caller must end the share. */
  begin({ id, kind, step, origin, snapshot }: JobStep): JobShare {
    const { clock } = this.#context.pool.env
    const ended = [...this.#shares].filter(([, { share }]) => share.hasEnded)
    for (const [key] of ended.slice(0, -ENDED_SHARES_MAX)) this.#shares.delete(key)
    const job = {
      id,
      kind,
      volumeId: origin.id,
      snapshot: snapshot.name,
      started: startOfJob(id) ?? isoTime(clock),
    }
    const share = new JobShare(clock, step === 'check')
    this.#shares.set(`${id} ${step}`, { job, share })
    return share
  }

  own(): Reported[] {
    return [...this.#shares.values()].map(({ job, share }) => ({ job, progress: share.progress() }))
  }

  async list(): Promise<PoolJob[]> {
    const context = this.#context
    const { pool } = context
    const outcomes = await context.callAll(
      context.servers(),
      SNAPSHOT_JOBS,
      () => ({}),
      PROMPT_MS_MAX,
    )
    const reported = outcomes.flatMap(({ reply }) => reply?.shares.map(({ job }) => job) ?? [])
    const jobs = new Map([...this.#recordedRestores(), ...reported].map(job => [job.id, job]))
    return [...jobs.values()].flatMap((job): PoolJob[] => {
      const volume = pool.state.volumes().find(({ id }) => id === job.volumeId)
      if (volume === undefined) return []
      const steps = outcomes.map(({ server: uuid, reply }) =>
        (reply?.shares ?? [])
          .filter(share => share.job.id === job.id)
          .map(({ progress }) => ({ ...progress, uuid, host: pool.nameOf(uuid) })),
      )
      const servers = steps.flatMap(own =>
        own[0]
          ? [{ ...own[0], ...sumProgress(own), reason: own.find(({ reason }) => reason)?.reason }]
          : [],
      )
      const view = {
        ...job,
        ...sumProgress(servers),
        volume: volume.name,
        bricks: [],
        servers,
        created: { brickIds: [] },
      }
      const restore = restoreOf(pool.state.definition, volume)
      if (restore?.id !== job.id) return [view]
      // A restore that has begun to discard data does not fail: its servers try again.
      const down = serversOf(pendingBricks(volume, restore)).find(
        uuid => !pool.links.isConnected(uuid),
      )
      const reason = down === undefined ? view.reason : `${pool.nameOf(down)} is down`
      return [{ ...view, state: 'running', ...(reason !== undefined && { waiting: true, reason }) }]
    })
  }

  /** The warnings about the files that a job has left out. */
  async omissionsOf(id: string): Promise<string[]> {
    const { problems = [], skipped = 0 } = (await this.list()).find(job => job.id === id) ?? {}
    return skipped === 0
      ? []
      : [`The copy is incomplete: ${omissionsText({ count: skipped, files: problems })}`]
  }

  requireNoRival(definition: Definition, name: string, activity: Activity): void {
    const volume = definition.volumes.get(name)
    if (volume && restoreOf(definition, volume) && RIVALS_OF_RESTORE.includes(activity))
      throw new ManagementError('JOB_CONFLICT', `Volume ${name} is being restored`)
  }

  #recordedRestores(): Reported['job'][] {
    const { state } = this.#context.pool
    return state.volumes().flatMap(volume => {
      const restore = restoreOf(state.definition, volume)
      const found = restore && foundById(state.definition, restore.snapshot)
      if (restore === undefined || found === undefined) return []
      const { id } = restore
      return {
        id,
        kind: 'restore',
        volumeId: volume.id,
        snapshot: found.snapshot.name,
        started: startOfJob(id) ?? found.snapshot.created,
      }
    })
  }
}
