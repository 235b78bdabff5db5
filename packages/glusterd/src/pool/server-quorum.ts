/**
 * Server quorum (glusterd-server-quorum.c): a server that is connected to too few of its peers stops
 * the bricks of every volume with `cluster.server-quorum-type server`, and refuses commands. It is
 * counted from heartbeats, and is independent of etcd's quorum.
 */

import { ManagementError } from '@ashlar/contract'
import type { Volume } from '../model/volume/volume.ts'
import type { PoolContext } from './context.ts'
import type { PeerLink } from './peer-link.ts'

type QuorumView = Pick<PoolContext, 'state' | 'links'>

export const QUORUM_TYPE = 'cluster.server-quorum-type'
export const QUORUM_RATIO = 'cluster.server-quorum-ratio'

/** Servers needed, this one included. Without a ratio: more than half. */
export function requiredServers(servers: number, ratio: string | undefined): number {
  if (ratio === undefined) return Math.floor(servers / 2) + 1
  return Math.ceil((servers * Number.parseFloat(ratio)) / 100)
}

export function usesServerQuorum(volume: Volume): boolean {
  return volume.options.get(QUORUM_TYPE) === 'server'
}

export function hasServerQuorum(pool: QuorumView): boolean {
  return isQuorum(pool, link => link.connected)
}

/**
 * Just after glusterd's start, quorum is neither met nor lost. No brick may start then, but to stop
 * the running ones would turn a late first heartbeat into an outage.
 */
export function hasLostServerQuorum(pool: QuorumView): boolean {
  return !pool.state.frozen && !isQuorum(pool, link => link.connected || link.undecided)
}

function isQuorum({ state, links }: QuorumView, isActive: (link: PeerLink) => boolean): boolean {
  const members = links.members()
  const active = members.filter(isActive).length + 1
  return active >= requiredServers(members.length + 1, state.definition.options.get(QUORUM_RATIO))
}

/** Throws QUORUM_LOST if any volume uses server quorum and it is not met. */
export function requireServerQuorum(
  pool: QuorumView,
  message = 'Quorum not met. Volume operation not allowed.',
): void {
  if (hasServerQuorum(pool) || !pool.state.volumes().some(usesServerQuorum)) return
  throw new ManagementError(
    'QUORUM_LOST',
    `${message} Bring more servers back, or set ${QUORUM_TYPE} to none on all volumes.`,
  )
}

export function requirePeerQuorum(pool: QuorumView): void {
  requireServerQuorum(
    pool,
    'Cluster quorum is not met. Changing peers is not allowed in this state.',
  )
}
