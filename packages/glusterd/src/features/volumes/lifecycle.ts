/**
 * `volume create`, `start`, `stop` and `delete`.
 */

import { type CreateVolumeRequest, ManagementError, type VolumeView } from '@ashlar/contract'
import { type Definition, withoutVolume } from '../../model/definition/definition.ts'
import { inMaintenance } from '../../model/definition/maintenance.ts'
import { transportTls, usesTls } from '../../model/volgen/tls.ts'
import { inSets } from '../../model/volume/topology.ts'
import {
  ADDRESS_FAMILY,
  type Brick,
  brickName,
  changed,
  type Volume,
} from '../../model/volume/volume.ts'
import { requireServerQuorum } from '../../pool/server-quorum.ts'
import { type CommandContext, notConnected } from '../shared/command-context.ts'
import { requireNoConflict } from '../shared/jobs.ts'
import { runOperation } from '../shared/operation.ts'
import { placeBricks, refuseOneServer, setsOf } from '../shared/placement.ts'
import type { HookCall } from '../shared/procedures.ts'
import { requireEqualSwitches } from '../shared/tls.ts'
import { newVolume } from './shape.ts'
import { unsupportedReason } from '../../model/support/unsupported.ts'
import { optionsBlockingBricks } from '../../store/takeover-check.ts'

/** The name becomes part of file names and volfile ids. */
const VOLUME_NAME = /^\w[\w-]*$/

export function requireUnusedName({ pool }: CommandContext, name: string): void {
  if (!VOLUME_NAME.test(name)) {
    throw new ManagementError(
      'REQUEST_INVALID',
      `Volume name ${JSON.stringify(name)} is invalid: use letters, digits, '_' and '-' only`,
    )
  }
  if (pool.state.volume(name) !== undefined) {
    throw new ManagementError('VOLUME_EXISTS', `Volume ${name} already exists`)
  }
}

export function createVolume(
  context: CommandContext,
  request: CreateVolumeRequest,
): Promise<VolumeView> {
  return context.change(async () => {
    const { pool } = context
    const { name, force = false } = request
    requireUnusedName(context, name)
    const bricks = await placeBricks({ volume: name, firstId: 0, bricks: request.bricks }, pool)
    if (!force) {
      const kind = request.replica === undefined ? 'disperse' : 'replicate'
      refuseOneServer(kind, setsOf(request, bricks))
    }
    const pending = newVolume(request, bricks, pool.env)
    pending.options.set(ADDRESS_FAMILY, pool.settings.addressFamily)
    for (const [key, value] of context.newVolumeAccess()) pending.options.set(key, value)
    const hook: HookCall = { operation: 'create', volume: name, words: [] }
    const { volume, applied } = await runOperation(context, {
      current: undefined,
      pending,
      force,
      replicas: false,
      hook,
    })
    const rdma = volume.transport === 'tcp' ? [] : ['RDMA is not available: TCP is used.']
    return context.view(volume, { warnings: [...rdma, ...applied.warnings] })
  })
}

export function deleteVolume(
  context: CommandContext,
  name: string,
  force = false,
): Promise<VolumeView> {
  return context.change(async () => {
    const { links, state, store } = context.pool
    const volume = context.find(name)
    planDeletion(context, state.definition, volume, force)
    await links.check()
    if (links.members().some(link => !link.connected)) {
      throw new ManagementError('PEER_UNREACHABLE', 'Some of the peers are down')
    }
    const hook: HookCall = { operation: 'delete', volume: name, words: [] }
    await context.prepare({ hook })
    while (state.volume(name)?.id === volume.id) {
      await store.update(definition => {
        context.requireIdle(definition, name)
        return planDeletion(context, definition, context.find(name), force)
      })
    }
    return context.view(volume, await context.apply({ hook }))
  })
}

/** The next commit of `volume delete`. The volume leaves with the last of the features' records. */
function planDeletion(
  context: CommandContext,
  definition: Definition,
  volume: Volume,
  force: boolean,
): Definition {
  context.veto('delete', volume, force)
  if (volume.status === 'started') {
    const message = `Volume ${volume.name} has been started.Volume needs to be stopped before deletion.`
    throw new ManagementError('VOLUME_STARTED', message)
  }
  let [rest, done] = [definition, true]
  for (const feature of context.features) {
    const step = feature.dropRecords?.(rest, volume, force)
    if (step !== undefined) [rest, done] = [step.rest, done && step.done]
  }
  return done ? withoutVolume(rest, volume.name) : rest
}

/** With `force` on a started volume nothing changes in the definition, so no quorum is needed. */
export function startVolume(
  context: CommandContext,
  name: string,
  force: boolean,
): Promise<VolumeView> {
  const { volumes, operations } = context.pool.state.definition
  const known = volumes.get(name)
  // An operation may hold a brick down, and ending it is a change.
  if (force && known !== undefined && isFullyStarted(known) && !operations.has(name)) {
    return context.exclusively(() => {
      if (!context.pool.state.frozen) requireServerQuorum(context.pool)
      return start(context, name, true)
    })
  }
  return context.change(() => start(context, name, force))
}

export function stopVolume(
  context: CommandContext,
  name: string,
  force = false,
): Promise<VolumeView> {
  return context.change(async () => {
    const stopped = (volume: Volume): Volume => {
      if (volume.status === 'started') return changed(volume, { status: 'stopped' })
      throw new ManagementError('VOLUME_NOT_STARTED', `Volume ${name} is not in the started state`)
    }
    const hook = (count: number): HookCall => {
      const words = [`--last=${startedCount(context) === count ? 'yes' : 'no'}`]
      return { operation: 'stop', volume: name, words }
    }
    stopped(context.find(name))
    context.veto('stop', context.find(name), force)
    const busy = `rebalance session is in progress for the volume '${name}'`
    await requireNoConflict(context, context.find(name), 'stop', busy)
    await context.prepare({ hook: hook(1) })
    const volume = await context.updateVolume(name, stopped)
    const applied = await context.apply({ volume: name, hook: hook(0) })
    context.throwFailures(applied.failures, 'BRICK_STOP_FAILED')
    return context.view(volume, applied)
  })
}

/**
 * The command fails if a brick does not start, or if servers are down without which some files are
 * unavailable. Without `force` the volume then stays stopped; with it the other bricks keep running.
 */
async function start(context: CommandContext, name: string, force: boolean): Promise<VolumeView> {
  const started = (volume: Volume): Volume => {
    if (volume.status === 'started' && !force) {
      throw new ManagementError('VOLUME_STARTED', `Volume ${name} already started`)
    }
    context.veto('start', volume, force)
    const bricks = volume.bricks.map(brick => ({ ...brick, offline: false }))
    // GlusterFS does not raise the version here either; a higher one would break a hand-back.
    if (volume.status === 'started') return { ...volume, bricks }
    return changed(volume, { status: 'started', bricks })
  }
  const hook = (count: number): HookCall => {
    const first = `--first=${startedCount(context) === count ? 'yes' : 'no'}`
    return { operation: 'start', volume: name, words: [first, '--version=1', '--volume-op=start'] }
  }
  const before = context.find(name)
  started(before)
  context.requireIdle(context.pool.state.definition, name)
  if (!context.servedKinds.has(before.kind)) {
    throw new ManagementError(
      'NOT_AVAILABLE',
      `Volume ${name} is of type ${before.kind}, which this release can define but not serve yet.`,
    )
  }
  const unsupported = unsupportedReason(before) ?? blockedByOptions(before)
  if (unsupported !== undefined) throw new ManagementError('NOT_AVAILABLE', unsupported)
  const { links, state } = context.pool
  const resting = (server: string): boolean => inMaintenance(state.definition, server)
  const needed = indispensable(before, resting)
  if (needed !== undefined && !force) {
    throw new ManagementError('PEER_REFUSED', `Host ${needed.hostname} is in maintenance`)
  }
  const missing = indispensable(before, server => !links.isConnected(server))
  if (missing !== undefined && !force) throw notConnected(missing)
  requireEqualSwitches(before)
  // With `force`, one server's broken files must not keep the other bricks down.
  const usesFiles = usesTls(before.options) && state.securityOf(before) === undefined
  const tls = usesFiles && !force ? transportTls(before.options) : undefined
  await context.prepare({ verify: { volume: name, force }, tls, hook: hook(0) })
  const volume = isFullyStarted(before) ? before : await context.updateVolume(name, started)
  const applied = await context.apply({ volume: name, restart: before.status === 'started' })
  const failed = applied.failures.some(({ code }) => code === 'BRICK_START_FAILED')
  if (failed && !force) {
    await context.updateVolume(name, each => changed(each, { status: before.status }))
    await context.apply()
  } else await context.apply({ hook: hook(1) })
  context.throwFailures(applied.failures, 'BRICK_START_FAILED')
  // During a takeover, servers that run GlusterFS are connected but cannot confirm.
  const silent = context.pool.state.frozen
    ? missing
    : indispensable(volume, server => applied.unconfirmed.includes(server))
  if (silent !== undefined) {
    throw new ManagementError(
      'PEER_UNREACHABLE',
      `Host ${silent.hostname} not connected. The other bricks are running, but the files of ` +
        `${brickName(silent)} are unavailable until it returns.`,
    )
  }
  const notices = volume.bricks
    .filter(({ peer }) => resting(peer))
    .map(brick => `${brickName(brick)} stays down: its server is in maintenance.`)
  return context.view(volume, { warnings: [...applied.warnings, ...notices] })
}

/** A brick of a server that is down, in a set that has too few other bricks to serve its files. */
function indispensable(volume: Volume, isDown: (server: string) => boolean): Brick | undefined {
  const dispersed = volume.kind === 'disperse'
  const width = dispersed ? volume.disperseCount : volume.replicaCount
  const needed = dispersed ? width - volume.redundancyCount : 1
  return inSets(volume.bricks, width)
    .map(set => set.slice(0, width - volume.arbiterCount))
    .find(set => set.filter(brick => !isDown(brick.peer)).length < needed)
    ?.find(brick => isDown(brick.peer))
}

function isFullyStarted(volume: Volume): boolean {
  return volume.status === 'started' && !volume.bricks.some(brick => brick.offline === true)
}

function startedCount({ pool }: CommandContext): number {
  return pool.state.volumes().filter(volume => volume.status === 'started').length
}

function blockedByOptions(volume: Volume): string | undefined {
  const settings = optionsBlockingBricks(volume).map(key => `${key} ${volume.options.get(key)}`)
  if (settings.length === 0) return undefined
  return `Ashlar's bricks do not support ${settings.join(', ')}. Run 'gluster volume reset ${volume.name} OPTION' for each.`
}
