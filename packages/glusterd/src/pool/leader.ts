/** The rule for which one server performs a duty. */

import { PeerState } from '../model/definition/definition.ts'
import { inMaintenance } from '../model/definition/maintenance.ts'
import type { Brick } from '../model/volume/volume.ts'
import type { PoolContext } from './context.ts'

/**
 * The pool's servers by UUID, or the servers of some bricks in their order. A server in maintenance
 * runs no brick, but keeps the pool's duties. Releases must agree on this, or no server might lead.
 */
export type Scope = 'pool' | readonly Pick<Brick, 'peer'>[]

/**
 * True if this server is the first responsive member of the scope. Each server decides from its own
 * heartbeats, so a duty must tolerate two leaders. The pool has no leader during a takeover.
 */
export function leads({ state, links }: PoolContext, scope: Scope): boolean {
  const { definition, serverId, epoch } = state
  const able = links.members().flatMap(link => (link.responsive ? link.peer.uuid : []))
  if (epoch === undefined || definition.peers.get(serverId)?.state === PeerState.MEMBER)
    able.push(serverId)
  if (scope === 'pool') return !state.frozen && able.sort()[0] === serverId
  const first = scope.find(({ peer }) => able.includes(peer) && !inMaintenance(definition, peer))
  return first?.peer === serverId
}
