/** The jobs of the pool as `/v1/jobs` shows them: those of the definition, and provisioning with its results. */

import { ManagementError, type PoolJob } from '@ashlar/contract'
import { isMove, type Job } from '../../model/definition/job.ts'
import { moveOf } from '../../model/definition/move.ts'
import { hasCompleted } from '../events/completions.ts'
import type { Journal } from '../events/journal.ts'
import { brickId } from '../inventory/brick-id.ts'
import { PROVISIONED, type ProvisioningJob } from '../inventory/storage-records.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { startOfJob } from '../shared/job-id.ts'
import { collectProgress } from '../shared/jobs.ts'

/** The jobs of each volume, then the finished provisioning jobs, newest first. */
export async function allJobs(context: CommandContext): Promise<PoolJob[]> {
  const { definition } = context.pool.state
  const current = [...definition.jobs.values()]
    .sort((a, b) => (a.volume < b.volume ? -1 : 1))
    .map(job => stored(context, job))
  const records = PROVISIONED.read(definition).jobs.filter(job => !job.rebalances)
  return [...(await Promise.all(current)), ...records.map(finished).reverse()]
}

/** Rejects with JOB_NOT_FOUND. */
export async function jobWithId(context: CommandContext, id: string): Promise<PoolJob> {
  const { definition } = context.pool.state
  const job = definition.jobs.get(id)
  if (job !== undefined) return stored(context, job)
  const record = PROVISIONED.read(definition).jobs.find(each => each.id === id && !each.rebalances)
  if (record !== undefined) return finished(record)
  throw new ManagementError('JOB_NOT_FOUND', `Job ${id} does not exist`)
}

/**
 * An unreachable server counts as running, but must not revive a rebalance that has completed. A
 * drain does wait for that server, without which it cannot be committed.
 */
export function withKnownEnd(job: PoolJob, journal: Pick<Journal, 'includes'>): PoolJob {
  const { waiting, ...rest } = job
  const ended = waiting === true && job.kind !== 'remove-brick' && hasCompleted(journal, job.id)
  return ended ? { ...rest, state: 'completed' } : job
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
