/**
 * Provisioner: creates and grows volumes by size. It chooses the bricks and then runs the ordinary
 * commands, with their checks and hooks. After a crash between the steps, an ordinary volume remains.
 */

import {
  type GrowRequest,
  type GrowthPlan,
  ManagementError,
  type ProvisionRequest,
  type ProvisionResult,
} from '@ashlar/contract'
import { Mutex } from '@ashlar/core'
import { rootLimitOf, withRootLimit } from '../../model/changes/quota.ts'
import { isReplicated, isStriped, stripeWidth, type Volume } from '../../model/volume/volume.ts'
import { updateSection } from '../../pool/sections.ts'
import { BrickChanges } from '../bricks/changes.ts'
import { brickId } from '../inventory/brick-id.ts'
import type { Inventory } from '../inventory/inventory.ts'
import { PROVISIONED, type ProvisioningJob } from '../inventory/storage-records.ts'
import { jobWithId } from '../jobs/listing.ts'
import { commitQuota } from '../quota/commands.ts'
import { startRebalance } from '../rebalance/rebalance.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { newJobId } from '../../system/job-id.ts'
import { createVolume, startVolume } from '../volumes/lifecycle.ts'
import { expectedMove } from './movement.ts'
import { planVolume } from './plan.ts'
import type { Shape } from './shape.ts'
import { Space } from './space.ts'

/** Older provisioning jobs are dropped. */
const JOBS_MAX = 100

/** What a command has done by the time that its bricks exist. */
interface Outcome extends Pick<ProvisionResult, 'expectedMove'> {
  readonly kind: ProvisioningJob['kind']
  readonly name: string
  readonly startedAt: number
  readonly sizeBytes: number
  /** Ids of the bricks that the volume had before. */
  readonly previous: ReadonlySet<string>
  readonly warnings: readonly string[]
}

export class Provisioner {
  readonly #context: CommandContext
  readonly #inventory: Inventory
  /** A placement must see the allocations of the one before it. */
  readonly #mutex = new Mutex()

  constructor(context: CommandContext, inventory: Inventory) {
    this.#context = context
    this.#inventory = inventory
  }

  provision({
    start = true,
    limit = false,
    ...request
  }: ProvisionRequest): Promise<ProvisionResult> {
    const { name, sizeBytes } = request
    return this.#serialized(async startedAt => {
      const plan = await planVolume(this.#context, this.#inventory, request)
      // Only storage that was registered with `force` is online on a root file system.
      const { shape, bricks, onRoot: force } = plan
      const created = await createVolume(this.#context, { name, ...shape, bricks, force })
      const warnings = [...plan.warnings, ...(created.warnings ?? [])]
      const previous = new Set<string>()
      return this.#finish(
        { kind: 'provision', name, startedAt, sizeBytes, previous, warnings },
        async () => {
          if (limit) await this.#limit(name, () => sizeBytes)
          return void (start && (await startVolume(this.#context, name, false)))
        },
      )
    })
  }

  async planGrowth(name: string, request: GrowRequest): Promise<GrowthPlan> {
    return (await this.#serialized(() => this.#placeGrowth(name, request))).plan
  }

  grow(name: string, request: GrowRequest): Promise<ProvisionResult> {
    const { bySizeBytes, rebalance = true } = request
    return this.#serialized(async startedAt => {
      const { volume, plan, force } = await this.#placeGrowth(name, request)
      const { bricks, ...figures } = plan
      const outcome = {
        kind: 'grow',
        name,
        startedAt,
        ...figures,
        previous: new Set(volume.bricks.map(({ id }) => id)),
      } as const
      const raiseLimit = (): Promise<void> => this.#limit(name, hard => hard && hard + bySizeBytes)
      if (bricks.length === 0) {
        const warnings = ['The present bricks have room for the new size, so none was added.']
        await raiseLimit()
        return this.#finish({ ...outcome, warnings }, async () => undefined)
      }
      const grown = await new BrickChanges(this.#context).add(name, { bricks, force })
      await raiseLimit()
      const rebalances = rebalance && grown.status === 'started'
      const hint = `Existing directories use the new bricks after 'gluster volume rebalance ${name} start'.`
      const warnings = [...(grown.warnings ?? []), ...(rebalances ? [] : [hint])]
      return this.#finish({ ...outcome, warnings }, async () =>
        rebalances ? (await startRebalance(this.#context, name, {})).id : undefined,
      )
    })
  }

  /** `force`: a new brick is on a root file system. */
  async #placeGrowth(
    name: string,
    { bySizeBytes, distribute }: GrowRequest,
  ): Promise<{ volume: Volume; plan: GrowthPlan; force: boolean }> {
    const snapshot = await this.#inventory.snapshot()
    const volume = this.#context.find(name)
    const { sizeBytes: size = null, capacity } =
      snapshot.volumes.find(each => each.name === name) ?? {}
    const space = new Space(snapshot)
    const fits = distribute === undefined && size !== null && space.hasRoom(volume, bySizeBytes)
    const subvolumes = { min: distribute ?? 1, max: distribute ?? Infinity }
    const demand = { shape: shapeOf(volume), subvolumes, sizeBytes: bySizeBytes }
    const placed = fits ? [] : space.place(name, demand)
    const plan = {
      sizeBytes: (size ?? capacity?.totalBytes ?? 0) + bySizeBytes,
      bricks: placed.map(({ host, path }) => ({ host, path })),
      expectedMove: fits
        ? { share: 0, bytes: 0, bytesMax: 0 }
        : expectedMove(volume, space.filesystems(volume, placed)),
    }
    return { volume, plan, force: placed.some(({ onRoot }) => onRoot) }
  }

  /** Sets the limit of `/` to what `plan` returns for the present limit, unless that is undefined. */
  async #limit(
    name: string,
    plan: (hard: number | undefined) => number | undefined,
  ): Promise<void> {
    const context = this.#context
    const hard = plan(rootLimitOf(context.find(name))?.hard)
    if (hard === undefined) return
    await context.change(() => commitQuota(context, name, volume => withRootLimit(volume, hard)))
  }

  #serialized<T>(command: (startedAt: number) => Promise<T>): Promise<T> {
    const { env, store } = this.#context.pool
    return this.#mutex.run(async () => {
      const startedAt = env.clock.monotonic()
      await store.refresh()
      this.#inventory.invalidate()
      return command(startedAt)
    })
  }

  /** `lastStep` resolves with the id of the rebalance that it has started, if any. */
  async #finish(
    { kind, name, startedAt, sizeBytes, previous, warnings, ...estimate }: Outcome,
    lastStep: () => Promise<string | undefined>,
  ): Promise<ProvisionResult> {
    const context = this.#context
    const { env } = context.pool
    const volume = context.find(name)
    let failure: ManagementError | undefined
    const rebalanceId = await lastStep().catch((error: unknown) => {
      if (!(error instanceof ManagementError)) throw error
      const done = kind === 'grow' ? 'has its new bricks, but its rebalance' : 'was created, but'
      failure = new ManagementError(
        error.code,
        `Volume ${name} ${done} did not start: ${error.message}`,
      )
      return undefined
    })
    const elapsedMs = env.clock.monotonic() - startedAt
    const job: ProvisioningJob = {
      id: rebalanceId ?? newJobId(env, elapsedMs),
      kind,
      rebalances: rebalanceId !== undefined,
      volume: name,
      volumeId: volume.id,
      brickIds: volume.bricks
        .filter(({ id }) => !previous.has(id))
        .map(each => brickId(volume, each)),
      seconds: Math.round(elapsedMs / 1000),
      failure: failure?.message,
    }
    await context.change(async () => {
      await recordJob(context, job, sizeBytes)
      await context.apply()
    })
    if (failure !== undefined) throw failure
    return {
      volume: context.view(context.find(name)),
      sizeBytes,
      job: await jobWithId(context, job.id),
      ...estimate,
      warnings: [...warnings],
    }
  }
}

function shapeOf(volume: Volume): Shape {
  const { replicaCount, arbiterCount, disperseCount, redundancyCount } = volume
  return {
    ...(isStriped(volume) ? { stripe: stripeWidth(volume) } : {}),
    ...(isReplicated(volume) ? { replica: replicaCount } : {}),
    ...(arbiterCount > 0 ? { arbiter: arbiterCount } : {}),
    ...(disperseCount > 0 ? { disperse: disperseCount, redundancy: redundancyCount } : {}),
  }
}

/** Stores the job together with the volume's new size. */
async function recordJob(
  { pool }: CommandContext,
  job: ProvisioningJob,
  sizeBytes: number,
): Promise<void> {
  await updateSection(pool, PROVISIONED, ({ sizes, jobs }, { volumes }) => {
    const ids = new Set([...volumes.values()].map(({ id }) => id))
    const ofExisting = Object.entries(sizes).filter(([id]) => ids.has(id))
    return {
      sizes: { ...Object.fromEntries(ofExisting), [job.volumeId]: sizeBytes },
      jobs: [...jobs, job].slice(-JOBS_MAX),
    }
  })
}
