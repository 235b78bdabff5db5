/**
 * `volume replace-brick` in stages: start, pause, status, abort and commit. The job record keeps the
 * destination brick running beside the volume, and the source brick copies itself to it.
 */

import {
  type JobView,
  ManagementError,
  type MoveBrickRequest,
  type VolumeWithJob,
} from '@ashlar/contract'
import {
  movementOf,
  type Operation,
  withoutJobs,
  withoutOperation,
  withVolume,
} from '../../model/definition/definition.ts'
import type { Job, MoveJob } from '../../model/definition/job.ts'
import { type Move, moveOf } from '../../model/definition/move.ts'
import { inSets } from '../../model/volume/topology.ts'
import { type Brick, brickName, changed, setWidth, type Volume } from '../../model/volume/volume.ts'
import { type CommandContext, notConnected } from '../shared/command-context.ts'
import { newJobId } from '../../system/job-id.ts'
import { collectProgress, commitJob, requireNoConflict, withJobChange } from '../shared/jobs.ts'
import { commitStep, subvolumeNotices, withLockedVolume } from '../shared/operation.ts'
import { findBrick, placeBricks, refuseSameBrick } from '../shared/placement.ts'
import { volumeProcesses } from '../shared/status.ts'
import { SEAL_MS_MAX } from './director.ts'
import { MOVE_STEP } from './procedures.ts'

const STEP_MS_MAX = SEAL_MS_MAX + 5_000

export function moveBrick(
  context: CommandContext,
  name: string,
  request: MoveBrickRequest,
): Promise<VolumeWithJob> {
  const run = async (): Promise<VolumeWithJob> => {
    const volume = context.find(name)
    const move = moveOf(context.pool.state.definition, name)
    if (move === undefined) {
      if (request.step === 'start') return start(context, volume, request)
      throw new ManagementError('JOB_NOT_FOUND', `replace-brick not started on volume ${name}`)
    }
    await requireSameBricks(context, move, request)
    if (request.step === 'commit') return commit(context, move)
    if (request.step === 'abort') return abort(context, move)
    if (request.step === 'status') return withProgress(context, name)
    return setPaused(context, move, request.step === 'pause')
  }
  return request.step === 'status' ? run() : context.change(run)
}

async function start(
  context: CommandContext,
  volume: Volume,
  { brick, replacement, force = false }: MoveBrickRequest,
): Promise<VolumeWithJob> {
  const { pool } = context
  const { name } = volume
  requireStarted(volume)
  const source = await findBrick(volume, brick, pool)
  if (source === undefined) {
    const message = `brick: ${brick.host}:${brick.path} does not exist in volume: ${name}`
    throw new ManagementError('BRICK_NOT_FOUND', message)
  }
  await refuseSameBrick(volume, { brick, replacement }, pool)
  const busy = `Volume name ${name} rebalance is in progress. Please retry after completion`
  const replaced = await requireNoConflict(context, volume, 'replace-brick', busy)
  await requireOnline(context, volume, [source], "Start it, or use 'commit force' if it is lost.")
  const [placed] = await placeBricks({ volume: name, firstId: 0, bricks: [replacement] }, pool)
  const { hostname, path, peer } = placed as Brick
  const destination = { ...source, hostname, path, peer, realPath: path }
  const bricks = volume.bricks.map(each => (each === source ? destination : each))
  context.vetoBricks(volume, { bricks }, force ? undefined : 'add force')
  // The job inherits the operation's id, and with it the claim on the directory.
  const id = newJobId(pool.env)
  const plan = { id, phase: 'claiming', pending: changed(volume, { bricks }) } as const
  const notices = await withLockedVolume(context, volume, plan, async operation => {
    const claim = { volume: name, force, move: true }
    const [claimed] = await context.prepare({ claim }, [destination])
    const { realPath = path, mountDirectory = '' } = claimed ?? {}
    const job: MoveJob = {
      id,
      kind: 'replace-brick',
      volume: name,
      stopped: false,
      workers: [source.peer],
      parameters: {
        force,
        brick: source.id,
        destination: { hostname, path, peer, realPath, mountDirectory },
      },
    }
    await commitStep(context, operation, definition =>
      withJobChange(context, withoutOperation(definition, name), { volume, replaced, job }),
    )
    return subvolumeNotices(claimed?.subvolume === true ? [destination] : [])
  })
  const { failures } = await context.apply({ volume: name })
  const own = failures.filter(failure => failure.server === peer && failure.path === path)
  const move = moveOf(pool.state.definition, name)
  if (own.length > 0 && move !== undefined) await abort(context, move)
  context.throwFailures(own, 'BRICK_START_FAILED')
  return withProgress(context, name, notices)
}

/** Resuming also restarts a source or destination that has died, and retries after a failure. */
async function setPaused(
  context: CommandContext,
  { volume, job, source, destination }: Move,
  paused: boolean,
): Promise<VolumeWithJob> {
  if (!paused) requireStarted(volume)
  await commitJob(context, { volume, replaced: [job], job: { ...job, stopped: paused } })
  const { failures } = await context.apply({ volume: volume.name, restart: !paused })
  const own = failures.filter(({ server, path }) =>
    [source, destination].some(brick => brick.peer === server && brick.path === path),
  )
  if (!paused) context.throwFailures(own, 'BRICK_START_FAILED')
  return withProgress(context, volume.name)
}

/** The destination's server deletes the partial copy, now or when it returns. */
async function abort(context: CommandContext, { volume, job }: Move): Promise<VolumeWithJob> {
  await commitJob(context, { volume, replaced: [job] })
  return context.view(volume, await context.apply({ volume: volume.name }))
}

/**
 * The operation keeps the source sealed. Deleting its record at any step before the last makes the
 * source serve and copy again; no client has written to the destination until then.
 */
async function commit(context: CommandContext, move: Move): Promise<VolumeWithJob> {
  const { volume, job, source, destination, pending } = move
  const { name } = volume
  requireStarted(volume)
  const progress = await collectProgress(context, volume, job)
  const { state, reason, warnings } = progress
  if (state !== 'completed') {
    const paused = state === 'stopped' ? "it is paused, and 'start' resumes it" : undefined
    const why = warnings?.[0] ?? paused ?? reason ?? 'files are still being copied'
    throw new ManagementError('JOB_INCOMPLETE', `Migration is not complete: ${why}`)
  }
  const set = inSets(volume.bricks, setWidth(volume)).find(each => each.includes(source)) ?? []
  await requireOnline(
    context,
    volume,
    set,
    'The commit briefly takes down a second brick of its set.',
  )

  const remedy = job.parameters.force ? undefined : 'abort the move and start it with force'
  const losses = context.vetoBricks(volume, pending, remedy)
  const id = context.pool.env.random.bytes(16).toString('hex')
  await withLockedVolume(context, volume, { id, phase: 'switching', pending }, async operation => {
    await runStep(context, operation, job, source, 'seal')
    await runStep(context, operation, job, destination, 'restart')
    await commitStep(context, operation, definition =>
      withoutJobs(withVolume(withoutOperation(definition, name), pending), [job]),
    )
  })
  const { warnings: notices } = await context.apply({ volume: name, heal: true })
  // Without force the source has sealed only because those files were repaired.
  const left = job.parameters.force ? omissionsOf(progress) : []
  return context.view(pending, { warnings: [...left, ...losses, ...notices] })
}

async function runStep(
  context: CommandContext,
  operation: Operation,
  job: Job,
  brick: Brick,
  step: 'seal' | 'restart',
): Promise<void> {
  const { position } = context.pool.state
  const volume = operation.pending.name
  const request = { position, volume, job: job.id, operation: operation.id, step }
  const [outcome] = await context.callAll([brick.peer], MOVE_STEP, () => request, STEP_MS_MAX)
  if (outcome?.reply !== undefined) return
  throw outcome?.error instanceof ManagementError ? outcome.error : notConnected(brick)
}

async function withProgress(
  context: CommandContext,
  name: string,
  notices: readonly string[] = [],
): Promise<VolumeWithJob> {
  const volume = context.find(name)
  const record = movementOf(context.pool.state.definition, name)
  if (record === undefined) return context.view(volume)
  const job = await collectProgress(context, volume, record)
  return {
    ...context.view(volume, {
      warnings: [...notices, ...omissionsOf(job), ...(job.warnings ?? [])],
    }),
    job,
  }
}

function omissionsOf({ problems, skipped }: JobView): string[] {
  const named = problems.map(({ path, reason }) => `${path} is not copied in full: ${reason}.`)
  const more = skipped - named.length
  return more > 0 ? [...named, `The old brick's log names ${more} more such files.`] : named
}

async function requireSameBricks(
  { pool }: CommandContext,
  { volume, pending, source, destination }: Move,
  request: MoveBrickRequest,
): Promise<void> {
  const from = await findBrick(volume, request.brick, pool)
  const to = await findBrick(pending, request.replacement, pool)
  if (from === source && to === destination) return
  throw new ManagementError(
    'JOB_CONFLICT',
    `Incorrect source or destination brick: the replace-brick task of volume ${volume.name} moves ` +
      `${brickName(source)} to ${brickName(destination)}`,
  )
}

async function requireOnline(
  context: CommandContext,
  volume: Volume,
  bricks: readonly Brick[],
  advice: string,
): Promise<void> {
  const processes = await volumeProcesses(context, volume, {})
  const down = bricks.find(brick => processes.bricks[volume.bricks.indexOf(brick)]?.online !== true)
  if (down === undefined) return
  throw new ManagementError('BRICK_IN_USE', `Brick ${brickName(down)} is down. ${advice}`)
}

function requireStarted({ name, status }: Volume): void {
  if (status === 'started') return
  throw new ManagementError('VOLUME_NOT_STARTED', `volume: ${name} is not started`)
}
