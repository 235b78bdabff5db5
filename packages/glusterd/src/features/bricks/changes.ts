/**
 * BrickChanges: `add-brick`, `replace-brick` and `reset-brick`. They validate the
 * request and compute the volume's next version; operation.ts brings new bricks into use.
 */

import {
  type AddBricksRequest,
  type BrickPlaceView,
  ManagementError,
  type ReplaceBrickRequest,
  type ResetBrickRequest,
  type VolumeView,
} from '@ashlar/contract'
import { updateOpVersions } from '../../model/changes/op-version.ts'
import { withVolume } from '../../model/definition/definition.ts'
import { grown, widened, withReset } from '../../model/volume/brick-versions.ts'
import { canHeal } from '../../model/volume/healing.ts'
import { inSets } from '../../model/volume/topology.ts'
import {
  type Brick,
  brickName,
  changed,
  isReplicated,
  setWidth,
  translatorPrefix,
  type Volume,
} from '../../model/volume/volume.ts'
import { type CommandContext, notConnected } from '../shared/command-context.ts'
import { requireNoConflict } from '../shared/jobs.ts'
import { type BrickOperation, runOperation } from '../shared/operation.ts'
import { findBrick, placeBricks, refuseOneServer, refuseSameBrick } from '../shared/placement.ts'
import type { HookCall } from '../shared/procedures.ts'
import { volumeProcesses } from '../shared/status.ts'
import { refuseLastCopy } from '../snapshots/last-copy.ts'
import { commitDeparture, givingUpBricks } from './leaving-bricks.ts'
import { NewDirectories } from './new-directories.ts'
import { grownShape } from './shape-change.ts'

interface Added {
  readonly volume: Volume
  readonly warnings: readonly string[]
  /** Undefined for new replicas, which self-heal fills. */
  readonly directories: NewDirectories | undefined
}

export class BrickChanges {
  readonly #context: CommandContext

  constructor(context: CommandContext) {
    this.#context = context
  }

  /** Adds whole sets, or more replicas to each set. */
  async add(name: string, request: AddBricksRequest): Promise<VolumeView> {
    const { volume, warnings, directories } = await this.#context.change(() =>
      this.#add(name, request),
    )
    // Other commands need not wait for this.
    const missing = (await directories?.createRest()) ?? []
    return this.#context.view(volume, { warnings: [...warnings, ...missing] })
  }

  /** An empty directory takes a brick's place and is healed from the others. */
  replace(name: string, request: ReplaceBrickRequest): Promise<VolumeView> {
    const { brick, replacement } = request
    return this.#context.change(async () => {
      const volume = this.#startedVolume(name)
      await refuseSameBrick(volume, request, this.#context.pool)
      if (volume.kind === 'stripe') {
        throw new ManagementError(
          'VOLUME_SHAPE_INVALID',
          'replace-brick is not permitted on striped volumes without replicas: ' +
            'no other brick has the data.',
        )
      }
      if (setWidth(volume) === 1) {
        throw new ManagementError(
          'VOLUME_SHAPE_INVALID',
          'replace-brick is not permitted on distribute only volumes. ' +
            'Please use add-brick and remove-brick operations instead.',
        )
      }
      const old = await this.#brick(volume, brick)
      await requireNoConflict(this.#context, volume, 'new-bricks', jobInProgress(name))
      await refuseLastCopy(this.#context, volume, old)
      const placement = { volume: name, firstId: 0, bricks: [replacement] }
      const [placed] = await placeBricks(placement, this.#context.pool)
      // It inherits the id, under which the other bricks record what it lacks.
      const next = { ...(placed as Brick), id: old.id, decommissioned: old.decommissioned }
      const checked = request.acceptDataLoss === true ? [] : [old]
      return givingUpBricks(this.#context, volume, checked, beforeStopping =>
        this.#exchange(volume, next, { force: true, beforeStopping }),
      )
    })
  }

  /** `start` takes a brick down; `commit` takes its emptied directory into use again. */
  reset(name: string, request: ResetBrickRequest): Promise<VolumeView> {
    const context = this.#context
    return context.change(async () => {
      const volume = this.#startedVolume(name)
      const brick = await this.#brick(volume, request.brick)
      if (!context.pool.links.isConnected(brick.peer)) throw notConnected(brick)
      if (request.step === 'commit') await this.#checkReset(volume, brick, request)
      else await refuseLastCopy(context, volume, brick)
      if (request.step === 'commit' && brick.offline !== true) {
        // A later refusal withdraws the stop below, which would start the dead brick on its old disk.
        const reset = { volume: name, brick: brick.id, force: request.force === true }
        await context.prepare({ reset }, [brick])
      }
      const warnings = await commitDeparture(context, {
        volume,
        next: withOffline(volume, brick, true),
        leaving: request.acceptDataLoss === true ? [] : [brick],
        plan: definition => withVolume(definition, withOffline(context.find(name), brick, true)),
      })
      const applied = await context.apply({ volume: name })
      context.throwFailures(applied.failures, 'BRICK_STOP_FAILED')
      const current = context.find(name)
      if (request.step === 'start')
        return context.view(current, { warnings: [...warnings, ...applied.warnings] })
      const next = withReset({ ...brick, offline: false }, current.version + 1)
      try {
        return await this.#exchange(current, next, { force: request.force === true })
      } catch (error) {
        // Left offline after a refusal, the brick would not start when its own disk is back.
        if (brick.offline !== true && isRefusedDirectory(error)) {
          await context.updateVolume(name, latest => withOffline(latest, brick, false))
          await context.apply({ volume: name })
        }
        throw error
      }
    })
  }

  async #checkReset(volume: Volume, brick: Brick, request: ResetBrickRequest): Promise<void> {
    const { replacement = request.brick } = request
    if ((await findBrick(volume, replacement, this.#context.pool)) !== brick) {
      throw new ManagementError(
        'REQUEST_INVALID',
        'When destination brick is new, please use gluster volume replace-brick <volname> ' +
          '<src-brick> <dst-brick> commit force',
      )
    }
    const { bricks } = await volumeProcesses(this.#context, volume, { brick: brickName(brick) })
    if (bricks.some(({ online }) => online)) {
      throw new ManagementError(
        'BRICK_IN_USE',
        'Source brick must be stopped. Please use gluster volume reset-brick <volname> ' +
          '<dst-brick> start.',
      )
    }
  }

  /** `next` is empty and takes the place of the brick that has its id. */
  async #exchange(
    current: Volume,
    next: Brick,
    how: Pick<BrickOperation, 'force' | 'beforeStopping'>,
  ): Promise<VolumeView> {
    const bricks = current.bricks.map(brick => (brick.id === next.id ? next : brick))
    const { volume, applied } = await runOperation(this.#context, {
      current,
      pending: changed(current, { bricks }),
      ...how,
      replicas: canHeal(current),
    })
    const losses = this.#context.vetoBricks(current, volume, undefined)
    return this.#context.view(volume, { warnings: [...losses, ...applied.warnings] })
  }

  async #add(name: string, request: AddBricksRequest): Promise<Added> {
    const context = this.#context
    const { force = false } = request
    const current = context.find(name, `Unable to get volinfo for volume name ${name}`)
    context.jobs.requireNonePending(context.pool.state.definition, name, 'new-bricks')
    const shape = grownShape(current, request)
    await requireNoConflict(context, current, 'new-bricks', jobInProgress(name))
    const replicas = shape.replicaCount > current.replicaCount
    if (replicas) await this.#checkAllUp(current)
    const added = await placeBricks(
      {
        volume: name,
        prefix: translatorPrefix(current),
        firstId: nextId(current),
        bricks: request.bricks,
      },
      context.pool,
    )
    const order = insertBricks(current, added, shape.replicaCount)
    const pending = changed(current, { ...shape, bricks: order })
    if (!force && setWidth(pending) > 1) {
      const touched = inSets(order, setWidth(pending)).filter(set =>
        set.some(brick => added.includes(brick)),
      )
      refuseOneServer(pending.kind === 'disperse' ? 'disperse' : 'replicate', touched)
    }
    if (isReplicated(pending) && !isReplicated(current)) {
      pending.options = new Map(current.options).set('performance.client-io-threads', 'off')
    }
    updateOpVersions(pending)
    const words = ['--version=1', '--volume-op=add-brick']
    const hook: HookCall = { operation: 'add-brick', volume: name, words }
    const directories = replicas ? undefined : new NewDirectories(context, current)
    const { volume, applied } = await runOperation(context, {
      current,
      pending: replicas ? widened(pending) : grown(pending),
      force,
      replicas,
      hook,
      beforePublishing: async () => directories?.createMounted(),
    })
    const warnings = [...applied.warnings]
    if (volume.status === 'started' && volume.replicaCount > 2 * current.replicaCount) {
      await context.healProgram.run(name, { kind: 'create-open-files' }).catch((error: Error) => {
        warnings.push(
          `Some open files are unavailable until self-heal has created them on the new bricks: ${error.message}`,
        )
      })
    }
    return { volume, warnings, directories }
  }

  async #checkAllUp(volume: Volume): Promise<void> {
    if (volume.status === 'stopped') {
      throw new ManagementError(
        'VOLUME_NOT_STARTED',
        'Volume must not be in stopped state when replica-count needs to  be increased.',
      )
    }
    if (volume.status !== 'started') return
    const { bricks } = await volumeProcesses(this.#context, volume, {})
    const down = bricks.find(brick => !brick.online)
    if (down === undefined) return
    throw new ManagementError(
      'BRICK_IN_USE',
      `Brick ${down.host}:${down.path} is down, changing replica count needs all the bricks ` +
        'to be up to avoid data loss',
    )
  }

  #startedVolume(name: string): Volume {
    const volume = this.#context.find(name)
    this.#context.jobs.requireNonePending(this.#context.pool.state.definition, name, 'new-bricks')
    if (volume.status === 'started') return volume
    throw new ManagementError('VOLUME_NOT_STARTED', `volume: ${name} is not started`)
  }

  /** Throws BRICK_NOT_FOUND. */
  async #brick(volume: Volume, place: BrickPlaceView): Promise<Brick> {
    const found = await findBrick(volume, place, this.#context.pool)
    if (found !== undefined) return found
    throw new ManagementError(
      'BRICK_NOT_FOUND',
      `brick: ${place.host}:${place.path} does not exist in volume: ${volume.name}`,
    )
  }
}

function jobInProgress(name: string): string {
  return `Volume name ${name} rebalance is in progress. Please retry after completion`
}

/** One more than the highest number in a brick id. Numbers are not reused. */
function nextId(volume: Volume): number {
  const numbers = volume.bricks.map(({ id }) => Number(/-client-(\d+)$/.exec(id)?.[1] ?? -1))
  return Math.max(-1, ...numbers) + 1
}

/** New replicas follow those of their set; whole sets follow all bricks. */
function insertBricks(volume: Volume, added: readonly Brick[], replicaCount: number): Brick[] {
  const more = replicaCount - volume.replicaCount
  if (more === 0) return [...volume.bricks, ...added]
  const sets = inSets(volume.bricks, setWidth(volume))
  return sets.flatMap((set, n) => [...set, ...added.slice(n * more, (n + 1) * more)])
}

function isRefusedDirectory(error: unknown): boolean {
  return error instanceof ManagementError && ['BRICK_IN_USE', 'BRICK_INVALID'].includes(error.code)
}

function withOffline(volume: Volume, { id }: Brick, offline: boolean): Volume {
  return {
    ...volume,
    bricks: volume.bricks.map(each => (each.id === id ? { ...each, offline } : each)),
  }
}
