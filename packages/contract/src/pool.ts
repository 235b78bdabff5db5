/**
 * The pool as the API shows and changes it.
 */

import * as z from 'zod'
import { tagged } from './operation.ts'
import { peerView } from './status.ts'
import { forceQuery, forceRequest } from './volume.ts'

/** A host name or address of the server to add. */
export const probeRequest = z.object({ host: z.string().min(1).max(255) })

export const probeResult = z.object({
  /** `known`: it was a member already. `localhost`: it is this server. */
  outcome: z.enum(['joined', 'known', 'localhost']),
  uuid: z.string(),
  message: z.string(),
  warnings: z.array(z.string()).optional(),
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

export const POOL_OPERATIONS = tagged('pool', {
  listPeers: {
    method: 'GET',
    path: '/v1/peers',
    summary: 'The other servers of the pool.',
    access: 'read-only',
    reply: z.array(peerView),
  },
  probePeer: {
    method: 'POST',
    path: '/v1/peers',
    summary: 'Adds a server to the pool, or a name to a server of the pool.',
    body: probeRequest,
    reply: probeResult,
  },
  detachPeer: {
    method: 'DELETE',
    path: '/v1/peers/:host',
    summary: 'Removes a server that has no bricks from the pool.',
    query: forceQuery,
    reply: peerView,
  },
  getPoolStatus: {
    method: 'GET',
    path: '/v1/pool',
    summary: 'Quorum, voters and problems of the pool.',
    access: 'read-only',
    reply: poolView,
  },
  recoverPool: {
    method: 'POST',
    path: '/v1/pool/recover',
    summary: 'Restores quorum from the newest reachable copy of the definition.',
    body: forceRequest,
    reply: poolView,
  },
  syncPool: {
    method: 'POST',
    path: '/v1/pool/sync',
    summary: 'Catches up with a server and rewrites the files of one or all volumes.',
    body: syncRequest,
    reply: syncRequest,
  },
})
