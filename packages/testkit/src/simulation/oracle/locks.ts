/** Judges the replies to lock requests: conflicting locks never overlap, and a free lock is granted. */

import { Errno, type Flock, LockType } from '@ashlar/core'
import { type Call, callText, type Finding, findingOf, type History } from './history.ts'
import { KnownFault } from './known-faults.ts'

/** A dead client's locks are free after `server.tcp-user-timeout`, and some keepalive probes. */
export const DEAD_HOLDER_MS = 65_000
const NEVER = Number.POSITIVE_INFINITY

/** A request. The workload releases all locks of an owner with one unlock. */
interface Request {
  readonly call: Call
  readonly flock: Flock
  /** When its program stopped relying on the lock. */
  readonly heldUntil: number
  /** When the bricks must have released it. */
  readonly freeFrom: number
  /** Its owner has a shared lock already. */
  readonly isUpgrade: boolean
}

export function judgeLocks(history: History): Finding[] {
  const requests = requestsOf(history)
  return requests.flatMap(request => {
    const { call } = request
    const rivals = requests.filter(other => conflict(request, other))
    if (call.errno === 0) return secondHolder(history, request, rivals) ?? []
    const isRefused = call.errno === Errno.EAGAIN || call.errno === Errno.EDEADLK
    return isRefused ? (needlessRefusal(history, request, rivals) ?? []) : []
  })
}

function secondHolder(
  history: History,
  request: Request,
  rivals: readonly Request[],
): Finding | undefined {
  const { ended } = request.call
  const holder = rivals.find(
    ({ call, heldUntil }) => call.errno === 0 && call.ended < ended && heldUntil > ended,
  )
  if (holder === undefined) return undefined
  const during = (...kinds: Parameters<History['during']>[3][]): number =>
    history.during(holder.call.client, holder.call.started, ended, ...kinds).length
  const upgrades = [request, ...rivals].some(each => each.isUpgrade && overlaps(each, request.call))
  const isCutOff = during('outage', 'old-graph') > 0 || during('fault') > 1
  return {
    ...findingOf(request.call, 'one-holder', `it conflicts with [${callText(holder.call)}]`),
    known: isCutOff ? KnownFault.LOST_LOCK : upgrades ? KnownFault.UPGRADE : undefined,
  }
}

function needlessRefusal(
  history: History,
  { call }: Request,
  rivals: readonly Request[],
): Finding | undefined {
  const concurrent = rivals.filter(rival => overlaps(rival, call))
  const mayHold = ({ call: { errno } }: Request): boolean =>
    errno !== Errno.EAGAIN && errno !== Errno.EDEADLK
  if (concurrent.some(mayHold)) return undefined
  if (history.during(call.client, call.started, call.ended, 'outage', 'old-graph').length > 0)
    return undefined
  return {
    ...findingOf(call, 'free-lock', 'no other owner has held a conflicting lock'),
    known: concurrent.length > 0 ? KnownFault.BOTH_REFUSED : undefined,
  }
}

function requestsOf({ calls, deaths }: History): Request[] {
  const all = calls.flatMap(call =>
    call.lock === undefined ? [] : { call, flock: call.lock.flock },
  )
  return all
    .filter(({ flock }) => flock.type !== LockType.UNLCK)
    .map(({ call, flock }) => {
      const own = all.filter(other => other.flock.lkOwner === flock.lkOwner)
      const unlock = own.find(other => other.flock.type === LockType.UNLCK)?.call
      const death = deaths.get(call.client) ?? NEVER
      const released =
        unlock?.errno === 0
          ? unlock.ended
          : Math.min(unlock?.ended ?? NEVER, death) + DEAD_HOLDER_MS
      return {
        call,
        flock,
        heldUntil: Math.min(unlock?.started ?? NEVER, death),
        freeFrom: call.errno === Errno.EAGAIN ? call.ended : released,
        isUpgrade: own[0]?.call !== call,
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
