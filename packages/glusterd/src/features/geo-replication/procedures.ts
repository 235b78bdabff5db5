/** The calls between servers for geo-replication. */

import type { WorkerStatus } from '@ashlar/services'
import * as z from 'zod'
import { procedure } from '../../pool/transport/procedure.ts'

export const workerStatus: z.ZodType<WorkerStatus> = z.object({
  phase: z.enum(['initializing', 'comparing', 'history', 'following']),
  fault: z
    .object({
      kind: z.enum(['link', 'busy', 'secondary', 'bricks', 'outdated']),
      detail: z.string(),
    })
    .nullable(),
  node: z.string().nullable(),
  bricks: z.array(z.string()),
  syncedAt: z.number().nullable(),
  behindSince: z.number().nullable(),
  pending: z.object({ entries: z.number(), data: z.number(), meta: z.number() }),
  failureCount: z.number(),
  failures: z.array(z.object({ path: z.string(), reason: z.string() })),
  checkpoint: z.object({ id: z.string(), completedAt: z.number() }).nullable(),
  sentBytes: z.number(),
})

const workerReport = z.object({
  session: z.string(),
  /** This server is the one to run the worker. */
  assigned: z.boolean(),
  /** Why its process is down; null if it runs or is starting. */
  failure: z.string().nullable(),
  /** The last status of this server's worker, if it has had one. */
  status: workerStatus,
})
export type WorkerReport = z.infer<typeof workerReport>

export const GEO_WORKERS = procedure('geoWorkers', {
  request: z.object({}),
  reply: z.object({ reports: z.array(workerReport) }),
})

/** An entry in the root of one of the callee's bricks of the volume, if there is any. */
export const GEO_FIRST_ENTRY = procedure('geoFirstEntry', {
  request: z.object({ volume: z.string() }),
  reply: z.object({ name: z.string().nullable() }),
})

/** Whether one of the callee's bricks of the volume has an undo log that `promote` must apply. */
export const GEO_UNDO_LOG = procedure('geoUndoLog', {
  request: z.object({ volume: z.string() }),
  reply: z.object({ exists: z.boolean() }),
})
