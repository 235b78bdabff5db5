/** The present load of a volume, by client and by brick. */

import * as z from 'zod'
import { tagged } from './operation.ts'

export const ACTIVITY_SECONDS_MAX = 10

/** As the bricks see it: a write to three replicas counts three times. Bytes include the protocol's headers. */
const load = z.object({
  operationsPerSecond: z.number(),
  /** Sent to clients, and received from them. */
  readBytesPerSecond: z.number(),
  writtenBytesPerSecond: z.number(),
  /** The mean time of an operation inside a brick, without waits for locks. Null if there was none. */
  latencyMs: z.number().nullable(),
  /** Operations that had no reply at the end of the sample. */
  pending: z.number().int(),
})
export type Load = z.infer<typeof load>

/** One process, over all its connections. */
export const clientActivity = load.extend({
  /** The same until the process ends. */
  id: z.string(),
  /** The host name and the pid that the client states. Null if it states none. */
  host: z.string().nullable(),
  pid: z.number().int().nullable(),
  /** Without the port. */
  address: z.string(),
  /** `fuse` for a mount, `gfapi` for a library, or a daemon such as `glustershd`. */
  process: z.string(),
  /** The name in its verified certificate. Absent without TLS. */
  certificateName: z.string().optional(),
})
export type ClientActivity = z.infer<typeof clientActivity>

export const brickActivity = load.extend({ host: z.string(), path: z.string() })
export type BrickActivity = z.infer<typeof brickActivity>

export const volumeActivity = z.object({
  volume: z.string(),
  seconds: z.number(),
  /** The busiest first: by the time that the bricks have spent on each. */
  clients: z.array(clientActivity),
  /** In the volume's order. `warnings` names those that are missing. */
  bricks: z.array(brickActivity),
  warnings: z.array(z.string()).optional(),
})
export type VolumeActivity = z.infer<typeof volumeActivity>

export const ACTIVITY_OPERATIONS = tagged('diagnostics', {
  getVolumeActivity: {
    method: 'GET',
    path: '/v1/volumes/:name/activity',
    summary:
      'Measures the operations, bytes and latency of each client and brick for some seconds.',
    access: 'read-only',
    query: z.object({
      seconds: z.coerce.number().int().min(1).max(ACTIVITY_SECONDS_MAX).default(2),
    }),
    reply: volumeActivity,
  },
})
