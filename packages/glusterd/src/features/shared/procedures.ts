/** The pool procedures that the commands of all features use. */

import { brickStatus, daemonStatus, jobProgress, statusDetail } from '@ashlar/contract'
import * as z from 'zod'
import { positionSchema } from '../../model/definition/epoch.ts'
import { procedure } from '../../pool/transport/procedure.ts'
import { claimedBrick } from '../../services/bricks/claims.ts'
import { brickFailure } from '../../services/bricks/failure.ts'
import { HOOKED_OPERATIONS } from '../../system/hooks.ts'

const hook = z.object({
  operation: z.enum(HOOKED_OPERATIONS),
  volume: z.string(),
  words: z.array(z.string()),
})
export type HookCall = z.infer<typeof hook>

/** Before a commit: checks, claims and pre hooks. */
export const PREPARE = procedure('prepare', {
  request: z.object({
    position: positionSchema,
    /** Claim the new local bricks of the operation on this volume. */
    claim: z
      .object({ volume: z.string(), force: z.boolean(), move: z.boolean().optional() })
      .optional(),
    /** Check the directory of the brick with this id for a reset. */
    reset: z.object({ volume: z.string(), brick: z.string(), force: z.boolean() }).optional(),
    /** Check that the local bricks of this volume can be started. */
    verify: z.object({ volume: z.string(), force: z.boolean() }).optional(),
    /** Sync the file systems of the running local bricks that have these ids. */
    sync: z.object({ volume: z.string(), bricks: z.array(z.string()) }).optional(),
    /** Check the server's TLS files against these options of the transport. */
    tls: z.record(z.string(), z.string()).optional(),
    hook: hook.optional(),
  }),
  reply: z.object({
    claimed: z.array(claimedBrick),
  }),
})

/** After a commit: reach this position, reconcile, and report on the volume's local bricks. */
export const APPLY = procedure('apply', {
  request: z.object({
    position: positionSchema,
    volume: z.string().optional(),
    /** Report on the bricks of all volumes. */
    allFailures: z.boolean().optional(),
    /** Also start the volume's bricks that have died. */
    restart: z.boolean().optional(),
    /** Have the self-heal daemon sweep the volume's indices. */
    heal: z.boolean().optional(),
    hook: hook.optional(),
  }),
  reply: z.object({ failures: z.array(brickFailure) }),
})

export const REAL_PATH = procedure('realPath', {
  request: z.object({ path: z.string() }),
  reply: z.object({ path: z.string() }),
})

/** The callee's bricks of a volume, and its daemons. */
export const STATUS = procedure('status', {
  request: z.object({
    volume: z.string(),
    paths: z.array(z.string()),
    detail: statusDetail.optional(),
    /** The detail is wanted of a daemon instead of the bricks. */
    ofDaemon: z.boolean(),
    /** Which one. Default: the self-heal daemon. */
    kind: z.string().optional(),
  }),
  reply: z.object({
    bricks: z.array(brickStatus),
    /** The self-heal daemon, which `daemons` has too. Only the schema of 0.5.0 needs this member. */
    daemon: daemonStatus.optional(),
    daemons: z.array(daemonStatus.extend({ kind: z.string() })),
  }),
})

/** The callee's progress in a job. */
export const JOB_PROGRESS = procedure('jobProgress', {
  request: z.object({ volume: z.string(), id: z.string(), kind: z.string() }),
  reply: jobProgress,
})
