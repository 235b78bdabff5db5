/**
 * The job behind `pool restart`. The servers take turns in the order of `workers`: each records its
 * result in the job, which hands the turn to the next.
 */

import { type JobProblem, type JobView, ManagementError } from '@ashlar/contract'
import {
  type Definition,
  peerName,
  withJob,
  withoutJobs,
} from '../../model/definition/definition.ts'
import type { Job } from '../../model/definition/job.ts'
import { CommandContext } from '../shared/command-context.ts'
import { newJobId } from '../../system/job-id.ts'
import { collectProgress } from '../shared/jobs.ts'

export interface RestartResult {
  readonly restarted: number
  readonly leftOut: readonly JobProblem[]
  readonly seconds: number
  /** It also stops the job. */
  readonly failure?: string
}

export type RestartJob = Job<{
  readonly all: boolean
  /** By server. */
  readonly results: Readonly<Record<string, RestartResult>>
}>

export function restartJobOf(definition: Definition): RestartJob | undefined {
  return [...definition.jobs.values()].find(({ kind }) => kind === 'pool-restart') as
    | RestartJob
    | undefined
}

/** The server whose turn it is; undefined when the job has ended. A detached server loses its turn. */
export function currentServer({ peers }: Definition, job: RestartJob): string | undefined {
  if (job.stopped) return undefined
  const exists = (uuid: string): boolean =>
    peers.has(uuid) || (peers.size === 0 && job.workers.length === 1)
  return job.workers.find(uuid => job.parameters.results[uuid] === undefined && exists(uuid))
}

export function isRestarting(definition: Definition): boolean {
  const job = restartJobOf(definition)
  return job !== undefined && currentServer(definition, job) !== undefined
}

export function startPoolRestart(context: CommandContext, all: boolean): Promise<JobView> {
  const { pool } = context
  return context.change(async () => {
    await pool.links.check()
    const down = pool.links.members().find(link => !link.connected)
    if (down !== undefined) {
      throw new ManagementError(
        'PEER_UNREACHABLE',
        `${peerName(down.peer)} is down. All servers must be up for a restart.`,
      )
    }
    const job: RestartJob = {
      id: newJobId(pool.env),
      kind: 'pool-restart',
      volume: '',
      stopped: false,
      workers: context.servers(),
      parameters: { all, results: {} },
    }
    await pool.store.update(definition => {
      if (isRestarting(definition))
        throw new ManagementError('JOB_CONFLICT', 'The pool is restarting already')
      return withJob(withoutJobs(definition, context.jobs.rivals(definition, '', job.kind)), job)
    })
    await context.apply()
    return collectProgress(context, undefined, job)
  })
}

export function poolRestartStatus(context: CommandContext): Promise<JobView> {
  return collectProgress(context, undefined, existingJob(context.pool.state.definition))
}

export function stopPoolRestart(context: CommandContext): Promise<JobView> {
  return context.change(async () => {
    await context.pool.store.update(definition =>
      isRestarting(definition)
        ? withJob(definition, { ...existingJob(definition), stopped: true })
        : undefined,
    )
    await context.apply()
    return poolRestartStatus(context)
  })
}

function existingJob(definition: Definition): RestartJob {
  const job = restartJobOf(definition)
  if (job !== undefined) return job
  throw new ManagementError('JOB_NOT_FOUND', 'No restart of the pool was started')
}
