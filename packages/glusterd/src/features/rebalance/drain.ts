/** `volume remove-brick` with migration: `start`, `status`, `stop`, and the checks of `commit`. */

import { type JobView, ManagementError } from '@ashlar/contract'
import { movementOf } from '../../model/definition/definition.ts'
import type { Job, MigrationJob } from '../../model/definition/job.ts'
import {
  type Brick,
  brickName,
  changed,
  leafCount,
  serversOf,
  setWidth,
  type Volume,
} from '../../model/volume/volume.ts'
import { type CommandContext, notConnected } from '../shared/command-context.ts'
import {
  collectProgress,
  commitJob,
  isActive,
  requireNoConflict,
  volumeJob,
} from '../shared/jobs.ts'
import { volumeProcesses } from '../shared/status.ts'
import { newJob } from './plan.ts'
import { LEFTOVERS } from './procedures.ts'
import { requireRoom } from './room.ts'

/** A server walks all directories of its drained bricks. */
const SCAN_MS_MAX = 30 * 60_000
const LISTED_PROBLEMS_MAX = 20
const RETRY_HINT =
  "'remove-brick ... status' gives the reasons, and 'start' retries. 'force' removes the bricks " +
  'together with their contents.'

/** A drain that has ended can be started again for the same bricks, to retry the files it left. */
export async function startDrain(
  context: CommandContext,
  volume: Volume,
  bricks: readonly Brick[],
): Promise<JobView> {
  const { name } = volume
  if (volume.status !== 'started') {
    throw new ManagementError(
      'VOLUME_NOT_STARTED',
      `Volume ${name} needs to be started before remove-brick (you can use 'force' or 'commit' ` +
        'to override this behavior)',
    )
  }
  const previous = movementOf(context.pool.state.definition, name)
  let replaced: readonly Job[]
  if (previous?.kind === 'remove-brick') {
    if (!drains(previous, bricks) || isActive(await volumeJob(context, volume))) {
      throw new ManagementError(
        'JOB_CONFLICT',
        `An earlier remove-brick task exists for volume ${name}. Either commit it or stop it ` +
          'before starting a new task.',
      )
    }
    replaced = [previous]
  } else replaced = await requireNoConflict(context, volume, 'remove-brick', REBALANCE_IN_PROGRESS)
  await requireOnline(context, volume, bricks)
  await requireRoom(context, volume, bricks)
  const job = newJob(context, volume, { kind: 'remove-brick', force: true, bricks })
  const next = withDecommissioned(volume, job.parameters.bricks)
  await commitJob(context, { volume, next, replaced, job })
  await context.apply({ volume: name })
  return collectProgress(context, next, job)
}

export const REBALANCE_IN_PROGRESS = 'Rebalance is in progress. Please retry after completion'

/** Accepts any subset of the drained bricks: Ansible names only the last one. */
export function drainStatus(
  context: CommandContext,
  volume: Volume,
  bricks: readonly Brick[],
): Promise<JobView> {
  const job = movementOf(context.pool.state.definition, volume.name)
  if (job?.kind === 'remove-brick' && bricks.every(({ id }) => job.parameters.bricks.includes(id)))
    return collectProgress(context, volume, job)
  return collectProgress(context, volume, drainOf(context, volume, bricks))
}

/** The bricks stay in the volume. Files that have moved stay where they are. */
export async function stopDrain(
  context: CommandContext,
  volume: Volume,
  bricks: readonly Brick[],
): Promise<JobView> {
  const job = drainOf(context, volume, bricks)
  await commitJob(context, { volume, next: withDecommissioned(volume, []), replaced: [job] })
  await context.apply({ volume: volume.name })
  return collectProgress(context, volume, { ...job, stopped: true })
}

/** Throws unless the drain of exactly these bricks has ended and no file is left on them. */
export async function requireDrained(
  context: CommandContext,
  volume: Volume,
  bricks: readonly Brick[],
): Promise<void> {
  const active = bricks.find(brick => !brick.decommissioned)
  if (active !== undefined) {
    throw new ManagementError(
      'OPTION_REFUSED',
      `Brick ${brickName(active)} is not decommissioned. Use start or force option`,
    )
  }
  const job = movementOf(context.pool.state.definition, volume.name)
  // A drain that GlusterFS began has no job; the bricks' contents decide.
  const view = job && (await collectProgress(context, volume, drainOf(context, volume, bricks)))
  if (view !== undefined) {
    const { state } = view
    const down = bricks.find(({ peer }) => !context.pool.links.isConnected(peer))
    if (down !== undefined) throw hostDown(down)
    if (state === 'running') throw incomplete("use 'force' option as migration is in progress")
    if (state === 'failed') throw incomplete("use 'force' option as migration has failed")
  }
  // A drain moves the deleted open files at its end. A file that it has left can have been deleted since.
  const hasLeftFiles = view?.state !== 'completed' || view.skipped > 0
  await requireEmpty(context, volume, bricks, hasLeftFiles)
  // A directory that could not be created on the remaining bricks would disappear.
  if (view === undefined || view.failures === 0) return
  const listed = view.problems
    .slice(0, LISTED_PROBLEMS_MAX)
    .map(({ path, reason }) => `  ${JSON.stringify(path)}: ${reason}`)
  throw incomplete(['These entries have failed to move:', ...listed, RETRY_HINT].join('\n'))
}

async function requireEmpty(
  context: CommandContext,
  volume: Volume,
  bricks: readonly Brick[],
  withDeleted: boolean,
): Promise<void> {
  // The first member of a stripe is authoritative for its entries.
  const authoritative = bricks.filter(
    brick => volume.bricks.indexOf(brick) % leafCount(volume) < setWidth(volume),
  )
  const on = (server: string): Brick[] => authoritative.filter(({ peer }) => peer === server)
  const outcomes = await context.callAll(
    serversOf(authoritative),
    LEFTOVERS,
    server => ({ paths: on(server).map(({ path }) => path), withDeleted }),
    SCAN_MS_MAX,
  )
  const replies = outcomes.map(({ server, reply, error }) => {
    if (reply !== undefined) return reply
    throw error instanceof ManagementError ? error : notConnected(on(server)[0] as Brick)
  })
  const files = [...new Set(replies.flatMap(reply => reply.files))].sort()
  if (files.length === 0) return
  const listed = files.map(file => `  ${JSON.stringify(file)}`)
  if (replies.some(({ more }) => more)) listed.push('  and more')
  throw incomplete(['These files are still on the bricks:', ...listed, RETRY_HINT].join('\n'))
}

async function requireOnline(
  context: CommandContext,
  volume: Volume,
  bricks: readonly Brick[],
): Promise<void> {
  const processes = await volumeProcesses(context, volume, {})
  for (const brick of bricks) {
    if (!context.pool.links.isConnected(brick.peer)) throw hostDown(brick)
    if (processes.bricks[volume.bricks.indexOf(brick)]?.online === true) continue
    throw new ManagementError(
      'BRICK_IN_USE',
      `Found stopped brick ${brickName(brick)}. Use force option to remove the offline brick`,
    )
  }
}

function drainOf(context: CommandContext, volume: Volume, bricks: readonly Brick[]): MigrationJob {
  const { name } = volume
  const job = movementOf(context.pool.state.definition, name)
  if (job?.kind === 'remove-brick') {
    if (drains(job, bricks)) return job
    const names = volume.bricks
      .filter(({ id }) => job.parameters.bricks.includes(id))
      .map(brickName)
    throw new ManagementError(
      'BRICK_NOT_FOUND',
      `Incorrect brick for volume ${name}. The remove-brick task has ${names.join(' ')}`,
    )
  }
  throw new ManagementError(
    'OPTION_REFUSED',
    volume.status === 'started'
      ? `remove-brick not started for volume ${name}.`
      : `Volume ${name} needs to be started to perform rebalance`,
  )
}

function drains(job: MigrationJob, bricks: readonly Brick[]): boolean {
  const ids = new Set(bricks.map(({ id }) => id))
  return ids.size === job.parameters.bricks.length && job.parameters.bricks.every(id => ids.has(id))
}

function withDecommissioned(volume: Volume, ids: readonly string[]): Volume {
  const bricks = volume.bricks.map(brick => ({ ...brick, decommissioned: ids.includes(brick.id) }))
  return changed(volume, { bricks })
}

function hostDown(brick: Brick): ManagementError {
  const message = `Host node of the brick ${brickName(brick)} is down`
  return new ManagementError('PEER_UNREACHABLE', message)
}

function incomplete(message: string): ManagementError {
  return new ManagementError('JOB_INCOMPLETE', message)
}
