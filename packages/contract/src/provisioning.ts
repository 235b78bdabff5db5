/**
 * Provisioning: directories registered as storage, and volumes whose bricks the pool chooses. A
 * size guides placement. Without `limit`, a volume can fill the file systems of its bricks.
 */

import * as z from 'zod'
import { brickPlace } from './bricks.ts'
import { capacity, volumeType } from './inventory.ts'
import { poolJob } from './jobs.ts'
import { tagged } from './operation.ts'
import { volumeView } from './volume.ts'

export const registerStorageRequest = brickPlace.extend({
  /** Accept a directory on the root file system. */
  force: z.boolean().default(false),
})
export type RegisterStorageRequest = z.input<typeof registerStorageRequest>

/** A directory below which the pool may create bricks. */
export const storageView = z.object({
  id: z.string(),
  serverId: z.string(),
  host: z.string(),
  path: z.string(),
  /** Its server replies and the directory is accessible, with its disk mounted. */
  online: z.boolean(),
  /** Of its file system; the last known figures while it is not online. */
  capacity: capacity.nullable(),
  /** The share of the sizes of provisioned volumes that falls on its file system. */
  allocatedBytes: z.number(),
  /** For new bricks: the free or the unallocated space, whichever is less. */
  availableBytes: z.number(),
  bricks: z.number().int(),
})
export type StorageView = z.infer<typeof storageView>

const sizeBytes = z.number().int().min(1)
const sets = z.number().int().min(1).max(256)

/** A count that does not apply to the type is rejected. */
const topology = z.object({
  type: volumeType,
  /** Default 3. */
  replica: z.number().int().min(2).max(16).optional(),
  /** With `replica` 3: the third brick of each set holds no data. */
  arbiter: z.number().int().min(1).max(1).optional(),
  /** Bricks of a set, redundancy included. Default 3. */
  disperse: z.number().int().min(3).max(31).optional(),
  /** Default 1, or 2 for six bricks and more. */
  redundancy: z.number().int().min(1).optional(),
  /** Default 2. */
  stripe: z.number().int().min(2).max(31).optional(),
  /** Children of distribute. Default: the fewest that hold the size; 2 or more if `distributed-`. */
  distribute: sets.optional(),
})
export type Topology = z.infer<typeof topology>

const name = z.string().min(1).max(256)

/** Enable quota, with the size as the limit of `/`. Growing the volume raises that limit. */
const limit = z.boolean().default(false)
const bricks = z.array(brickPlace).max(1024)

export const provisionRequest = topology.extend({
  name,
  /** Usable bytes. */
  sizeBytes,
  start: z.boolean().default(true),
  limit,
  /** From a preview. The volume gets these bricks, or the request fails with PLAN_OUTDATED. */
  plan: z.object({ bricks }).optional(),
})
export type ProvisionRequest = z.input<typeof provisionRequest>

/** Either `sizeBytes`, for the pool to choose the bricks, or `bricks`, in the volume's order. */
export const planRequest = topology.extend({
  name,
  sizeBytes: sizeBytes.optional(),
  /** Only with `sizeBytes`. */
  limit,
  bricks: bricks.min(1).optional(),
})
export type PlanRequest = z.input<typeof planRequest>

export const plannedBrick = brickPlace.extend({
  serverId: z.string(),
  set: z.number().int(),
  arbiter: z.boolean(),
  /** Of its file system; null if its server does not reply. */
  freeBytes: z.number().nullable(),
})
export type PlannedBrick = z.infer<typeof plannedBrick>

/** A preview. Nothing is created or reserved. */
export const volumePlan = z.object({
  name: z.string(),
  type: volumeType,
  /** With `name` and `bricks`, the body of `POST /v1/volumes`. */
  shape: z.object({
    stripe: z.number().int().optional(),
    replica: z.number().int().optional(),
    arbiter: z.number().int().optional(),
    disperse: z.number().int().optional(),
    redundancy: z.number().int().optional(),
  }),
  distributeCount: z.number().int(),
  bricks: z.array(plannedBrick),
  /**
   * What the volume could store now, after redundancy and within its quota. Null if a server does
   * not reply.
   */
  usableBytes: z.number().nullable(),
  /** How many may fail, whichever they are, while every file stays readable and writable. */
  tolerates: z.object({ bricks: z.number().int(), servers: z.number().int() }),
  /** What may fail, in a sentence. */
  summary: z.string(),
  warnings: z.array(z.string()),
})
export type VolumePlan = z.infer<typeof volumePlan>

export const growRequest = z.object({
  /** Usable bytes to add. */
  bySizeBytes: sizeBytes,
  /** Children of distribute to add. Default: none if the present bricks have room, else the fewest. */
  distribute: sets.optional(),
  /** Start a rebalance if bricks were added. */
  rebalance: z.boolean().default(true),
  /** From a preview. The growth has this result, or the request fails with PLAN_OUTDATED. */
  plan: z.object({ sizeBytes: z.number(), bricks, limitBytes: z.number().optional() }).optional(),
})
export type GrowRequest = z.input<typeof growRequest>

/** What a rebalance is expected to move. */
export const expectedMove = z.object({
  /** Of the volume's data, from 0 to 1. */
  share: z.number(),
  /** Usable bytes. */
  bytes: z.number(),
  /** If one directory holds all the data. */
  bytesMax: z.number(),
  /** The volume could not be measured in time, so all data on its disks counts as its own. */
  upperBound: z.boolean().optional(),
})
export type ExpectedMove = z.infer<typeof expectedMove>

/** A preview. Nothing is created or reserved. */
export const growthPlan = z.object({
  /** The volume's new size, or its new capacity if it was created from given bricks. */
  sizeBytes: z.number(),
  /** None if the present bricks have room. */
  bricks: z.array(brickPlace),
  /** The new limit of `/`, if the volume has one. */
  limitBytes: z.number().optional(),
  /** The volume's capacity afterwards, within its quota; null if the size of a brick is unknown. */
  capacityBytes: z.number().nullable(),
  /** Null if the size of a brick is unknown. */
  expectedMove: expectedMove.nullable(),
})
export type GrowthPlan = z.infer<typeof growthPlan>

export const rebalancePlanRequest = z.object({
  /** Whole subvolumes that would be added first. */
  bricks: bricks.default([]),
})

/** A preview. Nothing is changed. */
export const rebalancePlan = z.object({
  /** Null if too little is known about the bricks. */
  expectedMove: expectedMove.nullable(),
})
export type RebalancePlan = z.infer<typeof rebalancePlan>

/** `job.created` has the ids. The job has completed, unless it is a growth that still rebalances. */
export const provisionResult = z.object({
  volume: volumeView,
  sizeBytes: z.number(),
  job: poolJob,
  /** Of a growth, as in its plan. */
  expectedMove: expectedMove.nullable().optional(),
  warnings: z.array(z.string()),
})
export type ProvisionResult = z.infer<typeof provisionResult>

export const PROVISIONING_OPERATIONS = tagged('provisioning', {
  planVolume: {
    method: 'POST',
    path: '/v1/volumes/plan',
    summary: 'Previews the bricks, the usable space and the fault tolerance of a new volume.',
    // It changes nothing, but it resolves hosts and inspects paths that the caller chooses.
    audited: false,
    body: planRequest,
    reply: volumePlan,
  },
  provisionVolume: {
    method: 'POST',
    path: '/v1/volumes/provision',
    summary:
      'Creates and starts a volume on registered storage. With `limit`, the size is a quota.',
    body: provisionRequest,
    status: 201,
    reply: provisionResult,
  },
  planGrowth: {
    method: 'POST',
    path: '/v1/volumes/:name/grow/plan',
    summary: 'Previews the bricks that a growth adds, and the data that its rebalance moves.',
    audited: false,
    body: growRequest,
    reply: growthPlan,
  },
  growVolume: {
    method: 'POST',
    path: '/v1/volumes/:name/grow',
    summary: 'Raises the size of a volume. If its bricks lack the room, adds sets and rebalances.',
    body: growRequest,
    reply: provisionResult,
  },
  planRebalance: {
    method: 'POST',
    path: '/v1/volumes/:name/rebalance/plan',
    summary: 'Estimates the data that a rebalance moves, now or after adding the given bricks.',
    audited: false,
    body: rebalancePlanRequest,
    reply: rebalancePlan,
  },
  listStorage: {
    method: 'GET',
    path: '/v1/storage',
    summary: 'The directories in which the pool may create bricks.',
    access: 'read-only',
    reply: z.array(storageView),
  },
  registerStorage: {
    method: 'POST',
    path: '/v1/storage',
    summary: 'Registers an existing directory of a server as storage.',
    body: registerStorageRequest,
    status: 201,
    reply: storageView,
  },
  unregisterStorage: {
    method: 'DELETE',
    path: '/v1/storage/:id',
    summary: 'Creates no further bricks in a directory. Its bricks stay in use.',
    reply: storageView,
  },
})
