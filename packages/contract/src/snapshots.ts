/** Snapshots: read-only points in time of a volume, their schedules, and restores and clones. */

import * as z from 'zod'
import { poolJob } from './jobs.ts'
import { tagged } from './operation.ts'
import { forceQuery, volumeView } from './volume.ts'

/** GlusterFS's limits. */
export const SNAPSHOTS_MAX = 256
export const SNAPSHOT_NAME_LENGTH_MAX = 255
export const SNAPSHOT_DESCRIPTION_LENGTH_MAX = 1024

export const SNAPSHOT_DEADLINE_SECONDS_MAX = 7 * 86_400

/** `btrfs` and `reflink` share unchanged data with the brick. `copy` shares none. */
export const snapshotMethod = z.enum(['btrfs', 'reflink', 'copy'])
export type SnapshotMethodName = z.infer<typeof snapshotMethod>

/** Periods begin in UTC, and a week on Monday. */
export const snapshotPeriod = z.enum(['hourly', 'daily', 'weekly', 'monthly'])
export type SnapshotPeriod = z.infer<typeof snapshotPeriod>

const warnings = z.array(z.string()).optional()
/** The job fails and is undone if it takes longer. */
const deadlineSeconds = z.number().int().min(1).max(SNAPSHOT_DEADLINE_SECONDS_MAX).optional()

export const snapshotView = z.object({
  name: z.string(),
  id: z.string(),
  /** The current name of the volume, and its id. A foreign snapshot has only the name. */
  volume: z.string(),
  volumeId: z.string().nullable(),
  description: z.string(),
  /** The point in time, in ISO 8601. */
  created: z.string(),
  /** `foreign`: an LVM snapshot that GlusterFS has left. Ashlar only lists it. */
  state: z.enum(['creating', 'ready', 'foreign']),
  /** It can be mounted as `/snaps/NAME/VOLUME`, and shows in `.snaps`. */
  active: z.boolean(),
  /** False if bricks have left the volume without which some of its files are lost, or with `omitted`. */
  complete: z.boolean(),
  /** The files that its bricks could not include in full, with the first ten. */
  omitted: z
    .object({
      count: z.number().int(),
      files: z.array(z.object({ path: z.string(), reason: z.string() })),
    })
    .optional(),
  /** Some of its bricks lack it or files of it, so it has less redundancy than its volume. */
  degraded: z.boolean().optional(),
  /** Those that its bricks use. */
  methods: z.array(snapshotMethod),
  /** How long writers waited for it. */
  pauseMs: z.number().nullable(),
  /** A schedule has taken it, and will delete it. */
  scheduled: z.boolean(),
  warnings,
})
export type SnapshotView = z.infer<typeof snapshotView>

export const snapshotAllowance = z.object({
  volume: z.string(),
  count: z.number().int(),
  /** The volume's own limit, and the lower of it and the pool's. */
  hardLimit: z.number().int(),
  effectiveHardLimit: z.number().int(),
  effectiveSoftLimit: z.number().int(),
})
export type SnapshotAllowance = z.infer<typeof snapshotAllowance>

export const snapshotList = z.object({
  /** Oldest first. */
  snapshots: z.array(snapshotView),
  volumes: z.array(snapshotAllowance),
})
export type SnapshotList = z.infer<typeof snapshotList>

export const snapshotBrickStatus = z.object({
  /** `HOST:/PATH` of the snapshot's directory. */
  brick: z.string(),
  /** `missing`: the brick does not have the snapshot. `unknown`: its server does not reply. */
  state: z.enum(['present', 'missing', 'unknown']),
  /** The brick lacks the current state of some files, and serves the others. */
  stale: z.boolean().optional(),
  method: snapshotMethod.nullable(),
  running: z.boolean(),
  pid: z.number().int().nullable(),
  /** The space that deleting the snapshot would free. Null if unknown. */
  heldBytes: z.number().nullable(),
  /** That figure is extrapolated from a sample of the files. */
  estimated: z.boolean(),
  /** With the newest scheduled snapshot: the space of the schedule's spare tree, if there is one. */
  spareBytes: z.number().optional(),
})
export type SnapshotBrickStatus = z.infer<typeof snapshotBrickStatus>

export const snapshotStatus = snapshotView.extend({
  bricks: z.array(snapshotBrickStatus),
  /** Its running jobs. */
  jobs: z.array(poolJob).optional(),
})
export type SnapshotStatus = z.infer<typeof snapshotStatus>

/** In usable space, as the volume's capacity. Null: no brick of some set could be measured. */
export const snapshotSpace = z.object({
  volume: z.string(),
  /** The space that deleting all snapshots of the volume would free. */
  heldBytes: z.number().nullable(),
  /** The figures are extrapolated from a sample of the files. */
  estimated: z.boolean(),
  /** Oldest first. `freedBytes` is for deleting that snapshot and all older ones. */
  snapshots: z.array(z.object({ name: z.string(), freedBytes: z.number().nullable() })),
})
export type SnapshotSpace = z.infer<typeof snapshotSpace>

export const createSnapshotRequest = z.object({
  name: z.string().max(SNAPSHOT_NAME_LENGTH_MAX),
  /** Appends `_GMT-YYYY.MM.DD-HH.MM.SS` to the name. */
  timestamp: z.boolean().default(false),
  description: z.string().max(SNAPSHOT_DESCRIPTION_LENGTH_MAX).default(''),
  /** Leaves out a running brick that fails, as for lack of space, if its set keeps its quorum. Accepts omitted files. */
  force: z.boolean().default(false),
  /** False replies before the bricks copy. The snapshot's id is also that of its job. */
  wait: z.boolean().default(true),
  deadlineSeconds,
})
export type CreateSnapshotRequest = z.output<typeof createSnapshotRequest>

export const snapshotConfigChange = z.object({
  /** Sets the hard limit of this volume instead of the pool's. */
  volume: z.string().optional(),
  /** Snapshots for each volume. */
  hardLimit: z.number().int().min(1).max(SNAPSHOTS_MAX).optional(),
  softLimitPercent: z.number().int().min(1).max(100).optional(),
  /** Above the soft limit, a new snapshot deletes the oldest. */
  autoDelete: z.boolean().optional(),
  activateOnCreate: z.boolean().optional(),
})
export type SnapshotConfigChange = z.infer<typeof snapshotConfigChange>

export const snapshotConfig = snapshotConfigChange
  .omit({ volume: true })
  .required()
  .extend({ volumes: z.array(snapshotAllowance) })
export type SnapshotConfig = z.infer<typeof snapshotConfig>

/** The volumes whose schedules or new snapshots a change would harm. */
export const snapshotConfigPlan = z.object({ warnings: z.array(z.string()) })

/** For each period, the number of snapshots to keep. */
export const snapshotRetention = z.partialRecord(
  snapshotPeriod,
  z.number().int().min(1).max(SNAPSHOTS_MAX),
)
export type SnapshotRetention = z.infer<typeof snapshotRetention>

export const snapshotSchedule = z.object({
  volume: z.string(),
  keep: snapshotRetention,
  /** When the latest scheduled snapshot was due, and when the next one is or was. */
  last: z.string().nullable(),
  next: z.string(),
  /** Why the latest attempt failed; null if it succeeded. */
  failure: z.string().nullable(),
  /** In the reply to a change: the existing snapshots that the new counts do not keep. */
  deletes: z.array(z.string()).optional(),
  warnings,
})
export type SnapshotSchedule = z.infer<typeof snapshotSchedule>

const ofVolume = z.object({ volume: z.string().optional() })

export const activateSnapshotRequest = z.object({ force: z.boolean().default(false) })

export const cloneSnapshotRequest = z.object({ name: z.string().max(256), deadlineSeconds })

export const snapshotScheduleRequest = z.object({ keep: snapshotRetention })

export const SNAPSHOT_OPERATIONS = tagged('snapshots', {
  listSnapshots: {
    method: 'GET',
    path: '/v1/snapshots',
    summary: 'The snapshots of the pool, or of one volume.',
    access: 'read-only',
    query: ofVolume,
    reply: snapshotList,
  },
  getSnapshotStatus: {
    method: 'GET',
    path: '/v1/snapshots/:snapshot',
    summary: 'A snapshot, with the method and the space on each brick.',
    access: 'read-only',
    reply: snapshotStatus,
  },
  getSnapshotSpace: {
    method: 'GET',
    path: '/v1/volumes/:name/snapshot-space',
    summary:
      "Measures what a volume's snapshots hold together, and what deleting the oldest would free.",
    access: 'read-only',
    reply: snapshotSpace,
  },
  createSnapshot: {
    method: 'POST',
    path: '/v1/volumes/:name/snapshots',
    summary: 'Takes a snapshot. The work continues if the caller disconnects.',
    body: createSnapshotRequest,
    status: 201,
    reply: snapshotView,
  },
  activateSnapshot: {
    method: 'POST',
    path: '/v1/snapshots/:snapshot/activate',
    summary: 'Serves a snapshot. With `force`, also one that lacks files.',
    body: activateSnapshotRequest,
    reply: snapshotView,
  },
  deactivateSnapshot: {
    method: 'POST',
    path: '/v1/snapshots/:snapshot/deactivate',
    summary: 'Stops serving a snapshot.',
    reply: snapshotView,
  },
  restoreSnapshot: {
    method: 'POST',
    path: '/v1/snapshots/:snapshot/restore',
    summary: 'Returns the stopped volume to the snapshot, and discards all later changes.',
    query: forceQuery,
    reply: volumeView,
  },
  cloneSnapshot: {
    method: 'POST',
    path: '/v1/snapshots/:snapshot/clone',
    summary: 'Creates a writable volume from a snapshot.',
    body: cloneSnapshotRequest,
    status: 201,
    reply: volumeView,
  },
  deleteSnapshot: {
    method: 'DELETE',
    path: '/v1/snapshots/:snapshot',
    summary: 'Deletes a snapshot, or cancels its creation.',
    reply: snapshotView,
  },
  getSnapshotConfig: {
    method: 'GET',
    path: '/v1/snapshot-config',
    summary: 'The limits and switches of snapshots.',
    access: 'read-only',
    query: ofVolume,
    reply: snapshotConfig,
  },
  planSnapshotConfig: {
    method: 'POST',
    path: '/v1/snapshot-config/plan',
    summary: 'Previews the harm that new limits would do to schedules and snapshots.',
    audited: false,
    body: snapshotConfigChange,
    reply: snapshotConfigPlan,
  },
  setSnapshotConfig: {
    method: 'PATCH',
    path: '/v1/snapshot-config',
    summary: 'Changes the limits and switches of snapshots.',
    body: snapshotConfigChange,
    reply: snapshotConfig,
  },
  listSnapshotSchedules: {
    method: 'GET',
    path: '/v1/snapshot-schedules',
    summary: 'The schedules of the pool, or of one volume.',
    access: 'read-only',
    query: ofVolume,
    reply: z.array(snapshotSchedule),
  },
  setSnapshotSchedule: {
    method: 'POST',
    path: '/v1/volumes/:name/snapshot-schedule',
    summary: "Replaces the volume's schedule. Scheduled snapshots beyond the counts are deleted.",
    body: snapshotScheduleRequest,
    reply: snapshotSchedule,
  },
  planSnapshotSchedule: {
    method: 'POST',
    path: '/v1/volumes/:name/snapshot-schedule/plan',
    summary: 'Previews a schedule, and the snapshots that it would delete.',
    audited: false,
    body: snapshotScheduleRequest,
    reply: snapshotSchedule,
  },
  deleteSnapshotSchedule: {
    method: 'DELETE',
    path: '/v1/volumes/:name/snapshot-schedule',
    summary: "Ends the volume's schedule. Its snapshots stay.",
    reply: snapshotSchedule,
  },
})
