/**
 * The inventory: the pool, its servers, volumes and bricks, with lasting ids, capacity and health.
 * Replies come from a snapshot, and state its age.
 */

import * as z from 'zod'
import { API_LIMITS } from './access.ts'
import { health, healthState } from './health.ts'
import { tagged } from './operation.ts'
import { refillProgress } from './refill.ts'
import { volumeStatus } from './volume.ts'

/** The nine volume types. An arbiter volume is a replicate type with an `arbiterCount` of 1. */
export const volumeType = z.enum([
  'distribute',
  'replicate',
  'distributed-replicate',
  'disperse',
  'distributed-disperse',
  'stripe',
  'distributed-stripe',
  'striped-replicate',
  'distributed-striped-replicate',
])
export type VolumeType = z.infer<typeof volumeType>

/** In bytes. Used space is that of the file systems, including files outside the bricks. */
export const capacity = z.object({
  totalBytes: z.number(),
  usedBytes: z.number(),
  freeBytes: z.number(),
})
export type Capacity = z.infer<typeof capacity>

export const inventoryBrick = z.object({
  /** A UUID. It survives restarts and a rename of the volume; a replacement brick has a new one. */
  id: z.string(),
  /** `HOST:/PATH`. */
  name: z.string(),
  host: z.string(),
  path: z.string(),
  serverId: z.string(),
  volume: z.string(),
  volumeId: z.string(),
  /** Index of its set in the volume. */
  set: z.number().int(),
  arbiter: z.boolean(),
  /** `stopped`: its volume is not started. `unknown`: its server does not reply. */
  state: z.enum(['online', 'offline', 'stopped', 'unknown']),
  pid: z.number().int().nullable(),
  port: z.number().int().nullable(),
  /** Of its whole file system. The last known figures if it is unreachable; null if there are none. */
  capacity: capacity.nullable(),
  /** Entries in its heal index, counted up to 10,000; null if unknown or without redundancy. */
  pendingHeals: z.number().int().nullable(),
  /** An estimate of the bytes that those heals have left. Absent if there are none or more than 1,000. */
  healBytesLeft: z.number().optional(),
  /** Present while self-heal refills it. */
  refill: refillProgress.optional(),
  health,
})
export type InventoryBrick = z.infer<typeof inventoryBrick>

/** A replica set or a disperse set; a single brick in a volume without redundancy. */
export const inventorySet = z.object({
  /** The name of its translator, such as `VOLUME-replicate-0`. */
  name: z.string(),
  /** Index of the child of distribute that it belongs to. The sets of a stripe share one. */
  subvolume: z.number().int(),
  /** Enough of its bricks are online for reads and writes. */
  available: z.boolean(),
  /** Usable space. */
  capacity: capacity.nullable(),
  bricks: z.array(inventoryBrick),
})
export type InventorySet = z.infer<typeof inventorySet>

/** A volume's WORM settings. */
export const retention = z.object({
  /** No file can be changed, renamed or deleted. */
  volume: z.boolean(),
  /** The retention of single files; null if it is off. */
  files: z
    .object({
      mode: z.enum(['relax', 'enterprise']),
      periodSeconds: z.number(),
      autoCommitSeconds: z.number(),
      /** A file can be deleted after its retention. */
      deletable: z.boolean(),
    })
    .nullable(),
})
export type Retention = z.infer<typeof retention>

export const inventoryVolume = z.object({
  id: z.string(),
  name: z.string(),
  type: volumeType,
  status: volumeStatus,
  distributeCount: z.number().int(),
  stripeCount: z.number().int(),
  replicaCount: z.number().int(),
  arbiterCount: z.number().int(),
  disperseCount: z.number().int(),
  redundancyCount: z.number().int(),
  /** Usable space, after redundancy; null while a set's capacity is unknown. */
  capacity: capacity.nullable(),
  /** The size that it was provisioned or grown to; null if it was created from given bricks. */
  sizeBytes: z.number().nullable(),
  /** Present if `/` has a limit on its bytes. The usage is null while it is unknown. */
  quota: z.object({ limitBytes: z.number(), usedBytes: z.number().nullable() }).optional(),
  /** Only while WORM is on. */
  retention: retention.optional(),
  /** The entries in the largest heal index of each set, summed over the sets. */
  pendingHeals: z.number().int(),
  /** Entries that the self-heal daemons found in split-brain in their latest sweeps. */
  splitBrains: z.number().int(),
  sets: z.array(inventorySet),
  health,
})
export type InventoryVolume = z.infer<typeof inventoryVolume>

export const inventoryServer = z.object({
  /** Its UUID. */
  id: z.string(),
  hostname: z.string(),
  /** It has served this request. */
  local: z.boolean(),
  connected: z.boolean(),
  /** Its bricks are stopped on purpose. */
  maintenance: z.boolean(),
  /** Of Ashlar; null if unknown. */
  version: z.string().nullable(),
  /** Of the file systems below its bricks and its registered storage, each counted once. */
  capacity,
  bricks: z.number().int(),
  bricksOnline: z.number().int(),
  /** Those of volumes that are not started. */
  bricksStopped: z.number().int(),
  health,
})
export type InventoryServer = z.infer<typeof inventoryServer>

/** Milliseconds since the servers were queried. */
const age = { ageMs: z.number().int() }

/** Problems listed for the pool, causes before consequences. `counts.problems` has their full number. */
export const POOL_PROBLEMS_MAX = 50

export const inventoryPool = z.object({
  /** A UUID, assigned when the API is first enabled or first given a token or storage. */
  id: z.string().nullable(),
  /** The port of glusterd, from which clients fetch their volfiles. */
  port: z.number().int(),
  /** Changes can be committed. */
  quorum: z.boolean(),
  /** Raw space: the sum over the servers. */
  capacity,
  counts: z.object({
    servers: z.number().int(),
    serversConnected: z.number().int(),
    volumes: z.number().int(),
    volumesStarted: z.number().int(),
    volumesHealthy: z.number().int(),
    bricks: z.number().int(),
    bricksOnline: z.number().int(),
    /** Those of volumes that are not started. */
    bricksStopped: z.number().int(),
    problems: z.number().int(),
    /** The problems that do not follow from another. */
    causes: z.number().int(),
  }),
  health,
  ...age,
})
export type InventoryPool = z.infer<typeof inventoryPool>

export const pageQuery = z.object({
  offset: z.coerce.number().int().min(0).default(0),
  limit: z.coerce.number().int().min(1).max(API_LIMITS.pageSize).default(100),
  /** Part of the name, in any case. */
  search: z.string().max(256).optional(),
  health: healthState.optional(),
})
export type PageQuery = z.infer<typeof pageQuery>

export const brickPageQuery = pageQuery.extend({
  /** Name or id. */
  volume: z.string().optional(),
  serverId: z.string().optional(),
})

/** `total` counts all matches. Pages of one `generation` list the same objects in the same order. */
function page<S extends z.ZodType>(item: S) {
  return z.object({
    items: z.array(item),
    total: z.number().int(),
    generation: z.number().int(),
    ...age,
  })
}

export const serverPage = page(inventoryServer)
export type ServerPage = z.infer<typeof serverPage>
export const volumePage = page(inventoryVolume)
export type VolumePage = z.infer<typeof volumePage>
export const brickPage = page(inventoryBrick)
export type BrickPage = z.infer<typeof brickPage>

export const volumeSnapshot = inventoryVolume.extend(age)
export type VolumeSnapshot = z.infer<typeof volumeSnapshot>

export const INVENTORY_OPERATIONS = tagged('inventory', {
  getInventoryPool: {
    method: 'GET',
    path: '/v1/inventory/pool',
    summary: 'The id, capacity, counts and worst problems of the pool.',
    access: 'read-only',
    reply: inventoryPool,
  },
  listInventoryServers: {
    method: 'GET',
    path: '/v1/inventory/servers',
    summary: 'Servers with their capacity and health.',
    access: 'read-only',
    query: pageQuery,
    reply: serverPage,
  },
  listInventoryVolumes: {
    method: 'GET',
    path: '/v1/inventory/volumes',
    summary: 'Volumes with their usable space, health, and bricks by set.',
    access: 'read-only',
    query: pageQuery,
    reply: volumePage,
  },
  getInventoryVolume: {
    method: 'GET',
    path: '/v1/inventory/volumes/:id',
    summary: 'One volume, by its id or name.',
    access: 'read-only',
    reply: volumeSnapshot,
  },
  listInventoryBricks: {
    method: 'GET',
    path: '/v1/inventory/bricks',
    summary: 'Bricks with their state, capacity and health.',
    access: 'read-only',
    query: brickPageQuery,
    reply: brickPage,
  },
})
