/** The jobs of the pool as `/v1/jobs` shows them: data movements, and provisioning with its results. */

import { ManagementError, type PoolJob } from '@ashlar/contract'
import type { CommandContext } from '../shared/command-context.ts'
import { brickId } from '../inventory/brick-id.ts'
import { jobView } from '../shared/job-view.ts'
import { moveOf } from '../../model/definition/move.ts'
import { updateSection } from '../../pool/sections.ts'
import type { Job } from '../../model/definition/job.ts'
import { PROVISIONED, type ProvisioningJob } from '../inventory/storage-records.ts'

/** Older provisioning jobs are dropped. */
const JOBS_MAX = 100

/** Stores the job together with the volume's new size. */
export async function recordJob(
  { pool }: CommandContext,
  job: ProvisioningJob,
  sizeBytes: number,
): Promise<void> {
  await updateSection(pool, PROVISIONED, ({ sizes, jobs }, { volumes }) => {
    const ids = new Set([...volumes.values()].map(({ id }) => id))
    const ofExisting = Object.entries(sizes).filter(([id]) => ids.has(id))
    return {
      sizes: { ...Object.fromEntries(ofExisting), [job.volumeId]: sizeBytes },
      jobs: [...jobs, job].slice(-JOBS_MAX),
    }
  })
}

/** The latest data movement of each volume, then the finished provisioning jobs, newest first. */
export async function allJobs(context: CommandContext): Promise<PoolJob[]> {
  const { definition } = context.pool.state
  const movements = [...definition.jobs]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, job]) => movement(context, name, job))
  const records = PROVISIONED.read(definition).jobs.filter(job => !job.rebalances)
  return [...(await Promise.all(movements)), ...records.map(finished).reverse()]
}

/** Rejects with JOB_NOT_FOUND. */
export async function jobWithId(context: CommandContext, id: string): Promise<PoolJob> {
  const { definition } = context.pool.state
  for (const [name, job] of definition.jobs) if (job.id === id) return movement(context, name, job)
  const record = PROVISIONED.read(definition).jobs.find(job => job.id === id && !job.rebalances)
  if (record !== undefined) return finished(record)
  throw new ManagementError('JOB_NOT_FOUND', `Job ${id} does not exist`)
}

async function movement(context: CommandContext, name: string, job: Job): Promise<PoolJob> {
  const { definition } = context.pool.state
  const volume = context.find(name)
  const growth = PROVISIONED.read(definition).jobs.find(({ id }) => id === job.id)
  const destination = moveOf(definition, name)?.destination
  const moved = destination === undefined ? [] : [brickId(volume, destination)]
  return {
    ...(await jobView(context, volume, job)),
    kind: growth?.kind ?? job.kind,
    volumeId: volume.id,
    created: { brickIds: growth?.brickIds ?? moved },
  }
}

function finished(job: ProvisioningJob): PoolJob {
  const { id, kind, volume, volumeId, brickIds, seconds, failure } = job
  return {
    id,
    kind,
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
