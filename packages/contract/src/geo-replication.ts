/** Geo-replication: sessions that copy a volume to a secondary in another pool. */

import * as z from 'zod'
import { tagged } from './operation.ts'
import { forceQuery } from './volume.ts'

export const GEO_SESSIONS_MAX = 64
/** The target of the CONNECT request by which a worker reaches its receiver. */
export const GEO_STREAM_TARGET = 'geo-replication:1'
/** In the refusal of that request: the error's code, a blank, and its URI-encoded message. */
export const GEO_REFUSAL_HEADER = 'x-ashlar-refusal'

/** `paired`: an invitation is accepted, and `create` has not run. `foreign`: GlusterFS has left it. */
export const geoSessionState = z.enum([
  'paired',
  'created',
  'started',
  'paused',
  'stopped',
  'foreign',
])
export type GeoSessionState = z.infer<typeof geoSessionState>

/** GlusterFS's words. `Offline`: the brick is down, and its set has quorum. */
export const geoStatus = z.enum([
  'Created',
  'Initializing...',
  'Active',
  'Passive',
  'Offline',
  'Faulty',
  'Paused',
  'Stopped',
  'Foreign',
])
export type GeoStatus = z.infer<typeof geoStatus>

/** In ISO 8601. */
const time = z.string().nullable()
const warnings = z.array(z.string()).optional()

export const geoSession = z.object({
  volume: z.string(),
  /** `HOST::VOLUME`. */
  secondary: z.string(),
  secondaryId: z.string(),
  user: z.string(),
  state: geoSessionState,
  status: geoStatus,
  /** `Hybrid Crawl`: it compares the volumes. `History Crawl`: it catches up with the journal. */
  crawl: z.enum(['Hybrid Crawl', 'History Crawl', 'Changelog Crawl']).nullable(),
  /** The server that runs the worker, and the one that receives. */
  workerId: z.string().nullable(),
  secondaryNode: z.string().nullable(),
  /** The secondary has every change before this time, apart from the failures. */
  lastSynced: time,
  /** The age of the oldest change that is not replicated. Null unless the worker runs. */
  lagSeconds: z.number().nullable(),
  fault: z.object({ cause: z.string(), remedy: z.string() }).nullable(),
  /** The entries, files and attributes that the current round has not replicated yet. */
  pending: z.object({ entries: z.number(), data: z.number(), meta: z.number() }),
  failureCount: z.number(),
  /** Some of the files that have failed. They are tried again. */
  failures: z.array(z.object({ path: z.string(), reason: z.string() })),
  checkpoint: z.object({ time: z.string(), completed: time }).nullable(),
  /** Since the worker started. */
  sentBytes: z.number(),
  /** Every key, with its value or default. */
  config: z.record(z.string(), z.string()),
  bricks: z.array(
    z.object({ hostname: z.string(), path: z.string(), serverId: z.string(), status: geoStatus }),
  ),
  warnings,
})
export type GeoSession = z.infer<typeof geoSession>

export const geoSecondary = z.object({
  volume: z.string(),
  /** `receiving`: it is read-only for other clients. `promoted`: it refuses its primary. */
  state: z.enum(['invited', 'receiving', 'promoted']),
  /** With `promoted`: the rollback is running or has failed, so the volume is still read-only. */
  unfinished: z.boolean().optional(),
  /** The name of the primary volume. */
  primary: z.string().nullable(),
  warnings,
})
export type GeoSecondary = z.infer<typeof geoSecondary>

export const geoOverview = z.object({
  sessions: z.array(geoSession),
  /** The volumes of this pool that are secondaries. */
  secondaries: z.array(geoSecondary),
})
export type GeoOverview = z.infer<typeof geoOverview>

/** The text holds the secondary's addresses and authority, and the token. */
export const geoInvitation = z.object({ token: z.string().max(16_384) })
export type GeoInvitation = z.infer<typeof geoInvitation>

export const geoCommand = z.object({
  action: z.enum(['create', 'start', 'stop', 'pause', 'resume', 'delete', 'failback']),
  force: z.boolean().default(false),
  /** With `delete`: the next session reads all files, instead of trusting equal attributes. */
  resetSyncTime: z.boolean().default(false),
  /** With `create`: only shown in the status. */
  user: z.string().max(64).optional(),
})
export type GeoCommand = z.output<typeof geoCommand>

/** A null value restores the default. `checkpoint` takes `now`, a date, or seconds since 1970. */
export const geoConfigChange = z.object({
  key: z.string().max(64),
  value: z.string().max(1024).nullable(),
})
export type GeoConfigChange = z.infer<typeof geoConfigChange>

export const geoAttachRequest = z.object({
  primary: z.object({ name: z.string().max(1024), id: z.uuid() }),
  force: z.boolean(),
  /** The caller is this volume's promoted secondary. */
  failback: z.boolean(),
  /** With `failback`: the space that is used on the file systems of the caller's bricks. */
  usedBytes: z.number().optional(),
  /** The caller stores the reply's `token`. */
  acceptsToken: z.boolean().optional(),
})
export type GeoAttachRequest = z.infer<typeof geoAttachRequest>

export const geoAttachment = geoSecondary.extend({
  /** Replaces the invitation's token if the caller has displaced another primary. */
  token: z
    .string()
    .regex(/^\w{1,128}$/, 'must be 1 to 128 letters, digits or underscores')
    .optional(),
  /** The secondary is a secure volume. */
  secure: z.boolean().optional(),
})
export type GeoAttachment = z.infer<typeof geoAttachment>

/** `name` is that of the primary's snapshot, which the secondary now equals. */
export const geoSnapshotRequest = z.object({ name: z.string().max(255), id: z.uuid() })
export type GeoSnapshotRequest = z.infer<typeof geoSnapshotRequest>

export const GEO_OPERATIONS = tagged('geo-replication', {
  getGeoReplication: {
    method: 'GET',
    path: '/v1/geo-replication',
    summary: 'The sessions with their status, and the secondaries in this pool.',
    access: 'read-only',
    query: z.object({ volume: z.string().optional() }),
    reply: geoOverview,
  },
  inviteGeoPrimary: {
    method: 'POST',
    path: '/v1/volumes/:name/geo-replication/invite',
    summary: 'Lets a primary send to this volume. An earlier invitation becomes invalid.',
    reply: geoInvitation,
  },
  revokeGeoInvitation: {
    method: 'POST',
    path: '/v1/volumes/:name/geo-replication/revoke',
    summary: 'Makes the invitation of this volume invalid.',
    reply: geoSecondary,
  },
  promoteGeoSecondary: {
    method: 'POST',
    path: '/v1/volumes/:name/geo-replication/promote',
    summary:
      'Refuses the primary, rolls back partly written files, and makes the secondary writable. `force` goes on if the rollback fails.',
    query: forceQuery,
    reply: geoSecondary,
  },
  acceptGeoInvitation: {
    method: 'POST',
    path: '/v1/volumes/:name/geo-replication/sessions/:secondary/accept',
    summary: 'Pairs the volume with the secondary `HOST::VOLUME`.',
    body: geoInvitation,
    reply: geoSession,
  },
  commandGeoSession: {
    method: 'POST',
    path: '/v1/volumes/:name/geo-replication/sessions/:secondary',
    summary: 'Creates, starts, stops, pauses, resumes or deletes a session, or fails back.',
    body: geoCommand,
    reply: geoSession,
  },
  configureGeoSession: {
    method: 'PATCH',
    path: '/v1/volumes/:name/geo-replication/sessions/:secondary',
    summary: 'Changes a setting of a session, or sets its checkpoint.',
    body: geoConfigChange,
    reply: geoSession,
  },
  attachGeoPrimary: {
    method: 'POST',
    path: '/v1/geo-replication/attach',
    summary:
      'Called by a primary, with the token of an invitation: makes the volume its secondary.',
    access: 'public',
    bodyBytesMax: 4096,
    body: geoAttachRequest,
    reply: geoAttachment,
  },
  snapshotGeoSecondary: {
    method: 'POST',
    path: '/v1/geo-replication/snapshot',
    summary:
      'Called by a primary, with the token of an invitation: takes a snapshot of its secondary.',
    access: 'public',
    bodyBytesMax: 4096,
    body: geoSnapshotRequest,
    reply: geoSecondary,
  },
})
