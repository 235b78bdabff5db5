/**
 * Judges the replies to lock requests. Conflicting locks overlap only after an outage of the first holder, whose
 * syncs fail from then on. A free lock is granted. A query that finds a range free counts as a grant that ends at once.
 */

import { Errno, type Flock, LockType } from '@ashlar/core'
import { MIGRATE_DATA } from './claims.ts'
import {
  type Call,
  callText,
  type Disturbance,
  type Finding,
  findingOf,
  type History,
} from './history.ts'

/** A dead client's locks are free after `server.tcp-user-timeout`, and some keepalive probes. */
export const DEAD_HOLDER_MS = 65_000
/** The longest that restarted bricks wait for the earlier holders. */
export const GRACE_MS = 30_000
const NEVER = Number.POSITIVE_INFINITY

/** A request. The workload releases all locks of an owner with one unlock or close. */
interface Request {
  readonly call: Call
  readonly flock: Flock
  /** When its program stopped relying on the lock. */
  readonly heldUntil: number
  /** When the bricks must have released it. */
  readonly freeFrom: number
}

export function judgeLocks(history: History): Finding[] {
  const requests = requestsOf(history)
  const queries = history.calls.flatMap(call => {
    if (call.query === undefined || call.errno !== 0) return []
    const query = { call, flock: call.query.flock, heldUntil: call.ended, freeFrom: call.ended }
    const rivals = requests.filter(other => conflict(query, other))
    // A lock that was granted during the query may have come after it.
    const earlier = rivals.filter(rival => rival.call.ended < call.started)
    return (
      (call.query.isFree
        ? secondHolder(history, query, earlier)
        : needlessRefusal(history, query, rivals)) ?? []
    )
  })
  const replies = requests.flatMap(request => {
    const { call } = request
    const rivals = requests.filter(other => conflict(request, other))
    if (call.errno === 0)
      return secondHolder(history, request, rivals) ?? lateGrant(history, request, rivals) ?? []
    const isRefused = call.errno === Errno.EAGAIN || call.errno === Errno.EDEADLK
    return isRefused ? (needlessRefusal(history, request, rivals) ?? []) : []
  })
  return [...queries, ...replies]
}

/** The writes that began through a descriptor after its lock had gone to a rival. */
export function writesWithoutLock(history: History): Set<Call> {
  const grants = requestsOf(history).filter(({ call }) => call.errno === 0)
  const writes = grants.flatMap(holder => {
    const rivals = grants.filter(
      rival => rival.call.started > holder.call.ended && conflict(holder, rival),
    )
    const lostAt = Math.min(...rivals.map(({ call }) => call.ended))
    if (lostAt >= holder.heldUntil) return []
    return history.calls.filter(
      ({ fop, open, started, ended }) =>
        fop === 'writev' &&
        open === holder.call.open &&
        started > lostAt &&
        ended < holder.heldUntil,
    )
  })
  return new Set(writes)
}

/** True if the call has failed as it must after its descriptor has lost a lock in an outage. */
export function reportsLostLock(history: History, call: Call): boolean {
  const { client, open, owner, errno, ended } = call
  if (open === undefined) return false
  // A mount does not open such a file again.
  const isLeftBehind =
    owner !== undefined &&
    errno === Errno.EBADF &&
    history.during(client, open.at, ended, 'switch', 'handover').length > 0
  if (errno !== Errno.EIO && !isLeftBehind) return false
  return requestsOf(history).some(
    ({ call: grant, heldUntil }) =>
      grant.open === call.open &&
      grant.errno === 0 &&
      mayHaveLost(history, grant, Math.min(heldUntil, call.ended)),
  )
}

/**
 * True if the call requests a lock while the bricks may wait for the holders from before an outage. A migration
 * locks its file on every brick of the set, so one brick's restart delays it.
 */
export function mayMeetGrace(
  history: History,
  { lock, text, client, started, ended }: Call,
): boolean {
  const follows = (kind: Disturbance['kind']): boolean =>
    history.during(client, started - GRACE_MS, ended, kind).length > 0
  return text.includes(MIGRATE_DATA) ? follows('fault') : lock !== undefined && follows('outage')
}

function isCutOff(history: History, { client, started }: Call, until: number): boolean {
  return history.during(client, started, until, 'outage', 'old-graph').length > 0
}

/** A holder that has only seen its bricks restart keeps its lock, unless its mount has had to move the lock meanwhile. */
function mayHaveLost(
  history: History,
  { client, started, ended, owner, gfid = '' }: Call,
  until: number,
): boolean {
  const outages = history.during(client, started, until, 'outage', 'old-graph')
  const isMoved = ({ from, to }: Disturbance): boolean =>
    owner !== undefined &&
    to > ended &&
    history.during(client, Math.max(from, ended), Math.min(to, until), 'switch', 'handover')
      .length > 0
  const isHarmless = ({ keepsLocks, hasOnlyStops, spares }: Disturbance): boolean =>
    keepsLocks === true || hasOnlyStops?.() === true || spares?.(gfid) === true
  return outages.some(outage => !isHarmless(outage) || isMoved(outage))
}

function secondHolder(
  history: History,
  { call }: Request,
  rivals: readonly Request[],
): Finding | undefined {
  for (const { call: grant, heldUntil } of rivals) {
    if (grant.errno !== 0 || grant.ended >= call.ended || heldUntil <= call.ended) continue
    if (!mayHaveLost(history, grant, call.ended))
      return findingOf(call, 'one-holder', `it conflicts with [${callText(grant)}]`)
    // Either reply may have been on its way while the other owner got the lock.
    if (grant.ended > call.started) continue
    const sync = history.calls.find(
      ({ fop, open, errno, started, ended }) =>
        fop === 'fsync' &&
        open === grant.open &&
        errno === 0 &&
        started > call.ended &&
        ended < heldUntil,
    )
    if (sync !== undefined)
      return findingOf(sync, 'one-holder', `its lock has gone to [${callText(call)}]`)
  }
  return undefined
}

function lateGrant(
  history: History,
  { call }: Request,
  rivals: readonly Request[],
): Finding | undefined {
  const holders = rivals.filter(rival => rival.call.started < call.ended && mayHold(rival))
  const graces = history
    .during(call.client, call.started - GRACE_MS, call.ended, 'outage')
    .map(({ to }) => to + GRACE_MS)
  const freeFrom = Math.max(call.started, ...graces, ...holders.map(holder => holder.freeFrom))
  if (call.ended - freeFrom <= history.waitMsMax) return undefined
  const excuses = history.during(
    call.client,
    freeFrom,
    call.ended,
    'old-graph',
    'dead-holder',
    'paused-holder',
  )
  if (excuses.length > 0) return undefined
  return findingOf(call, 'free-lock', 'it has waited too long for a free lock')
}

function needlessRefusal(
  history: History,
  { call }: Request,
  rivals: readonly Request[],
): Finding | undefined {
  if (rivals.some(rival => overlaps(rival, call) && mayHold(rival))) return undefined
  if (isCutOff(history, call, call.ended)) return undefined
  return findingOf(call, 'free-lock', 'no other owner has held a conflicting lock')
}

function mayHold({ call: { errno } }: Request): boolean {
  return errno !== Errno.EAGAIN && errno !== Errno.EDEADLK
}

function requestsOf(history: History): Request[] {
  const { calls, deaths } = history
  const all = calls.flatMap(call =>
    call.lock === undefined ? [] : { call, flock: call.lock.flock },
  )
  return all
    .filter(({ flock }) => flock.type !== LockType.UNLCK)
    .map(({ call, flock }) => {
      const unlock = calls.find(({ fop, lock, owner, gfid }) =>
        fop === 'flush'
          ? owner === flock.lkOwner && gfid === call.gfid
          : lock?.flock.lkOwner === flock.lkOwner && lock.flock.type === LockType.UNLCK,
      )
      const death = deaths.get(call.client) ?? NEVER
      const released =
        unlock?.errno === 0 && !isCutOff(history, unlock, unlock.ended)
          ? unlock.ended
          : Math.min(unlock?.ended ?? NEVER, death) + DEAD_HOLDER_MS
      return {
        call,
        flock,
        heldUntil: Math.min(unlock?.started ?? NEVER, death),
        freeFrom: call.errno === Errno.EAGAIN ? call.ended : released,
      }
    })
}

function conflict({ call, flock }: Request, other: Request): boolean {
  return (
    call.gfid === other.call.gfid &&
    flock.lkOwner !== other.flock.lkOwner &&
    (flock.type === LockType.WRLCK || other.flock.type === LockType.WRLCK) &&
    flock.start < other.flock.start + other.flock.len &&
    other.flock.start < flock.start + flock.len
  )
}

function overlaps(request: Request, { started, ended }: Call): boolean {
  return request.call.started < ended && request.freeFrom > started
}
