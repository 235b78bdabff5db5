/** `volume rebalance`: start, status and stop. */

import { type JobView, ManagementError, type RebalanceRequest } from '@ashlar/contract'
import type { CommandContext } from '../shared/command-context.ts'
import { withJob } from '../../model/definition/definition.ts'
import type { Job } from '../../model/definition/job.ts'
import { distributeCount, type Volume } from '../../model/volume/volume.ts'
import { newJob } from './plan.ts'
import { isActive, jobView, volumeJob } from '../shared/job-view.ts'

export function startRebalance(
  context: CommandContext,
  name: string,
  { fixLayout = false, force = false }: RebalanceRequest,
): Promise<JobView> {
  return context.change(async () => {
    const volume = distributedVolume(context, name)
    const previous = context.pool.state.definition.jobs.get(name)
    requireNoPendingJob(name, previous)
    const latest = await volumeJob(context, volume)
    if (isActive(latest)) {
      throw new ManagementError('JOB_CONFLICT', `Rebalance on ${name} is already started`)
    }
    const kind = fixLayout ? 'fix-layout' : 'rebalance'
    let job = newJob(context, volume, { kind, force, bricks: [] })
    // The servers' checkpoints hold only for the same layouts and the same division of the files.
    if (previous !== undefined && latest?.state !== 'completed' && isSameWork(previous, job)) {
      job = { ...job, commitHash: previous.commitHash }
    }
    await replaceJob(context, volume, previous, job)
    await context.apply({ volume: name })
    return jobView(context, volume, job)
  })
}

export function rebalanceStatus(context: CommandContext, name: string): Promise<JobView> {
  const volume = distributedVolume(context, name)
  return jobView(context, volume, rebalanceOf(context, name))
}

/** Replies when the processes have exited. */
export function stopRebalance(context: CommandContext, name: string): Promise<JobView> {
  return context.change(async () => {
    const volume = distributedVolume(context, name)
    const job = rebalanceOf(context, name)
    const stopped = { ...job, stopped: true }
    await replaceJob(context, volume, job, stopped)
    await context.apply({ volume: name })
    return jobView(context, volume, stopped)
  })
}

/** Commits `job`, and `next` as its volume, unless another command has changed either meanwhile. */
export async function replaceJob(
  context: CommandContext,
  volume: Volume,
  previous: Job | undefined,
  job: Job | undefined,
  next: Volume = volume,
): Promise<void> {
  const { name } = volume
  await context.pool.store.update(definition => {
    context.requireIdle(definition, name)
    const unchanged =
      definition.volumes.get(name)?.version === volume.version &&
      definition.jobs.get(name)?.id === previous?.id
    if (unchanged) return withJob(definition, next, job)
    throw new ManagementError('BUSY', `Volume ${name} has just changed. Please try again.`)
  })
}

/** Throws JOB_CONFLICT while a remove-brick or replace-brick awaits its commit. */
export function requireNoPendingJob(name: string, job: Job | undefined): void {
  if (job?.kind !== 'remove-brick' && job?.kind !== 'replace-brick') return
  const undo = job.kind === 'remove-brick' ? 'stop' : 'abort'
  throw new ManagementError(
    'JOB_CONFLICT',
    `A ${job.kind} task on volume ${name} is not yet committed. ` +
      `Either commit or ${undo} the ${job.kind} task.`,
  )
}

function isSameWork(one: Job, other: Job): boolean {
  const work = ({ kind, force, workers }: Job): string => JSON.stringify([kind, force, workers])
  return work(one) === work(other)
}

function rebalanceOf(context: CommandContext, name: string): Job {
  const job = context.pool.state.definition.jobs.get(name)
  if (job?.kind === 'rebalance' || job?.kind === 'fix-layout') return job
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
