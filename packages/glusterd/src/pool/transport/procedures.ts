/**
 * The pool API: the calls between the glusterds of a pool, as JSON over mutually authenticated TLS.
 * A procedure is for members only, unless it is `open`; an open one checks its caller itself.
 */

import { brickCrawls, brickStatus, daemonStatus, healCount, statusDetail } from '@ashlar/contract'
import { z } from 'zod'
import { ACCESS_PROCEDURES } from '../../features/access/procedures.ts'
import { DIAGNOSTIC_PROCEDURES } from '../../features/diagnostics/procedures.ts'
import { EVENT_PROCEDURES } from '../../features/events/procedures.ts'
import { HOOKED_OPERATIONS } from '../../services/hooks.ts'
import { INVENTORY_PROCEDURES } from '../../features/inventory/procedures.ts'
import { JOB_PROCEDURES } from '../../features/rebalance/procedures.ts'
import { METRIC_PROCEDURES } from '../../features/metrics/procedures.ts'
import { PROVISIONING_PROCEDURES } from '../../features/provisioning/procedures.ts'
import { epochSchema, positionSchema } from '../../model/definition/epoch.ts'
import { serializedDefinition } from '../../store/records.ts'

const nothing = z.object({})
/** Absent in the replies of releases that cannot read a definition with sections. */
const readsSections = z.boolean().optional()
const hook = z.object({
  operation: z.enum(HOOKED_OPERATIONS),
  volume: z.string(),
  words: z.array(z.string()),
})
export type HookCall = z.infer<typeof hook>

const brickFailure = z.object({
  code: z.enum(['BRICK_START_FAILED', 'BRICK_STOP_FAILED']),
  path: z.string(),
  message: z.string(),
})
export type BrickFailure = z.infer<typeof brickFailure>

export const PROCEDURES = {
  /** First step of a probe. A free server reserves itself for the caller. */
  hello: {
    open: true,
    request: z.object({
      uuid: z.string(),
      needsEtcd: z.boolean(),
      proof: z.string().optional(),
    }),
    reply: z.object({
      uuid: z.string(),
      verdict: z.enum(['accepted', 'busy', 'occupied', 'wrong-token', 'no-etcd']),
      /** The name or address under which the callee sees the caller. */
      callerName: z.string(),
      readsSections,
      proof: z.string().optional(),
    }),
  },
  /** The reserved server fetches the caller's copy and confirms its membership. */
  join: { open: true, request: nothing, reply: nothing },
  /** Between the servers of a GlusterFS pool that is being taken over. */
  census: {
    open: true,
    request: z.object({
      uuid: z.string(),
      /** The volume whose password is the secret, when there is no join token. */
      volume: z.string().optional(),
      proof: z.string().optional(),
    }),
    reply: z.object({
      uuid: z.string(),
      proof: z.string().optional(),
      /** Absent once the callee has an epoch: the caller then fetches its copy. */
      definition: serializedDefinition.optional(),
    }),
  },
  /** The heartbeat. Only a member receives a position. */
  ping: {
    open: true,
    request: nothing,
    reply: z.object({
      standing: z.enum(['member', 'detached', 'unknown']),
      position: positionSchema.optional(),
      readsSections,
    }),
  },
  fetch: {
    open: false,
    request: nothing,
    reply: z.object({ epoch: epochSchema, definition: serializedDefinition }),
  },
  /** Makes the callee exchange heartbeats now. A detached server learns of its removal this way. */
  recheck: { open: false, request: nothing, reply: nothing },
  /** Before a commit: checks, claims and pre hooks. */
  prepare: {
    open: false,
    request: z.object({
      position: positionSchema,
      /** Claim the new local bricks of the operation on this volume. */
      claim: z
        .object({ volume: z.string(), force: z.boolean(), move: z.boolean().optional() })
        .optional(),
      /** Check that the local bricks of this volume can be started. */
      verify: z.object({ volume: z.string(), force: z.boolean() }).optional(),
      hook: hook.optional(),
    }),
    reply: z.object({
      claimed: z.array(
        z.object({
          id: z.string(),
          realPath: z.string(),
          mountDirectory: z.string(),
          /** Where the directory's old files have been set aside. */
          oldFiles: z.string().optional(),
        }),
      ),
    }),
  },
  /** After a commit: reach this position, reconcile, and report on the volume's local bricks. */
  apply: {
    open: false,
    request: z.object({
      position: positionSchema,
      volume: z.string().optional(),
      /** Also start the volume's bricks that have died. */
      restart: z.boolean().optional(),
      /** Have the self-heal daemon sweep the volume's indices. */
      heal: z.boolean().optional(),
      hook: hook.optional(),
    }),
    reply: z.object({ failures: z.array(brickFailure) }),
  },
  /** A step of `replace-brick commit`: seal the source brick, or restart the destination brick. */
  moveStep: {
    open: false,
    request: z.object({
      position: positionSchema,
      volume: z.string(),
      job: z.string(),
      operation: z.string(),
      step: z.enum(['seal', 'restart']),
    }),
    reply: nothing,
  },
  realPath: {
    open: false,
    request: z.object({ path: z.string() }),
    reply: z.object({ path: z.string() }),
  },
  /** The callee's bricks of a volume, and its self-heal daemon. */
  status: {
    open: false,
    request: z.object({
      volume: z.string(),
      paths: z.array(z.string()),
      detail: statusDetail.optional(),
      /** The detail is wanted of the daemon instead of the bricks. */
      ofDaemon: z.boolean(),
    }),
    reply: z.object({ bricks: z.array(brickStatus), daemon: daemonStatus }),
  },
  /** A request to the callee's self-heal daemon. The reply has every brick of the volume. */
  heal: {
    open: false,
    request: z.object({
      volume: z.string(),
      operation: z.enum(['INDEX', 'FULL', 'COUNTS', 'STATISTICS']),
    }),
    reply: z.object({ bricks: z.array(healCount.extend(brickCrawls.shape)) }),
  },
  ...ACCESS_PROCEDURES,
  ...INVENTORY_PROCEDURES,
  ...EVENT_PROCEDURES,
  ...METRIC_PROCEDURES,
  ...PROVISIONING_PROCEDURES,
  ...DIAGNOSTIC_PROCEDURES,
  ...JOB_PROCEDURES,
} as const

export type ProcedureName = keyof typeof PROCEDURES
export type RequestOf<N extends ProcedureName> = z.infer<(typeof PROCEDURES)[N]['request']>
export type ReplyOf<N extends ProcedureName> = z.infer<(typeof PROCEDURES)[N]['reply']>

export interface Caller {
  /** Of the key that the TLS handshake has proved. */
  readonly fingerprint: string
  readonly address: string
  /** Set if the key is that of a server in the definition. */
  readonly uuid: string | undefined
}

export type Handlers<N extends ProcedureName = ProcedureName> = {
  readonly [K in N]: (request: RequestOf<K>, caller: Caller) => Promise<ReplyOf<K>> | ReplyOf<K>
}
