/**
 * `peer detach`. The command only commits member → leaving. The keeper then moves the server's etcd
 * vote away and removes its record, so the detach completes whichever glusterd crashes.
 */

import { ManagementError } from '@ashlar/contract'
import { delay } from '@ashlar/core'
import {
  type Definition,
  hostsBricks,
  type Peer,
  PeerState,
  withPeer,
} from '../model/definition/definition.ts'
import type { PoolContext } from './context.ts'
import { RECHECK } from './procedures.ts'
import { requirePeerQuorum } from './server-quorum.ts'

const DETACH_MS_MAX = 60_000
const POLL_MS = 100
const NOTIFY_MS_MAX = 5_000

/** Commits the intent and returns the server. Rejects with GlusterFS's messages. */
export async function beginDetach(
  pool: PoolContext,
  host: string,
  force: boolean,
  veto: (serverId: string) => void,
): Promise<Peer> {
  const { state, store, hosts, links } = pool
  const uuid = await hosts.serverOf(host)
  if (uuid === state.serverId) throw new ManagementError('PEER_REFUSED', `${host} is localhost`)
  const detachable = (definition: Definition): Peer => {
    const peer = definition.peers.get(uuid ?? '')
    if (peer === undefined) {
      throw new ManagementError('HOST_UNKNOWN', `${host} is not part of cluster`)
    }
    if (!hostsBricks(definition, peer.uuid)) return peer
    throw new ManagementError(
      'PEER_HAS_BRICKS',
      `Peer ${host} hosts one or more bricks. If the peer is in not recoverable state then use ` +
        'either replace-brick or remove-brick command with force to remove all bricks from the ' +
        'peer and attempt the peer detach again.',
    )
  }
  const peer = detachable(state.definition)
  veto(peer.uuid)
  if (!force) {
    await links.check()
    if (links.members().some(link => !link.connected && link.peer.uuid !== uuid)) {
      throw new ManagementError(
        'PEER_UNREACHABLE',
        "One of the peers is probably down. Check with 'peer status'",
      )
    }
    requirePeerQuorum(pool)
  }
  await store.update(definition => {
    // Two servers that detach each other must not both succeed.
    if (definition.peers.get(state.serverId)?.state !== PeerState.MEMBER) {
      throw new ManagementError('PEER_REFUSED', 'This server is being detached itself')
    }
    return withPeer(definition, { ...detachable(definition), state: PeerState.LEAVING })
  })
  return peer
}

/** Waits until the keeper has removed the server, then notifies the server if it is up. */
export async function awaitDetach(pool: PoolContext, peer: Peer, host: string): Promise<void> {
  const { state, store, client, env } = pool
  const deadline = env.clock.monotonic() + DETACH_MS_MAX
  while (state.definition.peers.has(peer.uuid)) {
    if (env.clock.monotonic() > deadline) {
      throw new ManagementError(
        'BUSY',
        `${host} still has a vote in etcd. The detach continues in the background; check with ` +
          "'peer status' and 'pool status'",
      )
    }
    await delay(env.clock, POLL_MS)
    // etcd is briefly unavailable while its leadership moves.
    await store.poll().catch(() => undefined)
  }
  const { fingerprint } = peer
  if (fingerprint === undefined) return
  // A server that is down, or has left already, learns it from its own heartbeat.
  await client
    .call({ host, fingerprint }, RECHECK, {}, { timeoutMs: NOTIFY_MS_MAX })
    .catch(() => undefined)
}
