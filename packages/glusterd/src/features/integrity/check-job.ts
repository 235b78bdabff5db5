/** CheckJobs: this server's share of each volume's latest check, and what it has found. */

import {
  type CheckFinding,
  checkFinding,
  type HealthProblem,
  type JobProgress,
  jobProgress,
  quoted,
} from '@ashlar/contract'
import { CHECK_PROCESS } from '@ashlar/host'
import type { CheckJob } from '@ashlar/services'
import * as z from 'zod'
import type { Job } from '../../model/definition/job.ts'
import { stripeWidth, type Volume } from '../../model/volume/volume.ts'
import type { CommandContext } from '../shared/command-context.ts'
import type { Figure } from '../shared/feature.ts'
import { JobService } from '../shared/job-service.ts'

const checkProgress = jobProgress.extend({ findings: z.array(checkFinding) })
type CheckProgress = z.infer<typeof checkProgress>

export interface StoredCheck
  extends Job<{
    readonly repair: boolean
    /** For each set, the UUID of the server that checks it. */
    readonly servers: readonly string[]
    /** The ids of the volume's bricks at the start. */
    readonly bricks: string
  }> {
  readonly kind: 'check'
}

export function isCheck(job: Job): job is StoredCheck {
  return job.kind === 'check'
}

export function brickIds(volume: Volume): string {
  return volume.bricks.map(({ id }) => id).join(' ')
}

export class CheckJobs {
  readonly service: JobService<StoredCheck, CheckProgress>
  readonly #context: CommandContext
  /** The final progress of ended jobs, so that health reads no file. */
  readonly #ended = new WeakMap<Job, CheckProgress>()

  constructor(context: CommandContext) {
    this.#context = context
    const { state } = context.pool
    this.service = new JobService(context, {
      process: CHECK_PROCESS,
      directory: 'jobs/check',
      progress: checkProgress,
      runs: (job): job is StoredCheck => isCheck(job) && this.#obstacle(job) === undefined,
      volfileId: volume => volume,
      share: ({ volume, parameters: { repair, servers } }): CheckJob => ({
        repair,
        sets: [...servers.keys()].filter(set => servers[set] === state.serverId),
        stripeWidth: stripeWidth(context.find(volume)),
      }),
    })
  }

  progress({ id, volume }: Pick<Job, 'id' | 'volume'>): CheckProgress {
    const job = this.#context.pool.state.definition.jobs.get(id)
    const known = job && this.#ended.get(job)
    if (known !== undefined) return known
    const saved: JobProgress & { findings?: CheckFinding[] } = this.service.progress({ id, volume })
    const progress = { findings: [], ...saved }
    if (job === undefined || !isCheck(job)) return progress
    if (saved.state === 'completed') this.#ended.set(job, progress)
    const reason = saved.state === 'running' ? this.#obstacle(job) : undefined
    return reason === undefined ? progress : { ...progress, state: 'failed', reason }
  }

  problems(): HealthProblem[] {
    return this.#own().flatMap(({ volume, progress: { failures, findings } }): HealthProblem[] => {
      if (failures === 0) return []
      const open = findings.filter(({ outcome }) => outcome !== 'repaired')
      const stuck = open.find(({ outcome }) => outcome === 'unrepaired')
      const example = stuck ?? open[0]
      const more = failures > 1 ? ` ${failures - 1} more findings are open.` : ''
      const found = example === undefined ? 'damage' : `${example.path}: ${example.cause}`
      return [
        {
          code: 'CHECK_FINDINGS',
          severity: stuck?.kind === 'data' ? 'critical' : 'warning',
          reason: `The last check of volume ${volume} has found ${found}.${more}`,
          remedy: `gluster volume check ${quoted(volume)} ${stuck === undefined ? 'repair' : 'status'}`,
          volume,
        },
      ]
    })
  }

  figures(): Figure[] {
    const { state } = this.#context.pool
    return this.#own().map(({ volume, progress }) => ({
      name: 'ashlar_volume_check_findings',
      help: "Findings of a server's share of the last check that are not repaired.",
      labels: { volume, peer_id: state.serverId },
      value: progress.failures,
    }))
  }

  #own(): { volume: string; progress: CheckProgress }[] {
    const { definition, serverId } = this.#context.pool.state
    return [...definition.jobs.values()]
      .filter(job => isCheck(job) && job.workers.includes(serverId))
      .map(job => ({ volume: job.volume, progress: this.progress(job) }))
  }

  /** A check that does not know a new brick would take the linkto files that lead there for stale. */
  #obstacle({ volume: name, parameters }: StoredCheck): string | undefined {
    const volume = this.#context.pool.state.volume(name)
    if (volume === undefined || brickIds(volume) !== parameters.bricks)
      return "the volume's bricks have changed"
    return volume.status === 'started' ? undefined : 'the volume is stopped'
  }
}
