/**
 * Volumes as the API shows and takes them.
 */

import * as z from 'zod'
import { tagged } from './operation.ts'

/** One server's directory in a volume. */
export const brickView = z.object({
  host: z.string(),
  path: z.string(),
  /** UUID of the server. */
  peer: z.string(),
  arbiter: z.boolean(),
})
export type BrickView = z.infer<typeof brickView>

/** A key and its text; in lists the newest comes first. */
export const optionSetting = z.object({ key: z.string(), value: z.string() })
export type OptionSetting = z.infer<typeof optionSetting>

export const volumeStatus = z.enum(['created', 'started', 'stopped'])
export const volumeKind = z.enum([
  'distribute',
  'stripe',
  'replicate',
  'stripe-replicate',
  'disperse',
  'tier',
])
export const transportKind = z.enum(['tcp', 'rdma', 'tcp,rdma'])

/** A volume's definition. */
export const volumeView = z.object({
  name: z.string(),
  id: z.string(),
  kind: volumeKind,
  status: volumeStatus,
  transport: transportKind,
  /** Only after `volume secure on`. */
  secure: z.boolean().optional(),
  snapshotCount: z.number().int(),
  /** Subvolumes over which files are spread. */
  distributeCount: z.number().int(),
  /** Only for striped volumes. */
  stripeCount: z.number().int().optional(),
  replicaCount: z.number().int(),
  arbiterCount: z.number().int(),
  disperseCount: z.number().int(),
  redundancyCount: z.number().int(),
  /** Generation of the definition. */
  version: z.number().int(),
  bricks: z.array(brickView),
  options: z.array(optionSetting),
  /** In the reply to a change: for example, the servers that have not applied it yet. */
  warnings: z.array(z.string()).optional(),
})
export type VolumeView = z.infer<typeof volumeView>

/** Remarks on accepted settings, such as "has no effect". */
export const optionNotices = z.object({ notices: z.array(z.string()) })
export type OptionNotices = z.infer<typeof optionNotices>

export const volumeWithNotices = volumeView.extend(optionNotices.shape)

/** How bricks are grouped; absent members have GlusterFS's defaults. */
export const volumeShape = z.object({
  stripe: z.number().int().min(2).max(31).optional(),
  replica: z.number().int().min(2).optional(),
  arbiter: z.number().int().min(1).max(1).optional(),
  thinArbiter: z.number().int().min(1).max(1).optional(),
  disperse: z.number().int().min(3).optional(),
  redundancy: z.number().int().min(1).optional(),
})
export type VolumeShape = z.infer<typeof volumeShape>

/** A volume to create. */
export const createVolumeRequest = volumeShape.extend({
  name: z.string().min(1).max(256),
  transport: transportKind.default('tcp'),
  bricks: z.array(z.object({ host: z.string().min(1), path: z.string().startsWith('/') })).min(1),
  /** Skips the checks that GlusterFS's `force` skips. */
  force: z.boolean().default(false),
})
export type CreateVolumeRequest = z.input<typeof createVolumeRequest>

export const forceRequest = z
  .object({ force: z.boolean().default(false) })
  .default({ force: false })

/** Settings, applied in order. */
export const setOptionsRequest = z.object({ options: z.array(optionSetting) })
export type SetOptionsRequest = z.infer<typeof setOptionsRequest>

/** What a `reset` did. */
export const resetAnswer = z.object({
  message: z.string(),
  warnings: z.array(z.string()).optional(),
})

/** A row of `volume get`. */
export const optionValue = z.object({
  key: z.string(),
  /** Null: none is set and the translator has no default. */
  value: z.string().nullable(),
  /** The option is not set, and the value is the translator's default. */
  isDefault: z.boolean(),
  /** In the list of a volume's options: the translator that it configures. */
  translator: z.string().optional(),
  /** In that list: false if Ashlar stores the option without effect, or lacks its feature. */
  effective: z.boolean().optional(),
  /** In the reply to a change of the pool's options: a remark on this setting. */
  notice: z.string().optional(),
})
export type OptionValueView = z.infer<typeof optionValue>

/** A row of `volume set help`. */
export const optionHelp = z.object({
  key: z.string(),
  default: z.string().nullable(),
  description: z.string(),
})
export type OptionHelp = z.infer<typeof optionHelp>

export const renameVolumeRequest = z.object({ name: createVolumeRequest.shape.name })

export const forceQuery = z.object({ force: z.stringbool().default(false) })

export const VOLUME_OPERATIONS = tagged('volumes', {
  listVolumes: {
    method: 'GET',
    path: '/v1/volumes',
    summary: 'All volumes.',
    access: 'read-only',
    reply: z.array(volumeView),
  },
  createVolume: {
    method: 'POST',
    path: '/v1/volumes',
    summary: 'Creates a volume.',
    body: createVolumeRequest,
    status: 201,
    reply: volumeView,
  },
  getVolume: {
    method: 'GET',
    path: '/v1/volumes/:name',
    summary: 'A volume’s definition.',
    access: 'read-only',
    reply: volumeView,
  },
  deleteVolume: {
    method: 'DELETE',
    path: '/v1/volumes/:name',
    summary:
      'Deletes a stopped volume. Its bricks keep their files. `force` also deletes its snapshots.',
    query: forceQuery,
    reply: volumeView,
  },
  startVolume: {
    method: 'POST',
    path: '/v1/volumes/:name/start',
    summary: 'Starts a volume; with force also bricks that have died.',
    body: forceRequest,
    reply: volumeView,
  },
  stopVolume: {
    method: 'POST',
    path: '/v1/volumes/:name/stop',
    summary: 'Stops a volume.',
    body: forceRequest,
    reply: volumeView,
  },
  renameVolume: {
    method: 'POST',
    path: '/v1/volumes/:name/rename',
    summary: 'Renames a stopped volume.',
    body: renameVolumeRequest,
    reply: volumeView,
  },
})

export const OPTION_OPERATIONS = tagged('options', {
  listVolumeOptions: {
    method: 'GET',
    path: '/v1/volumes/:name/options',
    summary: 'Every option of a volume with its value.',
    access: 'read-only',
    reply: z.array(optionValue),
  },
  getVolumeOption: {
    method: 'GET',
    path: '/v1/volumes/:name/options/:key',
    summary: 'The value of one option.',
    access: 'read-only',
    reply: optionValue,
  },
  setVolumeOptions: {
    method: 'PATCH',
    path: '/v1/volumes/:name/options',
    summary: 'Sets options, all of them or none.',
    body: setOptionsRequest,
    reply: volumeWithNotices,
  },
  resetVolumeOptions: {
    method: 'DELETE',
    path: '/v1/volumes/:name/options',
    summary: 'Resets all options of a volume.',
    query: forceQuery,
    reply: resetAnswer,
  },
  resetVolumeOption: {
    method: 'DELETE',
    path: '/v1/volumes/:name/options/:key',
    summary: 'Resets one option.',
    query: forceQuery,
    reply: resetAnswer,
  },
  listPoolOptions: {
    method: 'GET',
    path: '/v1/options',
    summary: 'Options of the pool.',
    access: 'read-only',
    reply: z.array(optionValue),
  },
  getPoolOption: {
    method: 'GET',
    path: '/v1/options/:key',
    summary: 'One option of the pool.',
    access: 'read-only',
    reply: optionValue,
  },
  setPoolOption: {
    method: 'PATCH',
    path: '/v1/options',
    summary: 'Sets an option of the pool.',
    body: setOptionsRequest,
    reply: z.array(optionValue),
  },
  resetPoolOptions: {
    method: 'DELETE',
    path: '/v1/options',
    summary: 'Resets one option of the pool, or all.',
    query: z.object({ key: z.string().optional() }),
    reply: resetAnswer,
  },
  listOptionHelp: {
    method: 'GET',
    path: '/v1/option-help',
    summary: 'The options that can be set.',
    access: 'read-only',
    reply: z.array(optionHelp),
  },
  getOptionGroup: {
    method: 'GET',
    path: '/v1/groups/:name',
    summary: 'The settings of an option profile.',
    access: 'read-only',
    reply: z.array(optionSetting),
  },
})
