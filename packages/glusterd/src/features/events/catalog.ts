/**
 * The events that glusterd records. Names and message keys are GlusterFS's (events/eventskeygen.py),
 * except for those of features that it lacks.
 */

import { type EventSeverity, type JobKindName, sizeText } from '@ashlar/contract'

/**
 * Severity, and the summary. In it, `{key}` stands for a value of the message, `{key:size}` for one that
 * counts bytes, and `{server}` for the observing server.
 */
const CATALOG = {
  // It has the severity of its problem.
  PROBLEM_RAISED: ['warning', '{reason}'],
  PROBLEM_CLEARED: ['info', 'Resolved: {reason}'],
  PEER_ATTACH: ['info', 'Server {host} joined the pool.'],
  PEER_READMIT: ['warning', 'Server {host} rejoined with a new key. Its old key is revoked.'],
  PEER_MAINTENANCE_ON: ['info', 'Server {host} is in maintenance.'],
  PEER_MAINTENANCE_OFF: ['info', 'Server {host} has left maintenance.'],
  POOL_RESTART_START: ['info', 'A restart of the processes of the pool was started.'],
  POOL_RESTART_STOP: ['info', 'The restart of the pool was stopped.'],
  POOL_RESTART_COMPLETE: ['info', 'Server {server} has restarted its processes.'],
  POOL_RESTART_FAILED: ['critical', 'Server {server} could not restart a process.'],
  PEER_DETACH: ['info', 'Server {host} left the pool.'],
  PEER_CONNECT: ['info', 'Server {host} is connected to {server}.'],
  PEER_DISCONNECT: ['critical', 'Server {peer} is unreachable from {server}.'],
  QUORUM_LOST: ['critical', 'Volume {volume} lost server quorum on {server}.'],
  QUORUM_REGAINED: ['info', 'Volume {volume} regained server quorum on {server}.'],
  VOLUME_CREATE: ['info', 'Volume {name} was created.'],
  VOLUME_START: ['info', 'Volume {name} was started.'],
  VOLUME_STOP: ['info', 'Volume {name} was stopped.'],
  VOLUME_DELETE: ['info', 'Volume {name} was deleted.'],
  VOLUME_RENAME: ['info', 'Volume {previous} was renamed to {name}.'],
  VOLUME_SET: ['info', 'Options of {name} were set: {options}'],
  VOLUME_RESET: ['info', 'Options of {name} were reset: {option}'],
  VOLUME_PROTECT: ['info', 'Protection of {name} was switched on: {steps}.'],
  VOLUME_SECURE_ON: ['info', 'Volume {name} admits only clients with credentials.'],
  VOLUME_SECURE_OFF: ['warning', 'Volume {name} no longer requires credentials.'],
  CLIENT_CREATE: ['info', 'Client {client} was created.'],
  CLIENT_RENEW: ['info', 'Client {client} has new credentials.'],
  CLIENT_AUTHORITY_REPLACE: ['info', 'Secure volumes have a new authority.'],
  CLIENT_AUTHORITY_RETIRE: ['info', 'The previous authority of secure volumes was retired.'],
  CLIENT_REVOKE: ['info', 'Client {client} was revoked.'],
  VOLUME_GROW: ['info', 'Volume {name} has grown by {bytes:size}.'],
  VOLUME_ADD_BRICK: ['info', 'Bricks were added to {volume}: {bricks}'],
  VOLUME_REMOVE_BRICK_START: ['info', 'Bricks of {volume} are being drained: {bricks}'],
  VOLUME_REMOVE_BRICK_STOP: ['info', 'Bricks of {volume} are no longer drained: {bricks}'],
  VOLUME_REMOVE_BRICK_COMMIT: ['info', 'Drained bricks were removed from {volume}: {bricks}'],
  VOLUME_REMOVE_BRICK_FORCE: ['warning', 'Undrained bricks were removed from {volume}: {bricks}'],
  VOLUME_REBALANCE_START: ['info', 'A rebalance of {volume} was started.'],
  VOLUME_REBALANCE_STOP: ['info', 'The rebalance of {volume} was stopped.'],
  VOLUME_REBALANCE_COMPLETE: ['info', 'The {kind} of {volume} is complete.'],
  VOLUME_REBALANCE_FAILED: [
    'warning',
    'Server {server} failed in its share of the {kind} of {volume}.',
  ],
  SHARE_ON: ['info', 'Volume {volume} is shared over {protocol} as {share}.'],
  SHARE_OFF: ['info', 'The {protocol} share {share} of {volume} was removed.'],
  SHARE_DOWN: ['critical', 'The {protocol} share {share} of {volume} is offline: {reason}'],
  SHARE_UP: ['info', 'The {protocol} share {share} of {volume} is online again.'],
  QUOTA_ENABLE: ['info', 'Quota was enabled on {volume}.'],
  QUOTA_DISABLE: ['info', 'Quota was disabled on {volume}.'],
  QUOTA_SET_USAGE_LIMIT: ['info', '{path} of {volume} was limited to {limit:size}.'],
  QUOTA_SET_OBJECTS_LIMIT: ['info', '{path} of {volume} was limited to {limit} objects.'],
  QUOTA_REMOVE_USAGE_LIMIT: ['info', 'The byte limit of {path} of {volume} was removed.'],
  QUOTA_REMOVE_OBJECTS_LIMIT: ['info', 'The object limit of {path} of {volume} was removed.'],
  QUOTA_ALERT_TIME: ['info', 'The alert time of {volume} is {time} s.'],
  QUOTA_SOFT_TIMEOUT: ['info', 'The soft timeout of {volume} is {soft-timeout} s.'],
  QUOTA_HARD_TIMEOUT: ['info', 'The hard timeout of {volume} is {hard-timeout} s.'],
  QUOTA_DEFAULT_SOFT_LIMIT: [
    'info',
    'The default soft limit of {volume} is {default-soft-limit} %.',
  ],
  QUOTA_CROSSED_SOFT_LIMIT: [
    'warning',
    '{path} of {volume} exceeds its soft limit: {Usage} are used.',
  ],
  SNAPSHOT_CREATED: ['info', 'Snapshot {snapshot_name} of {volume_name} was created.'],
  SNAPSHOT_CREATE_FAILED: ['warning', 'Snapshot {snapshot_name} of {volume_name} failed: {error}'],
  SNAPSHOT_INCOMPLETE: [
    'warning',
    'Snapshot {snapshot_name} of {volume_name} is incomplete: {error}',
  ],
  SNAPSHOT_HEALED: ['info', 'Snapshot {snapshot_name} was healed on {brick}.'],
  SNAPSHOT_HEAL_FAILED: [
    'warning',
    'Snapshot {snapshot_name} cannot be healed on {brick}: {error}',
  ],
  SNAPSHOT_ACTIVATED: ['info', 'Snapshot {snapshot_name} was activated.'],
  SNAPSHOT_DEACTIVATED: ['info', 'Snapshot {snapshot_name} was deactivated.'],
  SNAPSHOT_DELETED: ['info', 'Snapshot {snapshot_name} of {volume_name} was deleted.'],
  SNAPSHOT_RESTORED: ['warning', 'Volume {volume_name} was restored to {snapshot_name}.'],
  SNAPSHOT_RESTORE_FAILED: ['critical', 'The restore of {volume_name} is delayed: {error}'],
  SNAPSHOT_CLONED: ['info', 'Volume {clone_name} was cloned from {snapshot_name}.'],
  SNAPSHOT_CLONE_FAILED: ['warning', 'Clone {clone_name} of {snapshot_name} failed: {error}'],
  SNAPSHOT_SOFT_LIMIT_REACHED: [
    'warning',
    'Volume {volume_name} exceeds its soft limit of snapshots.',
  ],
  SNAPSHOT_CONFIG_UPDATED: ['info', 'Settings of snapshots were changed: {settings}'],
  SNAPSHOT_SCHEDULER_ADDED: ['info', 'Snapshots of {volume_name} are scheduled: {keep}'],
  SNAPSHOT_SCHEDULER_DELETED: ['info', 'Snapshots of {volume_name} are no longer scheduled.'],
  SNAPSHOT_SCHEDULER_MISSED: [
    'warning',
    'Volume {volume_name} has no scheduled snapshot between {last} and {due}.',
  ],
  BRICK_REPLACE: ['info', 'Brick {source-brick} was replaced by {destination-brick}.'],
  BRICK_RESET_START: ['info', 'Brick {source-brick} was taken offline for a reset.'],
  BRICK_RESET_COMMIT: ['info', 'Brick {source-brick} was reset.'],
  BRICK_CONNECTED: ['info', 'Brick {peer}:{brick} is online.'],
  BRICK_DISCONNECTED: ['critical', 'Brick {peer}:{brick} is offline.'],
  BRICK_DROPPED: [
    'warning',
    'A client has dropped brick {peer}:{brick} after waiting {waited} ms.',
  ],
  BRICK_START_FAILED: ['critical', 'Brick {peer}:{brick} did not start: {error}'],
  POSIX_HEALTH_CHECK_FAILED: [
    'critical',
    'The disk of brick {peer}:{brick}, {disk}, has failed: {error}.',
  ],
  BITROT_BAD_FILE: ['critical', 'File {path} does not match its signature on {brick}.'],
  BITROT_FILE_REPAIRED: ['info', 'File {path} was repaired on {brick}.'],
  BITROT_SCRUB_COMPLETE: ['info', 'Brick {brick} was scrubbed: {files} files, {errors} errors.'],
  VOLUME_CHECK_START: ['info', 'A check of {volume} was started.'],
  VOLUME_CHECK_STOP: ['info', 'The check of {volume} was stopped.'],
  VOLUME_CHECK_COMPLETE: [
    'info',
    'Server {server} has checked its share of {volume}, and found nothing.',
  ],
  VOLUME_CHECK_FINDINGS: [
    'warning',
    'Server {server} has checked its share of {volume}: {repaired} findings are repaired, {open} are not.',
  ],
  VOLUME_CHECK_FAILED: [
    'warning',
    'Server {server} could not finish its share of the check of {volume}.',
  ],
  GEOREP_CREATE: ['info', 'Geo-replication of {primary} to {secondary} was created.'],
  GEOREP_START: ['info', 'Geo-replication of {primary} to {secondary} was started.'],
  GEOREP_STOP: ['info', 'Geo-replication of {primary} to {secondary} was stopped.'],
  GEOREP_PAUSE: ['info', 'Geo-replication of {primary} to {secondary} was paused.'],
  GEOREP_RESUME: ['info', 'Geo-replication of {primary} to {secondary} was resumed.'],
  GEOREP_DELETE: ['info', 'Geo-replication of {primary} to {secondary} was deleted.'],
  GEOREP_CONFIG_SET: ['info', '{option} of {primary} to {secondary} was set to {value}.'],
  GEOREP_CONFIG_RESET: ['info', '{option} of {primary} to {secondary} was reset.'],
  GEOREP_ACTIVE: ['info', 'Geo-replication of {primary} to {secondary} is active.'],
  GEOREP_FAULTY: ['warning', 'Geo-replication of {primary} to {secondary} is faulty. {cause}'],
  GEOREP_CHECKPOINT_COMPLETED: ['info', '{secondary} has reached the checkpoint of {primary}.'],
  GEOREP_PROMOTE: ['warning', 'The secondary {volume} was promoted.'],
  GEOREP_FAILBACK: ['warning', '{secondary} is now the secondary of {primary}.'],
  SVC_CONNECTED: ['info', 'The daemon {svc_name} is running on {server}.'],
  SVC_DISCONNECTED: ['warning', 'The daemon {svc_name} has exited on {server}.'],
} as const satisfies Record<string, readonly [EventSeverity, string]>

export type EventName = keyof typeof CATALOG
export const EVENT_NAMES: readonly string[] = Object.keys(CATALOG)

/** An event before the journal gives it an id and a time. */
export interface Occurrence {
  readonly event: string
  readonly severity: EventSeverity
  readonly summary: string
  readonly volume?: string | undefined
  readonly message: Record<string, string>
}

/** Longer values and summaries are truncated, which bounds the size of the journal. */
export const VALUE_LENGTH_MAX = 2048
const SUMMARY_LENGTH_MAX = 512

export function occurrence(
  event: EventName,
  volume: string | undefined,
  values: Readonly<Record<string, string>>,
  server = '',
): Occurrence {
  const [severity, template] = CATALOG[event]
  const { peer, brick, error } = values
  const words: Readonly<Record<string, string>> = { server, ...values }
  // Most errors of a brick's start are complete sentences about that brick.
  const fill = (_match: string, key: string, isSize?: string): string =>
    isSize === undefined ? (words[key] ?? '') : sizeText(Number(words[key]))
  const summary = error?.startsWith(`Brick ${peer}:${brick} `)
    ? error
    : template.replace(/\{([\w-]+)(:size)?\}/g, fill)
  const message = Object.fromEntries(
    Object.entries(values).map(([key, value]) => [key, truncated(value, VALUE_LENGTH_MAX)]),
  )
  return { event, severity, summary: truncated(summary, SUMMARY_LENGTH_MAX), volume, message }
}

function truncated(text: string, length: number): string {
  return text.length <= length ? text : `${text.slice(0, length - 1)}…`
}

type JobEvents = Partial<
  Record<'started' | 'stopped' | 'completed' | 'found' | 'failed', EventName>
>

/** Completions records the success of a migration, once for all its servers. */
const MIGRATION_ENDS = { failed: 'VOLUME_REBALANCE_FAILED' } as const
const REBALANCE = {
  started: 'VOLUME_REBALANCE_START',
  stopped: 'VOLUME_REBALANCE_STOP',
  ...MIGRATION_ENDS,
} as const

/** A commit starts and stops a job. Each server reports the end of its own share; a check with findings as `found`. */
export const JOB_EVENTS: Partial<Record<JobKindName, JobEvents>> = {
  rebalance: REBALANCE,
  'fix-layout': REBALANCE,
  'remove-brick': MIGRATION_ENDS,
  check: {
    started: 'VOLUME_CHECK_START',
    stopped: 'VOLUME_CHECK_STOP',
    completed: 'VOLUME_CHECK_COMPLETE',
    found: 'VOLUME_CHECK_FINDINGS',
    failed: 'VOLUME_CHECK_FAILED',
  },
  'pool-restart': {
    started: 'POOL_RESTART_START',
    stopped: 'POOL_RESTART_STOP',
    completed: 'POOL_RESTART_COMPLETE',
    failed: 'POOL_RESTART_FAILED',
  },
}
