/**
 * The pool as the API shows and changes it.
 */

import { z } from 'zod'

/** A host name or address of the server to add. */
export const probeRequest = z.object({ host: z.string().min(1).max(255) })

export const probeResult = z.object({
  /** `known`: it was a member already. `localhost`: it is this server. */
  outcome: z.enum(['joined', 'known', 'localhost']),
  uuid: z.string(),
  message: z.string(),
})
export type ProbeResult = z.infer<typeof probeResult>

/** Without `volume`, all volumes. */
export const syncRequest = z.object({ host: z.string().min(1), volume: z.string().optional() })

export const poolView = z.object({
  /** What orders changes. `takeover`: nothing, until all servers of a GlusterFS pool run Ashlar. */
  store: z.enum(['files', 'takeover', 'managed-etcd', 'external-etcd']),
  /** 0 for a single server; raised by each recovery. */
  epoch: z.number().int(),
  /** Of this server's copy of the definition. */
  generation: z.number().int(),
  /** Changes can be committed from this server. */
  quorum: z.boolean(),
  /** This server comes last. */
  servers: z.array(
    z.object({
      uuid: z.string(),
      hostname: z.string(),
      connected: z.boolean(),
      /** Its part in etcd; null if etcd is not used or has no quorum. */
      role: z.enum(['voter', 'learner', 'client']).nullable(),
      /** As of its last heartbeat. */
      generation: z.number().int().nullable(),
    }),
  ),
  /** Each in a sentence, with the remedy. */
  problems: z.array(z.string()),
})
export type PoolView = z.infer<typeof poolView>
