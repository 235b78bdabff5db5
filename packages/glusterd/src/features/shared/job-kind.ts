/** JobKind: one row of the table of jobs. It says what a job excludes, and how far it has come. */

import {
  type JobKindName,
  type JobProgress,
  type JobView,
  ManagementError,
  type PoolJob,
} from '@ashlar/contract'
import { type Definition, jobsOf } from '../../model/definition/definition.ts'
import type { Job } from '../../model/definition/job.ts'
import type { Volume } from '../../model/volume/volume.ts'

/** What a job can exclude: the start of a job of some kind, or a command. */
export type Activity = JobKindName | 'new-bricks' | 'drop-bricks' | 'rename' | 'stop'

export interface JobKind {
  readonly name: JobKindName
  /**
   * Refused while a server is working on the job. Between two kinds it holds in both directions,
   * and a new job replaces the ended jobs that it conflicts with.
   */
  readonly excludes: readonly Activity[]
  /** For a job that ends with a commit: what is refused until then, and the verb that undoes it. */
  readonly untilCommitted?: { readonly excludes: readonly Activity[]; readonly undo: string }
  /** Of this server's share. The job may have left the definition. */
  progress(job: Pick<Job, 'id' | 'volume'>): JobProgress | Promise<JobProgress>
  /** The bricks that the job is about. */
  describe?(job: Job, volume: Volume): Pick<JobView, 'bricks' | 'replacement'>
}

/** Jobs whose records are in a feature's own section. */
export interface JobSource {
  /** The running jobs of the pool, and those that have ended lately. */
  list(): Promise<PoolJob[]>
  /** Throws JOB_CONFLICT if one of them excludes the activity. */
  requireNoRival(definition: Definition, volume: string, activity: Activity): void
}

export class JobTable {
  readonly sources: JobSource[] = []
  readonly #kinds = new Map<string, JobKind>()

  add(kind: JobKind): void {
    this.#kinds.set(kind.name, kind)
  }

  /** The format of the pool's state keeps the kinds of later releases out of the definition. */
  kind(name: string): JobKind {
    const kind = this.#kinds.get(name)
    if (kind !== undefined) return kind
    throw new ManagementError('JOB_NOT_FOUND', `This release has no jobs of the kind ${name}`)
  }

  /** The volume's jobs that exclude the activity while they run. */
  rivals(definition: Definition, volume: string, activity: Activity): Job[] {
    const excluded = this.#kinds.get(activity)?.excludes ?? []
    return jobsOf(definition, volume).filter(
      ({ kind }) => excluded.includes(kind) || this.kind(kind).excludes.includes(activity),
    )
  }

  /** Throws JOB_CONFLICT if a job that awaits its commit excludes the activity. */
  requireNonePending(definition: Definition, volume: string, activity: Activity): void {
    for (const source of this.sources) source.requireNoRival(definition, volume, activity)
    for (const { kind } of jobsOf(definition, volume)) {
      const { untilCommitted } = this.kind(kind)
      if (untilCommitted?.excludes.includes(activity) !== true) continue
      throw new ManagementError(
        'JOB_CONFLICT',
        `A ${kind} task on volume ${volume} is not yet committed. ` +
          `Either commit or ${untilCommitted.undo} the ${kind} task.`,
      )
    }
  }
}

export const NO_PROGRESS: JobProgress = {
  state: 'running',
  files: 0,
  bytes: 0,
  filesLeft: null,
  bytesLeft: null,
  scanned: 0,
  failures: 0,
  skipped: 0,
  seconds: 0,
  secondsLeft: null,
  problems: [],
}
