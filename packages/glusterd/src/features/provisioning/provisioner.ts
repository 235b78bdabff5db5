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
import { withRootLimit } from '../../model/changes/quota.ts'
import { updateSection } from '../../pool/sections.ts'
import { BrickChanges } from '../bricks/changes.ts'
import { type Occurrence, occurrence } from '../events/catalog.ts'
import { brickId } from '../inventory/brick-id.ts'
import type { Inventory } from '../inventory/inventory.ts'
import {
  PROVISIONED,
  PROVISIONING_JOBS_MAX,
  type ProvisioningJob,
  sizesOf,
} from '../inventory/storage-records.ts'
import { jobWithId } from '../jobs/listing.ts'
import { commitQuota, type QuotaCommands } from '../quota/commands.ts'
import { startRebalance } from '../rebalance/rebalance.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { newJobId } from '../../system/job-id.ts'
import { createVolume, startVolume } from '../volumes/lifecycle.ts'
import { type Growth, growthOf } from './growth.ts'
import { planVolume } from './plan.ts'
import { measuredMove } from './rebalance-plan.ts'

/** What a command has done by the time that its bricks exist. */
interface Outcome extends Pick<ProvisionResult, 'expectedMove'> {
  readonly kind: ProvisioningJob['kind']
  readonly name: string
  readonly startedAt: number
  readonly sizeBytes: number
  readonly bookings?: Growth['bookings']
  /** Ids of the bricks that the volume had before. */
  readonly previous: ReadonlySet<string>
  readonly warnings: readonly string[]
}

export class Provisioner {
  readonly #context: CommandContext
  readonly #inventory: Inventory
  readonly #quota: QuotaCommands
  readonly #record: (occurrences: readonly Occurrence[]) => void
  /** A placement must see the allocations of the one before it. */
  readonly #mutex = new Mutex()

  constructor(
    context: CommandContext,
    inventory: Inventory,
    quota: QuotaCommands,
    record: (occurrences: readonly Occurrence[]) => void,
  ) {
    this.#context = context
    this.#inventory = inventory
    this.#quota = quota
    this.#record = record
  }

  provision({
    start = true,
    limit = false,
    plan: reviewed,
    ...request
  }: ProvisionRequest): Promise<ProvisionResult> {
    const { name, sizeBytes } = request
    return this.#serialized(async startedAt => {
      const plan = await planVolume(this.#context, this.#inventory, request, reviewed?.bricks)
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
    const growth = await this.#serialized(() => this.#growth(name, request))
    return { ...growth.plan, expectedMove: await this.#estimate(growth) }
  }

  grow(name: string, request: GrowRequest): Promise<ProvisionResult> {
    const { bySizeBytes, rebalance = true } = request
    return this.#serialized(async startedAt => {
      const growth = await this.#growth(name, request)
      const { bricks, sizeBytes } = growth.plan
      const outcome = {
        kind: 'grow',
        name,
        startedAt,
        sizeBytes,
        bookings: growth.bookings,
        expectedMove: await this.#estimate(growth),
        previous: new Set(growth.volume.bricks.map(({ id }) => id)),
      } as const
      const grown =
        bricks.length === 0
          ? undefined
          : await new BrickChanges(this.#context).add(name, { bricks, force: growth.onRoot })
      this.#record([occurrence('VOLUME_GROW', name, { name, bytes: String(bySizeBytes) })])
      await this.#limit(name, hard => hard && hard + bySizeBytes)
      if (grown === undefined) {
        const warnings = ['The present bricks have room for the new size, so none was added.']
        return this.#finish({ ...outcome, warnings }, async () => undefined)
      }
      const rebalances = rebalance && grown.status === 'started'
      const hint = `Existing directories use the new bricks after 'gluster volume rebalance ${name} start'.`
      const warnings = [...(grown.warnings ?? []), ...(rebalances ? [] : [hint])]
      return this.#finish({ ...outcome, warnings }, async () =>
        rebalances ? (await startRebalance(this.#context, name, {})).id : undefined,
      )
    })
  }

  async #growth(name: string, request: GrowRequest): Promise<Growth> {
    const snapshot = await this.#inventory.snapshot()
    const volume = this.#context.find(name)
    const limit = await this.#quota.rootLimit(volume)
    return growthOf(snapshot, volume, limit?.hard, request)
  }

  async #estimate({ volume, plan, filesystems }: Growth): Promise<GrowthPlan['expectedMove']> {
    if (plan.bricks.length === 0) return { share: 0, bytes: 0, bytesMax: 0 }
    return measuredMove(this.#context, volume, filesystems)
  }

  /** Sets the limit of `/` to what `plan` returns for the present limit, unless that is undefined. */
  async #limit(
    name: string,
    plan: (hard: number | undefined) => number | undefined,
  ): Promise<void> {
    const context = this.#context
    const present = await this.#quota.rootLimit(context.find(name))
    const hard = plan(present?.hard)
    if (hard === undefined) return
    await context.change(() =>
      commitQuota(context, name, volume => withRootLimit(volume, hard, present?.softPercent)),
    )
    const values = { volume: name, path: '/', limit: String(hard) }
    this.#record([occurrence('QUOTA_SET_USAGE_LIMIT', name, values)])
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
    { kind, name, startedAt, sizeBytes, bookings, previous, warnings, ...estimate }: Outcome,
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
      await recordJob(context, job, { sizeBytes, bookings })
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

/** Stores the job together with the volume's new size, or with the bookings of its new bricks. */
async function recordJob(
  { pool }: CommandContext,
  job: ProvisioningJob,
  { sizeBytes, bookings }: Pick<Outcome, 'sizeBytes' | 'bookings'>,
): Promise<void> {
  await updateSection(pool, PROVISIONED, (provisioned, definition) => {
    const volumes = [...definition.volumes.values()]
    const ids = new Set(
      volumes.flatMap(each => [each.id, ...each.bricks.map(b => brickId(each, b))]),
    )
    const existing = (bytes: Record<string, number> = {}): Record<string, number> =>
      Object.fromEntries(Object.entries(bytes).filter(([id]) => ids.has(id)))
    const booked = bookings?.map((bytes, n) => [job.brickIds[n] ?? '', bytes] as const)
    return {
      sizes: existing({ ...sizesOf(provisioned), ...(!booked && { [job.volumeId]: sizeBytes }) }),
      bookings: existing({ ...provisioned.bookings, ...Object.fromEntries(booked ?? []) }),
      jobs: [...provisioned.jobs, job].slice(-PROVISIONING_JOBS_MAX),
    }
  })
}
