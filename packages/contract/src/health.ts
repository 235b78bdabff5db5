/** The health of the pool, a server, a volume or a brick: what is wrong, and what fixes it. */

import * as z from 'zod'

/** `critical`: data or a process is unavailable now. `warning`: it works, with less margin. */
export const healthState = z.enum(['ok', 'warning', 'critical'])
export type HealthState = z.infer<typeof healthState>

/** A code never changes its meaning. Later releases may add codes. */
export const problemCode = z.enum([
  'SERVER_DOWN',
  'SERVERS_DOWN',
  'SERVER_MAINTENANCE',
  'POOL_QUORUM_LOST',
  'POOL_NEEDS_ATTENTION',
  'POOL_FORKED',
  'POOL_STORE_FULL',
  'SELF_HEAL_DOWN',
  'SNAPSHOT_DAEMON_DOWN',
  'BRICK_DOWN',
  'BRICK_UNREACHABLE',
  'BRICK_UNSTABLE',
  'BRICK_AWAITS_PARTNER',
  'SHARE_DOWN',
  'BRICK_FILLING',
  'BRICK_FULL',
  'QUOTA_FILLING',
  'QUOTA_FULL',
  'SNAPSHOT_MISSED',
  'SNAPSHOT_SPACE',
  'SNAPSHOT_INCOMPLETE',
  'SNAPSHOT_DEGRADED',
  'SNAPSHOT_DAMAGED',
  'SNAPSHOT_LEFTOVER',
  'SNAPSHOT_RESTORING',
  'SET_UNAVAILABLE',
  'HEAL_PENDING',
  'SPLIT_BRAIN',
  'FILE_DAMAGED',
  'SCRUB_FAILING',
  'CHECK_FINDINGS',
  'GEO_REPLICATION_FAULTY',
  'GEO_REPLICATION_LAGGING',
  'GEO_REPLICATION_FAILURES',
  'CERTIFICATE_EXPIRING',
  'AUTHORITY_OUTDATED',
  'PROCESS_HUNG',
  'PROCESS_OUTDATED',
  'VOLFILE_REJECTED',
  'VOLUME_UNSUPPORTED',
  'ALERTS_FAILING',
  'VOLUME_OPEN',
  'CLIENT_REFUSED',
  'ACCESS_RULES_OUTDATED',
])
export type ProblemCode = z.infer<typeof problemCode>

/** The request that carries out a remedy. It needs the admin role. */
export const remedyAction = z.object({
  /** For a button. */
  label: z.string(),
  method: z.literal('POST'),
  /** With the `/v1` prefix, and URL-encoded. */
  path: z.string(),
  body: z.record(z.string(), z.unknown()),
})
export type RemedyAction = z.infer<typeof remedyAction>

/** A volume whose files a problem makes unavailable: `all` of them, or those of some sets. */
export const unavailableVolume = z.object({ volume: z.string(), all: z.boolean() })
export type UnavailableVolume = z.infer<typeof unavailableVolume>

/** A problem that others follow from. The same `reason` means the same cause. */
export const problemCause = z.object({
  code: problemCode,
  /** A sentence that names the affected object. */
  reason: z.string(),
  /** A shell command. Words in capitals are for the operator to fill in. */
  remedy: z.string(),
  action: remedyAction.optional(),
  /** The remedies of other situations. A `condition` reads like "If the disk can be repaired". */
  alternatives: z.array(z.object({ condition: z.string(), remedy: z.string() })).optional(),
  /** The name of the affected volume, and the ids of the affected server and brick. */
  volume: z.string().optional(),
  serverId: z.string().optional(),
  brickId: z.string().optional(),
  /** Tells problems with the same code and volume apart where those ids do not, as a directory does. */
  subject: z.string().optional(),
})
export type ProblemCause = z.infer<typeof problemCause>

export const healthProblem = problemCause.extend({
  severity: z.enum(['warning', 'critical']),
  /** The root cause, if this problem is a consequence. Only the pool's list is sure to include it. */
  cause: problemCause.optional(),
  /** In the pool's list, a cause also has those of its consequences. */
  unavailable: z.array(unavailableVolume).optional(),
})
export type HealthProblem = z.infer<typeof healthProblem>

/** The worst problem comes first. */
export const health = z.object({ state: healthState, problems: z.array(healthProblem) })
export type Health = z.infer<typeof health>
