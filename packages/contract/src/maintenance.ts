/** Planned outages: the maintenance of one server, and the restart of the pool's processes. */

import * as z from 'zod'
import { jobView } from './jobs.ts'
import { tagged } from './operation.ts'

/** Why bricks of a volume should not stop now, or are not back yet. */
export const outageObstacle = z.object({
  volume: z.string(),
  /** A sentence that names the volume. */
  reason: z.string(),
  /** It goes away by itself. */
  temporary: z.boolean(),
})
export type OutageObstacle = z.infer<typeof outageObstacle>

export const maintenanceView = z.object({
  host: z.string(),
  uuid: z.string(),
  maintenance: z.boolean(),
  /** What stopping its bricks would break. */
  obstacles: z.array(outageObstacle),
  /** Outside of maintenance: the volumes whose bricks on it are not running, or not healed. */
  recovering: z.array(outageObstacle),
  warnings: z.array(z.string()).optional(),
})
export type MaintenanceView = z.infer<typeof maintenanceView>

export const maintenanceRequest = z.object({
  enabled: z.boolean(),
  /** Stop the bricks although files become unavailable. */
  force: z.boolean().default(false),
})

export const poolRestartRequest = z.object({
  /** Also restart the processes that run the installed code. */
  all: z.boolean().default(false),
})

export const MAINTENANCE_OPERATIONS = tagged('pool', {
  getMaintenance: {
    method: 'GET',
    path: '/v1/peers/:host/maintenance',
    summary:
      'Whether a server is in maintenance, whether its bricks may stop, and whether they are healed.',
    access: 'read-only',
    reply: maintenanceView,
  },
  setMaintenance: {
    method: 'PATCH',
    path: '/v1/peers/:host/maintenance',
    summary: "Stops a server's bricks if no file becomes unavailable, or starts them again.",
    body: maintenanceRequest,
    reply: maintenanceView,
  },
  startPoolRestart: {
    method: 'POST',
    path: '/v1/pool/restart',
    summary:
      'Starts a job that restarts outdated processes server by server, and waits for the heals in between.',
    body: poolRestartRequest,
    reply: jobView,
  },
  getPoolRestart: {
    method: 'GET',
    path: '/v1/pool/restart',
    summary: 'The progress of the latest restart of the pool.',
    access: 'read-only',
    reply: jobView,
  },
  stopPoolRestart: {
    method: 'POST',
    path: '/v1/pool/restart/stop',
    summary: 'Stops the restart of the pool after the current brick.',
    reply: jobView,
  },
})
