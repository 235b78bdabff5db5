/**
 * Alert: a root cause of health, with an identity that outlasts changes of its wording. The events
 * PROBLEM_RAISED and PROBLEM_CLEARED are its only record, so every server knows the open alerts
 * without quorum.
 */

import {
  groupByCause,
  type HealthProblem,
  type PoolEvent,
  printable,
  type ProblemCause,
  type ProblemCode,
  type ProblemGroup,
  remedyLines,
  unavailableText,
} from '@ashlar/contract'
import { type Occurrence, occurrence } from '../events/catalog.ts'

export type Severity = HealthProblem['severity']

/** Stages of one problem. It does not end when it passes from one to the next. */
const SAME_AS: Partial<Record<ProblemCode, ProblemCode>> = {
  SNAPSHOT_SPACE: 'BRICK_FULL',
  BRICK_FILLING: 'BRICK_FULL',
  QUOTA_FILLING: 'QUOTA_FULL',
}
const CONSEQUENCES_MAX = 10

export interface OpenAlert {
  readonly key: string
  /** The worst that it has been raised with. */
  readonly severity: Severity
  /** Oldest first. There are several after an escalation, or after a partition. */
  readonly raised: readonly [PoolEvent, ...PoolEvent[]]
}

export function keyOf({ code, volume, subject, brickId, serverId }: ProblemCause): string {
  return [SAME_AS[code] ?? code, volume, subject ?? brickId ?? serverId].join(' ').trim()
}

/**
 * The root causes by key. Each server that is down is a cause of its own, because the group of
 * SERVERS_DOWN would seem to end whenever one more server fails.
 */
export function causesOf(problems: readonly HealthProblem[]): Map<string, ProblemGroup> {
  const groups = groupByCause(problems).flatMap(group => {
    if (group.cause.code !== 'SERVERS_DOWN') return [group]
    const consequences = group.consequences.filter(({ code }) => code !== 'SERVER_DOWN')
    const servers = group.consequences.filter(({ code }) => code === 'SERVER_DOWN')
    return servers.map(cause => ({ ...group, cause, consequences }))
  })
  // The worst group comes first, and stands for those with the same key.
  return new Map(groups.toReversed().map(group => [keyOf(group.cause), group]))
}

export function isAlertEvent({ event }: PoolEvent): boolean {
  return event === 'PROBLEM_RAISED' || event === 'PROBLEM_CLEARED'
}

/** The end of a problem is only information, but goes to those that were told of its beginning. */
export function severityOf({ message }: PoolEvent): Severity {
  return message['severity'] === 'critical' ? 'critical' : 'warning'
}

/** The ids of the events that a PROBLEM_CLEARED ends. */
export function closedBy({ message }: PoolEvent): string[] {
  return message['raised']?.split(' ') ?? []
}

/** An end names the events that it closes, so the result does not depend on the servers' clocks. */
export function openAlerts(events: readonly PoolEvent[]): Map<string, OpenAlert> {
  const closed = new Set(events.flatMap(closedBy))
  const alerts = new Map<string, OpenAlert>()
  for (const event of events) {
    if (event.event !== 'PROBLEM_RAISED' || closed.has(event.id)) continue
    const { key = '' } = event.message
    const earlier = alerts.get(key)
    alerts.set(key, {
      key,
      severity: earlier?.severity === 'critical' ? 'critical' : severityOf(event),
      raised: earlier === undefined ? [event] : [...earlier.raised, event],
    })
  }
  return alerts
}

export function raisedEvent(group: ProblemGroup, hasMajority: boolean): Occurrence {
  const { cause, severity, consequences, unavailable } = group
  const { code, reason, remedy, volume, serverId } = cause
  const omitted = consequences.length - CONSEQUENCES_MAX
  const details = [
    unavailableText(unavailable) ?? [],
    remedyLines(cause),
    consequences.length > 0 ? 'Consequences:' : [],
    consequences.slice(0, CONSEQUENCES_MAX).map(each => `  - ${each.reason}`),
    omitted > 0 ? `  - and ${omitted} more` : [],
  ]
  const values = {
    key: keyOf(cause),
    code,
    severity,
    reason,
    remedy,
    // A line break in a name must not become a line of the alert.
    details: details.flat().map(printable).join('\n'),
    ...(serverId !== undefined && { uuid: serverId }),
    ...(cause.brickId !== undefined && { brick_id: cause.brickId }),
    ...(!hasMajority && { minority: 'true' }),
  }
  return { ...occurrence('PROBLEM_RAISED', volume, values), severity }
}

export function clearedEvent({ key, severity, raised }: OpenAlert): Occurrence {
  const { volume, message } = raised.at(-1) as PoolEvent
  const { code = '' } = message
  // The first sentence names the problem. Any others give advice, which no longer applies.
  const [reason = ''] = message['reason']?.split(/(?<=\.) (?=[A-Z\d])/) ?? []
  const ids = raised.map(({ id }) => id).join(' ')
  const values = { key, code, severity, reason, since: raised[0].time, raised: ids }
  return occurrence('PROBLEM_CLEARED', volume, values)
}
