/** The jobs of the pool as `/v1/jobs` shows them: those of the definition, and provisioning with its results. */

import { type JobState, ManagementError, type PoolJob } from '@ashlar/contract'
import { isMove, type Job } from '../../model/definition/job.ts'
import { moveOf } from '../../model/definition/move.ts'
import { JOB_EVENTS } from '../events/catalog.ts'
import { hasCompleted } from '../events/completions.ts'
import type { Journal } from '../events/journal.ts'
import { brickId } from '../inventory/brick-id.ts'
import { PROVISIONED, type ProvisioningJob } from '../inventory/storage-records.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { startOfJob } from '../../system/job-id.ts'
import { collectProgress } from '../shared/jobs.ts'

/** The jobs of each volume, then the finished provisioning jobs, newest first. */
export async function allJobs(context: CommandContext): Promise<PoolJob[]> {
  const { definition } = context.pool.state
  const current = [...definition.jobs.values()]
    .sort((a, b) => (a.volume < b.volume ? -1 : 1))
    .map(job => stored(context, job))
  const records = PROVISIONED.read(definition).jobs.filter(job => !job.rebalances)
  const [ofDefinition, sourced] = await Promise.all([Promise.all(current), sourcedJobs(context)])
  const latest = sourced.filter(
    job =>
      job.state === 'running' ||
      job ===
        sourced.findLast(({ kind, volumeId }) => kind === job.kind && volumeId === job.volumeId),
  )
  return [...ofDefinition, ...latest, ...records.map(finished).reverse()]
}

/** Rejects with JOB_NOT_FOUND. */
export async function jobWithId(context: CommandContext, id: string): Promise<PoolJob> {
  const { definition } = context.pool.state
  const job = definition.jobs.get(id)
  if (job !== undefined) return stored(context, job)
  const record = PROVISIONED.read(definition).jobs.find(each => each.id === id && !each.rebalances)
  if (record !== undefined) return finished(record)
  const sourced = (await sourcedJobs(context)).find(each => each.id === id)
  if (sourced !== undefined) return sourced
  throw new ManagementError('JOB_NOT_FOUND', `Job ${id} does not exist`)
}

/** Oldest first. */
async function sourcedJobs({ jobs }: CommandContext): Promise<PoolJob[]> {
  const lists = await Promise.all(jobs.sources.map(source => source.list()))
  return lists.flat().sort((a, b) => (a.started ?? '').localeCompare(b.started ?? ''))
}

/**
 * An unreachable server counts as running, but must not revive a job that has ended. A drain does
 * wait for that server, without which it cannot be committed. `workers`: the job's servers.
 */
export function withKnownEnd(
  job: PoolJob,
  workers: readonly string[],
  journal: Pick<Journal, 'includes'>,
): PoolJob {
  const { waiting, ...rest } = job
  const { id, kind, servers } = job
  if (waiting !== true || kind === 'remove-brick') return job
  if (kind !== 'check' && kind !== 'pool-restart')
    return hasCompleted(journal, id) ? { ...rest, state: 'completed' } : job
  const states = workers.map(
    server =>
      servers.find(({ uuid }) => uuid === server)?.state ??
      recordedState({ id, kind }, server, journal),
  )
  if (states.length === 0 || states.includes('running')) return job
  return { ...rest, state: states.find(state => state !== 'completed') ?? 'completed' }
}

/** The state of a server's share, according to the events of that server. */
function recordedState(
  { id, kind }: Pick<Job, 'id' | 'kind'>,
  server: string,
  journal: Pick<Journal, 'includes'>,
): JobState {
  const { completed, found, failed } = JOB_EVENTS[kind] ?? {}
  const recorded = (name: string | undefined): boolean =>
    journal.includes(
      ({ event, nodeid, message }) => event === name && nodeid === server && message['job'] === id,
    )
  if (recorded(completed) || recorded(found)) return 'completed'
  return recorded(failed) ? 'failed' : 'running'
}

async function stored(context: CommandContext, job: Job): Promise<PoolJob> {
  const { definition } = context.pool.state
  const volume = definition.volumes.get(job.volume)
  const growth = PROVISIONED.read(definition).jobs.find(({ id }) => id === job.id)
  const move = isMove(job) ? moveOf(definition, job.volume) : undefined
  const moved = move === undefined ? [] : [brickId(move.volume, move.destination)]
  return {
    ...(await collectProgress(context, volume, job)),
    kind: growth?.kind ?? job.kind,
    volumeId: volume?.id ?? '',
    created: { brickIds: growth?.brickIds ?? moved },
  }
}

function finished(job: ProvisioningJob): PoolJob {
  const { id, kind, volume, volumeId, brickIds, seconds, failure } = job
  return {
    id,
    kind,
    started: startOfJob(id),
    volume,
    volumeId,
    created: kind === 'provision' ? { volumeId, brickIds } : { brickIds },
    ...(failure === undefined ? { state: 'completed' } : { state: 'failed', reason: failure }),
    ...{ files: 0, bytes: 0, filesLeft: 0, bytesLeft: 0, scanned: 0, failures: 0, skipped: 0 },
    seconds,
    secondsLeft: 0,
    problems: [],
    bricks: [],
    servers: [],
  }
}
