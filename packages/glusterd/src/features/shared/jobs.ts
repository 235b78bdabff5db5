/** What the commands of all job kinds share: progress, conflicts and commits. No server coordinates a job. */

import {
  type JobProgress,
  type JobState,
  type JobView,
  ManagementError,
  type ServerJobProgress,
} from '@ashlar/contract'
import {
  type Definition,
  movementOf,
  withJob,
  withoutJobs,
  withVolume,
} from '../../model/definition/definition.ts'
import type { Job } from '../../model/definition/job.ts'
import type { Volume } from '../../model/volume/volume.ts'
import { PROMPT_MS_MAX } from '../../pool/peer-link.ts'
import type { CommandContext } from './command-context.ts'
import { startOfJob } from '../../system/job-id.ts'
import type { Activity } from './job-kind.ts'
import { JOB_PROGRESS } from './procedures.ts'

/**
 * A job has no estimate until this share of the estimated time, or this much time, has passed. The rate
 * of the first small files says little about the large ones.
 */
const ESTIMATE_SHARE_MIN = 0.05
const ESTIMATE_WAIT_SECONDS_MAX = 600

/** Collects the progress of a job from its servers. */
export async function collectProgress(
  context: CommandContext,
  volume: Volume | undefined,
  job: Job,
): Promise<JobView> {
  const { pool } = context
  const { serverId, definition } = pool.state
  // A detached server has no share any more. GlusterFS lists the local server last.
  const workers = job.workers
    .filter(uuid => uuid === serverId || definition.peers.has(uuid))
    .sort((a, b) => Number(a === serverId) - Number(b === serverId))
  const request = { volume: job.volume, id: job.id, kind: job.kind }
  await pool.links.settled()
  const outcomes = await context.callAll(workers, JOB_PROGRESS, () => request, PROMPT_MS_MAX)
  const effective = (state: JobState): JobState =>
    job.stopped && state === 'running' ? 'stopped' : state
  const servers = outcomes.flatMap(({ server, reply }): ServerJobProgress[] =>
    reply === undefined
      ? []
      : [{ ...reply, state: effective(reply.state), uuid: server, host: pool.nameOf(server) }],
  )
  const warnings = outcomes
    .filter(({ reply }) => reply === undefined)
    .map(({ server }) => `${pool.nameOf(server)} is unreachable. Its progress is not included.`)
  const total = sumProgress(servers)
  const heldUp = servers.some(({ state, reason }) => state === 'running' && reason !== undefined)
  const waiting = heldUp || (warnings.length > 0 && !job.stopped)
  return {
    id: job.id,
    kind: job.kind,
    started: startOfJob(job.id),
    volume: job.volume,
    bricks: [],
    ...(volume && context.jobs.kind(job.kind).describe?.(job, volume)),
    ...total,
    servers,
    ...(warnings.length === 0 ? {} : { state: effective('running'), secondsLeft: null, warnings }),
    ...(waiting && { waiting, secondsLeft: null }),
  }
}

/** The latest job that moves the volume's data, if it has one. */
export async function volumeJob(
  context: CommandContext,
  volume: Volume,
): Promise<JobView | undefined> {
  const job = movementOf(context.pool.state.definition, volume.name)
  return job === undefined ? undefined : collectProgress(context, volume, job)
}

/**
 * Throws JOB_CONFLICT if a job excludes the activity; with `busy` as the message if that job is
 * running. Returns the jobs that would exclude it but have ended.
 */
export async function requireNoConflict(
  context: CommandContext,
  volume: Volume,
  activity: Activity,
  busy: string,
): Promise<Job[]> {
  const { definition } = context.pool.state
  context.jobs.requireNonePending(definition, volume.name, activity)
  const rivals = context.jobs.rivals(definition, volume.name, activity)
  const views = await Promise.all(rivals.map(job => collectProgress(context, volume, job)))
  if (views.some(isActive)) throw new ManagementError('JOB_CONFLICT', busy)
  return rivals
}

export interface JobChange {
  /** The version of the volume that the command has checked. */
  readonly volume: Volume
  /** Its next version. Default: unchanged. */
  readonly next?: Volume
  /** The jobs that leave the definition, or that `job` replaces. */
  readonly replaced: readonly Job[]
  readonly job?: Job
  /** No job that stays may exclude it. Default: the kind of `job`. */
  readonly activity?: Activity
}

/** Commits the change, unless another command has changed the volume or its jobs meanwhile. */
export async function commitJob(context: CommandContext, change: JobChange): Promise<void> {
  await context.pool.store.update(definition => {
    context.requireIdle(definition, change.volume.name)
    return withJobChange(context, definition, change)
  })
}

/** The plan of `commitJob`, for a command that holds the volume's operation. */
export function withJobChange(
  { jobs }: CommandContext,
  definition: Definition,
  { volume, next = volume, replaced, job, activity = job?.kind }: JobChange,
): Definition {
  const { name } = volume
  const rest = withoutJobs(withVolume(definition, next), replaced)
  const unchanged =
    definition.volumes.get(name)?.version === volume.version &&
    replaced.every(({ id }) => definition.jobs.has(id)) &&
    (activity === undefined || jobs.rivals(rest, name, activity).length === 0)
  if (unchanged) return job === undefined ? rest : withJob(rest, job)
  throw new ManagementError('BUSY', `Volume ${name} has just changed. Please try again.`)
}

/** A server that is down may have finished long ago, and must not block the commands that replace it. */
export function isActive(job: JobView | undefined): boolean {
  return job?.servers.some(({ state }) => state === 'running') === true
}

export function sumProgress(servers: readonly ServerJobProgress[]): JobProgress {
  const add = (values: readonly number[]): number => values.reduce((a, b) => a + b, 0)
  const max = (values: readonly number[]): number => Math.max(0, ...values)
  const ifKnown = (
    key: 'filesLeft' | 'bytesLeft' | 'secondsLeft',
    combine: (values: readonly number[]) => number,
  ): number | null => {
    const values = servers.map(server => server[key]).filter(value => value !== null)
    return values.length === servers.length ? combine(values) : null
  }
  const states = ['running', 'failed', 'stopped'] as const
  const explained = servers.find(({ reason }) => reason !== undefined)
  const seconds = max(servers.map(each => each.seconds))
  const secondsLeft = ifKnown('secondsLeft', max)
  const isEarly =
    seconds <
    Math.min(ESTIMATE_WAIT_SECONDS_MAX, ESTIMATE_SHARE_MIN * (seconds + (secondsLeft ?? 0)))
  return {
    state: states.find(state => servers.some(server => server.state === state)) ?? 'completed',
    files: add(servers.map(({ files }) => files)),
    bytes: add(servers.map(({ bytes }) => bytes)),
    filesLeft: ifKnown('filesLeft', add),
    bytesLeft: ifKnown('bytesLeft', add),
    scanned: add(servers.map(({ scanned }) => scanned)),
    failures: add(servers.map(({ failures }) => failures)),
    skipped: add(servers.map(({ skipped }) => skipped)),
    seconds,
    secondsLeft: isEarly ? null : secondsLeft,
    ...(explained === undefined ? {} : { reason: `${explained.host}: ${explained.reason}` }),
    problems: servers.flatMap(({ problems }) => problems),
  }
}
