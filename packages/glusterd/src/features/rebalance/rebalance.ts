/** `volume rebalance`: start, status and stop. */

import { type JobView, ManagementError, type RebalanceRequest } from '@ashlar/contract'
import { movementOf } from '../../model/definition/definition.ts'
import { isMigration, isMove, type Job, type MigrationJob } from '../../model/definition/job.ts'
import { distributeCount, type Volume } from '../../model/volume/volume.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { collectProgress, commitJob, requireNoConflict } from '../shared/jobs.ts'
import { newJob } from './plan.ts'

export function startRebalance(
  context: CommandContext,
  name: string,
  { fixLayout = false, force = false }: RebalanceRequest,
): Promise<JobView> {
  return context.change(async () => {
    const volume = distributedVolume(context, name)
    const kind = fixLayout ? 'fix-layout' : 'rebalance'
    const busy = `Rebalance on ${name} is already started`
    const replaced = await requireNoConflict(context, volume, kind, busy)
    let job = newJob(context, volume, { kind, force, bricks: [] })
    // The servers' checkpoints hold only for the same layouts and the same division of the files.
    const previous = replaced.filter(isMigration).find(each => isSameWork(each, job))
    if (previous && (await collectProgress(context, volume, previous)).state !== 'completed') {
      const { commitHash } = previous.parameters
      job = { ...job, parameters: { ...job.parameters, commitHash } }
    }
    await commitJob(context, { volume, replaced, job })
    await context.apply({ volume: name })
    return collectProgress(context, volume, job)
  })
}

export function rebalanceStatus(context: CommandContext, name: string): Promise<JobView> {
  const { volume, job } = rebalanceOf(context, name)
  return collectProgress(context, volume, job)
}

/** Replies when the processes have exited. */
export function stopRebalance(context: CommandContext, name: string): Promise<JobView> {
  return context.change(async () => {
    const { volume, job } = rebalanceOf(context, name)
    const stopped = { ...job, stopped: true }
    await commitJob(context, { volume, replaced: [job], job: stopped })
    await context.apply({ volume: name })
    return collectProgress(context, volume, stopped)
  })
}

function isSameWork(one: MigrationJob, other: MigrationJob): boolean {
  const work = ({ kind, parameters: { force, shares, planned } }: MigrationJob): string =>
    JSON.stringify([kind, force, shares, planned])
  return work(one) === work(other)
}

/** A brick move counts, because `rebalance-brick` starts one and has no status or stop of its own. */
function rebalanceOf(context: CommandContext, name: string): { volume: Volume; job: Job } {
  const job = movementOf(context.pool.state.definition, name)
  if (job !== undefined && isMove(job)) return { volume: context.find(name), job }
  const volume = distributedVolume(context, name)
  if (job?.kind === 'rebalance' || job?.kind === 'fix-layout') return { volume, job }
  throw new ManagementError('JOB_NOT_FOUND', `Rebalance not started for volume ${name}.`)
}

function distributedVolume(context: CommandContext, name: string): Volume {
  const volume = context.find(name)
  if (distributeCount(volume) < 2) {
    throw new ManagementError(
      'VOLUME_SHAPE_INVALID',
      `Volume ${name} is not a distribute volume or contains only 1 brick.\nNot performing rebalance`,
    )
  }
  if (volume.status === 'started') return volume
  throw new ManagementError(
    'VOLUME_NOT_STARTED',
    `Volume ${name} needs to be started to perform rebalance`,
  )
}
