/** Collects the progress of a job from its servers. No server coordinates a job. */

import {
  type JobProgress,
  type JobState,
  type JobView,
  ManagementError,
  type ServerJobProgress,
} from '@ashlar/contract'
import type { CommandContext } from './command-context.ts'
import { PROMPT_MS_MAX } from '../../pool/peer-link.ts'
import { type Job, workersOf } from '../../model/definition/job.ts'
import { brickName, type Volume } from '../../model/volume/volume.ts'

export async function jobView(context: CommandContext, volume: Volume, job: Job): Promise<JobView> {
  const { pool } = context
  const { serverId, definition } = pool.state
  // A detached server has no share any more. GlusterFS lists the local server last.
  const workers = workersOf(job)
    .filter(uuid => uuid === serverId || definition.peers.has(uuid))
    .sort((a, b) => Number(a === serverId) - Number(b === serverId))
  const request = { volume: volume.name, id: job.id }
  await pool.links.settled()
  const outcomes = await context.callAll(workers, 'jobProgress', () => request, PROMPT_MS_MAX)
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
  const total = sum(servers)
  return {
    id: job.id,
    kind: job.kind,
    volume: volume.name,
    bricks: volume.bricks.filter(({ id }) => job.bricks.includes(id)).map(brickName),
    ...(job.destination === undefined ? {} : { replacement: brickName(job.destination) }),
    ...total,
    servers,
    ...(warnings.length === 0 ? {} : { state: effective('running'), secondsLeft: null, warnings }),
  }
}

/** The latest job of a volume, if it has one. */
export async function volumeJob(
  context: CommandContext,
  volume: Volume,
): Promise<JobView | undefined> {
  const job = context.pool.state.definition.jobs.get(volume.name)
  return job === undefined ? undefined : jobView(context, volume, job)
}

/** Throws JOB_CONFLICT with `message` while a job moves the volume's data. */
export async function requireNoRunningJob(
  context: CommandContext,
  volume: Volume,
  message: string,
): Promise<void> {
  if (isActive(await volumeJob(context, volume))) throw new ManagementError('JOB_CONFLICT', message)
}

/** A server that is down may have finished long ago, and must not block the commands that replace it. */
export function isActive(job: JobView | undefined): boolean {
  return job?.servers.some(({ state }) => state === 'running') === true
}

function sum(servers: readonly ServerJobProgress[]): JobProgress {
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
  return {
    state: states.find(state => servers.some(server => server.state === state)) ?? 'completed',
    files: add(servers.map(({ files }) => files)),
    bytes: add(servers.map(({ bytes }) => bytes)),
    filesLeft: ifKnown('filesLeft', add),
    bytesLeft: ifKnown('bytesLeft', add),
    scanned: add(servers.map(({ scanned }) => scanned)),
    failures: add(servers.map(({ failures }) => failures)),
    skipped: add(servers.map(({ skipped }) => skipped)),
    seconds: max(servers.map(({ seconds }) => seconds)),
    secondsLeft: ifKnown('secondsLeft', max),
    ...(explained === undefined ? {} : { reason: `${explained.host}: ${explained.reason}` }),
    problems: servers.flatMap(({ problems }) => problems),
  }
}
