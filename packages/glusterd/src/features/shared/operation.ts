/**
 * Runs a command that brings new bricks into a volume: create, add-brick, replace-brick and
 * reset-brick. The volume's next version stays pending, unknown to clients, until the new bricks are
 * claimed, recorded as empty on their replicas, and running. One commit then publishes it. So a
 * crash at any step leaves the volume as it was or as it should be, and an empty brick is never
 * served while no replica blames it.
 */

import { ManagementError } from '@ashlar/contract'
import {
  type Definition,
  type Operation,
  PeerState,
  withOperation,
  withoutOperation,
  withVolume,
} from '../../model/definition/definition.ts'
import { inMaintenance } from '../../model/definition/maintenance.ts'
import { incomingBricks } from '../../model/definition/wanted-bricks.ts'
import { brickGeneration, withBrickGeneration } from '../../model/volume/brick-versions.ts'
import { type Brick, brickName, type Volume } from '../../model/volume/volume.ts'
import { pendingVolfileId } from '../../store/volfile-id.ts'
import { type Applied, type CommandContext, notConnected } from './command-context.ts'
import type { HookCall } from './procedures.ts'

export interface BrickOperation {
  /** The version that `pending` was derived from; undefined for a new volume. */
  readonly current: Volume | undefined
  readonly pending: Volume
  readonly force: boolean
  /** The new bricks join replica sets that hold data. */
  readonly replicas: boolean
  readonly hook?: HookCall
  /** Runs when the new bricks are claimed, before those that they replace are stopped. Returns warnings. */
  readonly beforeStopping?: () => Promise<string[]>
  /** Runs when the new bricks of a started volume are up, before clients learn of them. */
  readonly beforePublishing?: () => Promise<void>
}

export function runOperation(
  context: CommandContext,
  request: BrickOperation,
): Promise<{ volume: Volume; applied: Applied }> {
  const { current, pending } = request
  const id = context.pool.env.random.bytes(16).toString('hex')
  return withLockedVolume(context, current, { id, phase: 'claiming', pending }, operation =>
    complete(context, request, operation),
  )
}

/** Stores an operation and runs `steps`, whose last commit must delete it. Undoes it if they fail. */
export async function withLockedVolume<T>(
  context: CommandContext,
  current: Volume | undefined,
  plan: Pick<Operation, 'id' | 'phase' | 'pending'>,
  steps: (operation: Operation) => Promise<T>,
): Promise<T> {
  const { state, store, links, keeper } = context.pool
  const { pending } = plan
  const incoming = incomingBricks(current, pending)
  const absent = incoming.find(brick => !links.isConnected(brick.peer))
  if (absent !== undefined) throw notConnected(absent)
  const operation: Operation = { ...plan, owner: state.serverId, pauseHeal: false }
  keeper.activeOperations.add(operation.id)
  try {
    await store.update(definition => begin(context, definition, current, operation))
    try {
      return await steps(operation)
    } catch (error) {
      await undo(context, operation)
      throw error
    }
  } finally {
    keeper.activeOperations.delete(operation.id)
  }
}

function begin(
  context: CommandContext,
  definition: Definition,
  current: Volume | undefined,
  operation: Operation,
): Definition {
  const { pending } = operation
  const { name } = pending
  context.requireIdle(definition, name)
  const incoming = incomingBricks(current, pending)
  if (operation.phase !== 'switching' && incoming.length > 0)
    context.jobs.requireNonePending(definition, name, 'new-bricks')
  const latest = definition.volumes.get(name)
  if (current === undefined && latest !== undefined) {
    throw new ManagementError('VOLUME_EXISTS', `Volume ${name} already exists`)
  }
  if (latest !== current) {
    throw new ManagementError('BUSY', `Volume ${name} has changed meanwhile. Please try again.`)
  }
  const outside = incoming.find(
    ({ peer }) =>
      peer !== operation.owner && definition.peers.get(peer)?.state !== PeerState.MEMBER,
  )
  if (outside !== undefined) throw notConnected(outside)
  const resting = incoming.find(({ peer }) => inMaintenance(definition, peer))
  if (resting !== undefined && pending.status === 'started') {
    throw new ManagementError('PEER_REFUSED', `Host ${resting.hostname} is in maintenance`)
  }
  return withOperation(definition, operation)
}

async function complete(
  context: CommandContext,
  { current, force, replicas, hook, ...request }: BrickOperation,
  operation: Operation,
): Promise<{ volume: Volume; applied: Applied }> {
  const { name } = request.pending
  const claim = { volume: name, force }
  const required = incomingBricks(current, request.pending)
  const claimed = await context.prepare({ claim, hook }, required)
  const notices = subvolumeNotices(
    required.filter(brick => claimed.some(({ id, subvolume }) => id === brick.id && subvolume)),
  )
  const bricks = request.pending.bricks.map(brick => {
    const { oldFiles, subvolume: _, ...place } = claimed.find(({ id }) => id === brick.id) ?? {}
    if (oldFiles !== undefined) notices.push(oldFilesNotice(brick, oldFiles))
    return { ...brick, ...place }
  })
  let pending = withBrickGeneration(
    { ...request.pending, bricks },
    brickGeneration(request.pending),
  )
  const advance = (phase: Operation['phase'], pauseHeal: boolean): Promise<Applied> =>
    commitStep(context, operation, definition =>
      withOperation(definition, { ...operation, pending, phase, pauseHeal }),
    ).then(() => context.apply({ volume: name }))

  if (pending.status === 'started') {
    notices.push(...((await request.beforeStopping?.()) ?? []))
    let pauseHeal = false
    if (replicas) {
      const { failures, unconfirmed } = await advance('marking', false)
      context.throwFailures(failures, 'BRICK_STOP_FAILED')
      // An outgoing brick may outlive its glusterd. Healing it would clear the marks made below.
      const outlives = outgoingBricks(current, pending).some(({ peer }) =>
        unconfirmed.includes(peer),
      )
      // A self-heal daemon that does not know an added brick yet takes its mark for that of a
      // removed brick, and clears it. The new replica would then stay empty.
      const adds = pending.bricks.length > (current?.bricks.length ?? 0)
      pauseHeal = outlives || adds
      if (pauseHeal && unconfirmed.length > 0) {
        // The daemons of unreachable servers cannot be paused, so the bricks must reject them.
        const healGeneration = (pending.healGeneration ?? 0) + 1
        // From the last commit on, they also reject mounts that have an older volfile.
        pending = withBrickGeneration({ ...pending, healGeneration }, pending.version)
        await commitStep(context, operation, definition =>
          withVolume(definition, { ...context.find(name), healGeneration }),
        )
      }
      if (pauseHeal) await advance('marking', true)
      const question = { kind: 'mark-empty', bricks: required.map(({ id }) => id) } as const
      await context.healProgram.run(pendingVolfileId(name), question)
    }
    const { failures, unconfirmed } = await advance('starting', pauseHeal)
    const ofIncoming = failures.filter(({ server, path }) =>
      required.some(brick => brick.peer === server && brick.path === path),
    )
    context.throwFailures(ofIncoming, 'BRICK_START_FAILED')
    const silent = required.find(({ peer }) => unconfirmed.includes(peer))
    if (silent !== undefined) throw notConnected(silent)
    await request.beforePublishing?.()
  }
  await commitStep(context, operation, definition =>
    withVolume(withoutOperation(definition, name), pending),
  )
  const applied = await context.apply({ volume: name, heal: true, hook })
  return { volume: pending, applied: { ...applied, warnings: [...notices, ...applied.warnings] } }
}

export function subvolumeNotices(bricks: readonly Brick[]): string[] {
  if (bricks.length === 0) return []
  return [
    `These bricks were created as btrfs subvolumes: ${bricks.map(brickName).join(', ')}. A btrfs snapshot of their ` +
      'parent, or a backup that stays on one file system, omits their files. Add their paths to such backups.',
  ]
}

function oldFilesNotice(brick: Brick, directory: string): string {
  return (
    `${brickName(brick)} was not empty. Its files are now in ${directory}, and self-heal fills ` +
    'the brick from the others. When the heal is complete, delete that directory to free the space.'
  )
}

/** Fails if the keeper has undone the operation, having taken this server for dead. */
export async function commitStep(
  context: CommandContext,
  { id, pending }: Operation,
  plan: (definition: Definition) => Definition,
): Promise<void> {
  await context.pool.store.update(definition => {
    if (definition.operations.get(pending.name)?.id === id) return plan(definition)
    throw new ManagementError(
      'BUSY',
      'The command was undone because this server had lost contact with the pool. Please try again.',
    )
  })
}

/** If this fails too, the keeper undoes the operation as soon as changes are possible again. */
async function undo(context: CommandContext, operation: Operation): Promise<void> {
  const { name } = operation.pending
  try {
    await commitStep(context, operation, definition => withoutOperation(definition, name))
    await context.apply()
  } catch (error) {
    const reason = (error as Error).message
    context.pool.env.log.warning('a failed command is not undone yet', { volume: name, reason })
  }
}

/** The bricks whose ids the incoming ones inherit. */
function outgoingBricks(current: Volume | undefined, pending: Volume): Brick[] {
  const incoming = incomingBricks(current, pending)
  return (current?.bricks ?? []).filter(({ id }) => incoming.some(brick => brick.id === id))
}
