/**
 * `pool recover`: founds a new epoch from the newest reachable copy when etcd's quorum is lost for
 * good. It is never automatic while a server is unreachable: both sides of a partition would recover,
 * and diverge.
 */

import { ManagementError } from '@ashlar/contract'
import { PeerState } from '../model/definition/definition.ts'
import type { PoolContext } from './context.ts'
import type { CopySync } from './copy-sync.ts'
import { foundEpoch } from './founding.ts'
import { leads } from './leader.ts'
import { RECHECK } from './procedures.ts'
import type { Takeover } from './takeover.ts'

const NOTIFY_MS_MAX = 10_000

/** With `force` it also runs while there is quorum, which replaces etcd's certificate authority. */
export async function recover(
  pool: PoolContext,
  deps: { readonly sync: CopySync; readonly takeover: Takeover },
  force: boolean,
): Promise<void> {
  const { state, links } = pool
  // The heartbeats fetch any newer copy.
  await links.check()
  if (state.definition.peers.size === 0) {
    throw new ManagementError('PEER_REFUSED', 'This server is not part of a pool')
  }
  if (state.frozen) return deps.takeover.completeWithoutMissing()
  if (!force && (await hasQuorum(pool))) {
    throw new ManagementError('PEER_REFUSED', 'The pool has quorum; there is nothing to recover')
  }
  const { definition } = state
  if (definition.peers.get(state.serverId)?.state !== PeerState.MEMBER) {
    return deps.sync.leave('the pool that it was joining or leaving is lost')
  }
  const peers = [...definition.peers].filter(([, peer]) => peer.state !== PeerState.JOINING)
  await foundEpoch(pool, { ...definition, peers: new Map(peers), operations: new Map() })
  const reachable = links.all().filter(link => link.responsive)
  await Promise.allSettled(reachable.map(link => link.call(RECHECK, {}, NOTIFY_MS_MAX)))
  await links.check()
}

/** For an etcd that cannot start again. With every server's copy at hand, no acknowledged change is lost. */
export async function recoverIfComplete(
  pool: PoolContext,
  deps: Parameters<typeof recover>[1],
): Promise<void> {
  const { links, store, env } = pool
  const mayRecover = (): boolean =>
    leads(pool, 'pool') &&
    links.all().every(link => link.responsive) &&
    store.divergence === undefined
  if (!mayRecover() || (await hasQuorum(pool)) || !mayRecover()) return
  env.log.warning('etcd cannot read its members after an upgrade; starting a new cluster')
  await recover(pool, deps, true)
}

async function hasQuorum({ store }: PoolContext): Promise<boolean> {
  try {
    await store.refresh()
    return (await store.lackOfSpace()) === undefined
  } catch (error) {
    if (error instanceof ManagementError && error.code === 'QUORUM_LOST') return false
    throw error
  }
}
