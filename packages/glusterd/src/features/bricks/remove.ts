/** `volume remove-brick` in all its steps. rebalance/drain.ts has those that concern migration. */

import type { RemoveBricksRequest, VolumeWithJob } from '@ashlar/contract'
import { updateOpVersions } from '../../model/changes/op-version.ts'
import { movementOf } from '../../model/definition/definition.ts'
import { withRemovedJournals } from '../../model/definition/find.ts'
import type { Volume } from '../../model/volume/volume.ts'
import {
  drainStatus,
  REBALANCE_IN_PROGRESS,
  requireDrained,
  startDrain,
  stopDrain,
} from '../rebalance/drain.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { requireNoConflict, withJobChange } from '../shared/jobs.ts'
import { findBrick } from '../shared/placement.ts'
import type { HookCall } from '../shared/procedures.ts'
import { commitDeparture } from './leaving-bricks.ts'
import { namedBricks, shrunkVolume } from './shape-change.ts'

export async function removeBricks(
  context: CommandContext,
  name: string,
  request: RemoveBricksRequest,
): Promise<VolumeWithJob> {
  const run = async (): Promise<VolumeWithJob> => {
    const volume = context.find(name)
    const resolved = await withStoredNames(context, volume, request)
    if (request.step === 'commit' || request.step === 'force') {
      return dropBricks(context, volume, resolved)
    }
    const next = request.step === 'start' ? shrunkVolume(volume, resolved) : volume
    const losses = context.vetoBricks(volume, next, undefined)
    const step = { start: startDrain, status: drainStatus, stop: stopDrain }[request.step]
    const job = await step(context, volume, namedBricks(volume, resolved))
    return {
      ...context.view(context.find(name), { warnings: [...losses, ...(job.warnings ?? [])] }),
      job,
    }
  }
  return request.step === 'status' ? run() : context.change(run)
}

async function dropBricks(
  context: CommandContext,
  volume: Volume,
  request: RemoveBricksRequest,
): Promise<VolumeWithJob> {
  const { name } = volume
  const next = shrunkVolume(volume, request)
  if (next.replicaCount === 1) {
    // GlusterFS sets this on every volume that is left without replicas.
    next.options = new Map(volume.options).set('performance.client-io-threads', 'on')
  }
  updateOpVersions(next)
  const job = movementOf(context.pool.state.definition, name)
  if (request.step === 'commit') await requireDrained(context, volume, namedBricks(volume, request))
  // `force` ends a drain only if it removes all of that drain's bricks.
  const endsDrain =
    job?.kind === 'remove-brick' &&
    !next.bricks.some(({ id }) => job.parameters.bricks.includes(id))
  const replaced = endsDrain
    ? [job]
    : await requireNoConflict(context, volume, 'drop-bricks', REBALANCE_IN_PROGRESS)
  const hasFewerReplicas = next.replicaCount < volume.replicaCount
  const leaving =
    hasFewerReplicas && request.acceptDataLoss !== true ? namedBricks(volume, request) : []
  const remedy = request.step === 'force' ? undefined : "use 'force' in place of 'commit'"
  const losses = context.vetoBricks(volume, next, remedy)
  const hook: HookCall = { operation: 'remove-brick', volume: name, words: [] }
  // The remaining bricks take over data, directories and layouts that the removed ones have durably.
  const takesOver = request.step === 'commit' || hasFewerReplicas
  const sync = takesOver ? { volume: name, bricks: next.bricks.map(({ id }) => id) } : undefined
  const change = { volume, next, replaced, activity: 'drop-bricks' } as const
  const warnings = await commitDeparture(context, {
    volume,
    next,
    leaving,
    prepare: () => context.prepare({ hook, sync }),
    plan: definition =>
      withRemovedJournals(withJobChange(context, definition, change), volume, next),
  })
  const applied = await context.apply({ volume: name, hook })
  context.throwFailures(applied.failures, 'BRICK_STOP_FAILED')
  return context.view(next, { warnings: [...losses, ...warnings, ...applied.warnings] })
}

/** A brick may be named by any name of its server. */
async function withStoredNames(
  context: CommandContext,
  volume: Volume,
  request: RemoveBricksRequest,
): Promise<RemoveBricksRequest> {
  const bricks = await Promise.all(
    request.bricks.map(async place => {
      const brick = await findBrick(volume, place, context.pool)
      return brick === undefined ? place : { host: brick.hostname, path: brick.path }
    }),
  )
  return { ...request, bricks }
}
