/**
 * The errors of management requests: the code that programs test, the HTTP status and the CLI's
 * exit status. The message is built where the error occurs, and is GlusterFS's text if there is
 * one.
 */

import * as z from 'zod'

interface ErrorRow {
  readonly httpStatus: number
  readonly exitStatus: number
  readonly meaning: string
}

/** The registry. A code never changes its meaning. */
export const MANAGEMENT_ERRORS = {
  REQUEST_INVALID: { httpStatus: 400, exitStatus: 1, meaning: 'The request has the wrong form.' },
  UNAUTHENTICATED: {
    httpStatus: 401,
    exitStatus: 1,
    meaning: 'The token or session is missing, wrong or revoked.',
  },
  FORBIDDEN: {
    httpStatus: 403,
    exitStatus: 1,
    meaning: 'The role of the token does not allow the request, or it comes from another origin.',
  },
  LIMIT_EXCEEDED: {
    httpStatus: 429,
    exitStatus: 1,
    meaning: 'A rate or a number is at its limit.',
  },
  TOKEN_EXISTS: { httpStatus: 409, exitStatus: 1, meaning: 'A token has this name already.' },
  TOKEN_NOT_FOUND: { httpStatus: 404, exitStatus: 1, meaning: 'There is no such token.' },
  CLIENT_EXISTS: { httpStatus: 409, exitStatus: 1, meaning: 'A client has this name already.' },
  CLIENT_NOT_FOUND: { httpStatus: 404, exitStatus: 1, meaning: 'There is no such client.' },
  CLIENTS_CONNECTED: {
    httpStatus: 409,
    exitStatus: 1,
    meaning: 'The change would cut off connected clients, and needs force.',
  },
  LISTENER_FAILED: {
    httpStatus: 409,
    exitStatus: 1,
    meaning: 'A server cannot use the port or the certificate of the API.',
  },
  STORAGE_INVALID: { httpStatus: 422, exitStatus: 1, meaning: 'The directory cannot be storage.' },
  STORAGE_NOT_FOUND: { httpStatus: 404, exitStatus: 1, meaning: 'There is no such storage.' },
  VOLUME_NOT_FOUND: { httpStatus: 404, exitStatus: 1, meaning: 'There is no such volume.' },
  VOLUME_EXISTS: { httpStatus: 409, exitStatus: 1, meaning: 'The name is taken.' },
  VOLUME_STARTED: { httpStatus: 409, exitStatus: 1, meaning: 'The volume must be stopped first.' },
  VOLUME_NOT_STARTED: { httpStatus: 409, exitStatus: 1, meaning: 'The volume is not started.' },
  VOLUME_SHAPE_INVALID: {
    httpStatus: 422,
    exitStatus: 1,
    meaning: 'Counts of bricks, replicas or redundancy do not fit together.',
  },
  BRICK_INVALID: { httpStatus: 422, exitStatus: 1, meaning: 'A brick path cannot be used.' },
  BRICK_IN_USE: { httpStatus: 409, exitStatus: 1, meaning: 'A brick belongs to a volume.' },
  BRICK_NOT_FOUND: { httpStatus: 404, exitStatus: 1, meaning: 'The volume has no such brick.' },
  BRICK_NEEDED: {
    httpStatus: 409,
    exitStatus: 1,
    meaning: 'A brick has, or may have, data that the rest of its set lacks.',
  },
  BRICK_MISMATCH: {
    httpStatus: 409,
    exitStatus: 1,
    meaning: 'A brick directory is missing or belongs to another volume.',
  },
  BRICK_START_FAILED: { httpStatus: 500, exitStatus: 1, meaning: 'A brick process did not start.' },
  BRICK_STOP_FAILED: { httpStatus: 500, exitStatus: 1, meaning: 'A brick process did not end.' },
  HOST_UNKNOWN: { httpStatus: 422, exitStatus: 1, meaning: 'The host is not in the pool.' },
  PEER_UNREACHABLE: {
    httpStatus: 503,
    exitStatus: 1,
    meaning: 'A server that the request needs is down.',
  },
  PEER_REFUSED: {
    httpStatus: 409,
    exitStatus: 1,
    meaning: 'The server cannot join, leave or be recovered as requested.',
  },
  PEER_HAS_BRICKS: { httpStatus: 409, exitStatus: 255, meaning: 'The server still hosts bricks.' },
  QUORUM_LOST: { httpStatus: 503, exitStatus: 1, meaning: 'Too few servers are up for a change.' },
  ETCD_UNAVAILABLE: {
    httpStatus: 503,
    exitStatus: 1,
    meaning: 'etcd is not installed or does not start.',
  },
  BUSY: { httpStatus: 409, exitStatus: 1, meaning: 'Another command is in the way; retry later.' },
  STATE_NOT_SAVED: {
    httpStatus: 507,
    exitStatus: 1,
    meaning: 'The state cannot be written to disk.',
  },
  OPTION_UNKNOWN: { httpStatus: 422, exitStatus: 1, meaning: 'There is no such option.' },
  OPTION_INVALID: { httpStatus: 422, exitStatus: 1, meaning: 'The value does not fit the option.' },
  OPTION_REFUSED: {
    httpStatus: 409,
    exitStatus: 1,
    meaning: 'The option cannot be changed like this or now.',
  },
  GROUP_NOT_FOUND: { httpStatus: 404, exitStatus: 1, meaning: 'There is no such option profile.' },
  GROUP_INVALID: { httpStatus: 422, exitStatus: 1, meaning: 'The option profile is damaged.' },
  HEAL_UNAVAILABLE: {
    httpStatus: 409,
    exitStatus: 1,
    meaning: 'The volume has no redundancy, or self-heal is not running for it.',
  },
  HEAL_FAILED: { httpStatus: 500, exitStatus: 1, meaning: 'The bricks could not be inspected.' },
  BITROT_REFUSED: {
    httpStatus: 409,
    exitStatus: 1,
    meaning: 'Bitrot detection or its scrub is not in the state that the request needs.',
  },
  DIAGNOSTIC_FAILED: {
    httpStatus: 409,
    exitStatus: 1,
    meaning: 'A log, profile, state dump or lock command could not be carried out.',
  },
  QUOTA_REFUSED: {
    httpStatus: 409,
    exitStatus: 1,
    meaning: 'Quota is not in the state that the request needs.',
  },
  SHARE_NOT_FOUND: { httpStatus: 404, exitStatus: 1, meaning: 'There is no such share.' },
  SHARE_REFUSED: {
    httpStatus: 409,
    exitStatus: 1,
    meaning: 'The name of the share is taken, or its server lacks a package or cannot mount it.',
  },
  SNAPSHOT_NOT_FOUND: {
    httpStatus: 404,
    exitStatus: 1,
    meaning: 'There is no such snapshot or schedule.',
  },
  SNAPSHOT_EXISTS: { httpStatus: 409, exitStatus: 1, meaning: 'A snapshot has this name already.' },
  SNAPSHOT_REFUSED: {
    httpStatus: 409,
    exitStatus: 1,
    meaning:
      'The snapshot is not in the state that the request needs, or the request would lose it.',
  },
  SNAPSHOT_FAILED: {
    httpStatus: 500,
    exitStatus: 1,
    meaning: 'A brick could not take, restore or clone a snapshot.',
  },
  GEO_SESSION_NOT_FOUND: {
    httpStatus: 404,
    exitStatus: 1,
    meaning: 'There is no such session of geo-replication.',
  },
  GEO_REPLICATION_REFUSED: {
    httpStatus: 409,
    exitStatus: 1,
    meaning: 'A session or its secondary is not in the state that the request needs.',
  },
  GEO_REPLICATION_PROMOTED: {
    httpStatus: 409,
    exitStatus: 1,
    meaning: 'The secondary has been promoted, and refuses its primary.',
  },
  FIND_SESSION_NOT_FOUND: {
    httpStatus: 404,
    exitStatus: 1,
    meaning: 'There is no such session of glusterfind.',
  },
  FIND_SESSION_EXISTS: {
    httpStatus: 409,
    exitStatus: 1,
    meaning: 'The volume has such a session of glusterfind.',
  },
  DIRECTORY_NOT_FOUND: {
    httpStatus: 404,
    exitStatus: 1,
    meaning: 'The volume has no such directory.',
  },
  OUTAGE_UNSAFE: {
    httpStatus: 409,
    exitStatus: 1,
    meaning: 'Stopping the bricks would make files unavailable.',
  },
  JOB_NOT_FOUND: { httpStatus: 404, exitStatus: 1, meaning: 'There is no such job.' },
  JOB_CONFLICT: {
    httpStatus: 409,
    exitStatus: 1,
    meaning: 'A rebalance, remove-brick, replace-brick or check job is in the way.',
  },
  JOB_INCOMPLETE: {
    httpStatus: 409,
    exitStatus: 1,
    meaning: 'The job has not moved all its data.',
  },
  SPACE_INSUFFICIENT: {
    httpStatus: 409,
    exitStatus: 1,
    meaning: 'The destination bricks lack the space for the data.',
  },
  PLAN_OUTDATED: {
    httpStatus: 409,
    exitStatus: 1,
    meaning: 'The plan in the request no longer fits the pool. Nothing was changed.',
  },
  WEBHOOK_NOT_FOUND: { httpStatus: 404, exitStatus: 1, meaning: 'There is no such webhook.' },
  WEBHOOK_REFUSED: {
    httpStatus: 409,
    exitStatus: 1,
    meaning: 'A webhook has this URL already, or the pool has too many webhooks.',
  },
  ALERT_DESTINATION_NOT_FOUND: {
    httpStatus: 404,
    exitStatus: 1,
    meaning: 'There is no such destination of alerts.',
  },
  ALERT_DESTINATION_REFUSED: {
    httpStatus: 409,
    exitStatus: 1,
    meaning: 'A destination has these settings already, or the pool has too many destinations.',
  },
  VOLFILE_NOT_FOUND: { httpStatus: 404, exitStatus: 1, meaning: 'No volfile has this id.' },
  NOT_AVAILABLE: {
    httpStatus: 501,
    exitStatus: 1,
    meaning: 'Known to GlusterFS, but not supported.',
  },
  INTERNAL: { httpStatus: 500, exitStatus: 1, meaning: 'A bug or a broken server: see its log.' },
} as const satisfies Record<string, ErrorRow>

/** A code of the registry. */
export type ManagementErrorCode = keyof typeof MANAGEMENT_ERRORS

const CODES = Object.keys(MANAGEMENT_ERRORS) as [ManagementErrorCode, ...ManagementErrorCode[]]

/** The body of every error response. */
export const errorBody = z.object({
  code: z.enum(CODES),
  message: z.string(),
  exitStatus: z.number().int(),
})
/** The body of every error response. */
export type ErrorBody = z.infer<typeof errorBody>

/** An expected failure of a management request, as opposed to a bug. */
export class ManagementError extends Error {
  override name = 'ManagementError'
  readonly code: ManagementErrorCode

  constructor(code: ManagementErrorCode, message: string) {
    super(message)
    this.code = code
  }

  get httpStatus(): number {
    return MANAGEMENT_ERRORS[this.code].httpStatus
  }

  get body(): ErrorBody {
    const { exitStatus } = MANAGEMENT_ERRORS[this.code]
    return { code: this.code, message: this.message, exitStatus }
  }
}
