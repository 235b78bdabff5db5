/**
 * A server that is cut off takes the rest of the pool for down. It cannot tell that from a real outage,
 * so it raises alerts, and marks them. After it has rejoined, the pool can tell.
 */

import type { PoolEvent } from '@ashlar/contract'
import type { Pool } from '../../pool/pool.ts'
import { closedBy } from './alert.ts'

/** The two sides notice a partition at different times, and their clocks differ. */
const SKEW_SECONDS_MAX = 60

/** Counts all servers, whether they vote in etcd or not. */
export function hasMajority({ links }: Pool): boolean {
  const peers = links.members()
  return 2 * (1 + peers.filter(({ responsive }) => responsive).length) > 1 + peers.length
}

/** The ids of the alerts that a server raised in a minority, while the majority reported that server as down. */
export function refutedIds(events: readonly PoolEvent[]): Set<string> {
  const doubtful = events.filter(({ message }) => message['minority'] !== undefined)
  if (doubtful.length === 0) return new Set()
  const ends = new Map(events.flatMap(end => closedBy(end).map(id => [id, end.ts] as const)))
  const outages = events.filter(
    ({ event, message }) =>
      event === 'PROBLEM_RAISED' &&
      message['code'] === 'SERVER_DOWN' &&
      message['minority'] === undefined,
  )
  const isRefuted = ({ nodeid, ts }: PoolEvent): boolean =>
    outages.some(
      ({ id, message, ts: since }) =>
        message['uuid'] === nodeid &&
        ts >= since - SKEW_SECONDS_MAX &&
        ts <= (ends.get(id) ?? Infinity),
    )
  return new Set(doubtful.filter(isRefuted).map(({ id }) => id))
}
