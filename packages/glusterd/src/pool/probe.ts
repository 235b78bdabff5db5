/**
 * `peer probe`, on the server that runs it. The target is recorded as joining, and becomes a member
 * by its own commit (admission.ts). A joining record that is left by a crash expires (keeper.ts).
 */

import { ManagementError, type ProbeResult } from '@ashlar/contract'
import { delay } from '@ashlar/core'
import {
  type Peer,
  peerName,
  PeerState,
  withoutPeer,
  withPeer,
  withPeerDetached,
} from '../model/definition/definition.ts'
import { isHostName, sameHost } from '../system/addresses.ts'
import { poolPorts } from '../system/settings.ts'
import type { Admission } from './admission.ts'
import type { PoolContext } from './context.ts'
import { requireCompatibleEtcd } from './etcd-versions.ts'
import { ETCD_MISSING } from './etcd/program.ts'
import { formatRefusal, releaseRefusal } from './format.ts'
import { externalEndpoints, foundEpoch, requireEtcd } from './founding.ts'
import { HELLO, JOIN } from './procedures.ts'
import { requirePeerQuorum } from './server-quorum.ts'
import { type Target, UnreachableError } from './transport/client.ts'
import type { ReplyOf } from './transport/procedure.ts'
import { prove, readJoinToken, verify } from './transport/proof.ts'

const HELLO_MS_MAX = 10_000
export const JOIN_MS_MAX = 15_000
/** How long a probe waits for another probe that involves either server. */
const BUSY_MS_MAX = 20_000
const BUSY_RETRY_MS = 200
const PEERS_MAX = 256
const NAMES_MAX = 16

export const BEING_DETACHED =
  'Peer is already being detached from cluster.\nCheck peer status by running gluster peer status'

interface Greeting {
  readonly target: Target
  readonly reply: ReplyOf<typeof HELLO>
}

/** Rejects with ManagementError; the pool then has no record of the target. */
export async function probe(
  pool: PoolContext,
  admission: Admission,
  host: string,
): Promise<ProbeResult> {
  if (!isHostName(host)) {
    throw new ManagementError('REQUEST_INVALID', `${host} is an invalid address`)
  }
  const { clock } = pool.env
  const deadline = clock.monotonic() + BUSY_MS_MAX
  try {
    while (clock.monotonic() < deadline) {
      admission.probing = !admission.reserved
      const result = admission.probing ? await attempt(pool, admission, host) : undefined
      if (result !== undefined) return result
      await delay(clock, BUSY_RETRY_MS)
    }
  } finally {
    admission.probing = false
  }
  throw new ManagementError('BUSY', `Another probe of ${host} or of this server is in progress`)
}

/** Returns undefined if another probe is in the way. */
async function attempt(
  pool: PoolContext,
  admission: Admission,
  host: string,
): Promise<ProbeResult | undefined> {
  const { state, hosts, settings } = pool
  const known = (uuid: string): ProbeResult => ({
    outcome: 'known',
    uuid,
    message: `Host ${host} port ${settings.port} already in peer list`,
  })
  const uuid = await hosts.serverOf(host)
  if (uuid === state.serverId) {
    return { outcome: 'localhost', uuid, message: 'Probe on localhost not needed' }
  }
  const peer = uuid === undefined ? undefined : state.definition.peers.get(uuid)
  if (peer !== undefined && peer.state !== PeerState.JOINING) {
    const readmitted = await readmit(pool, peer, host)
    if (readmitted !== undefined) return readmitted
    await addName(pool, peer, host)
    return known(peer.uuid)
  }

  await requireEtcd(pool)
  requirePeerQuorum(pool)
  await pool.store.refresh()
  let greeting = await greet(pool, host)
  if (isClone(pool, greeting)) {
    await greet(pool, host, true)
    greeting = await greet(pool, host)
  }
  if (admission.reserved || greeting.reply.verdict === 'busy') return undefined
  const sameKey = state.peers().find(each => each.fingerprint === greeting.target.fingerprint)
  if (sameKey !== undefined && sameKey.state !== PeerState.JOINING) {
    await addName(pool, sameKey, host)
    return known(sameKey.uuid)
  }
  await refuseUnless(pool, greeting)
  await admit(pool, greeting)
  return { outcome: 'joined', uuid: greeting.reply.uuid, message: 'success' }
}

/**
 * The target has the UUID of a member, but was probed under a name that is not that member's. A member
 * itself, reached under a new name, is not free, and ignores the request to renew its identity.
 */
function isClone({ state }: PoolContext, { reply }: Greeting): boolean {
  const namesake = state.definition.peers.get(reply.uuid)
  const taken =
    reply.uuid === state.serverId ||
    (namesake !== undefined && namesake.state !== PeerState.JOINING)
  return taken && reply.verdict !== 'wrong-token'
}

/**
 * Admits the new key of a member that was reinstalled and given its old UUID. Undefined if the member
 * is connected or unreachable, or still has its state.
 */
async function readmit(
  pool: PoolContext,
  peer: Peer,
  host: string,
): Promise<ProbeResult | undefined> {
  const { links, store, client } = pool
  const { uuid } = peer
  const name = peerName(peer)
  const refuse = (message: string): never => {
    throw new ManagementError('PEER_REFUSED', message)
  }
  if (peer.state !== PeerState.MEMBER || peer.fingerprint === undefined) return undefined
  await links.get(uuid)?.check()
  if (links.isConnected(uuid)) return undefined
  const greeting = await greet(pool, host).catch((error: unknown) => {
    if (error instanceof ManagementError && error.code === 'PEER_UNREACHABLE') return undefined
    throw error
  })
  if (greeting === undefined) return undefined
  const { target, reply } = greeting
  if (target.fingerprint === peer.fingerprint && reply.verdict !== 'accepted') return undefined
  if (reply.verdict !== 'wrong-token' && reply.uuid !== uuid) {
    refuse(
      `${host} has a new UUID. To take the place of ${name}, it needs 'UUID=${uuid}' in its ` +
        'glusterd.info; stop its glusterd for the edit. Otherwise detach the old server first',
    )
  }
  if (reply.verdict === 'busy')
    throw new ManagementError('BUSY', `Another probe of ${host} is in progress`)
  if (reply.verdict === 'occupied') {
    refuse(
      `${host} has a new key, but also volumes or other peers. Keep only its glusterd.info, and probe again`,
    )
  }
  await refuseUnless(pool, greeting)
  await store.update(definition => {
    const current = definition.peers.get(uuid)
    if (
      current?.state !== PeerState.MEMBER ||
      current.fingerprint !== peer.fingerprint ||
      links.isConnected(uuid)
    ) {
      throw new ManagementError('BUSY', `${name} has just changed. Please try again.`)
    }
    if (current.fingerprint === target.fingerprint) return undefined
    return withPeer(withPeerDetached(definition, current), {
      ...current,
      fingerprint: target.fingerprint,
    })
  })
  await removeLostVote(pool, uuid)
  await client.call(target, JOIN, {}, { timeoutMs: JOIN_MS_MAX }).catch((error: Error) => {
    refuse(`${host} has not fetched the pool's state: ${error.message}. Probe it again`)
  })
  const message = `success: ${name} has rejoined with a new key, and its old key is revoked`
  return { outcome: 'joined', uuid, message }
}

/** The probe would take the dead etcd member of a reinstalled server for its vote, and not wait. */
async function removeLostVote({ state, store, env }: PoolContext, uuid: string): Promise<void> {
  if (state.epoch === undefined) return
  try {
    const { cluster } = await store.connection(state.epoch)
    const members = (await cluster?.members(state.definition.peers.values())) ?? []
    const lost = members.find(({ server }) => server === uuid)
    if (lost !== undefined && members.length > 1) await cluster?.remove(lost)
  } catch (error) {
    // The server removes the member itself once it has joined.
    env.log.warning('cannot remove a lost etcd member', { reason: (error as Error).message })
  }
}

async function addName(pool: PoolContext, peer: Peer, host: string): Promise<void> {
  if (peer.state === PeerState.LEAVING) throw new ManagementError('PEER_REFUSED', BEING_DETACHED)
  if (peer.hostnames.some(name => sameHost(name, host))) return
  await pool.store.update(definition => {
    const current = definition.peers.get(peer.uuid)
    if (current === undefined || pool.hosts.peerNamed(host) !== undefined) return undefined
    if (current.hostnames.length >= NAMES_MAX) {
      throw new ManagementError('PEER_REFUSED', `A server can have at most ${NAMES_MAX} names`)
    }
    return withPeer(definition, { ...current, hostnames: [...current.hostnames, host] })
  })
}

async function greet(pool: PoolContext, host: string, renew = false): Promise<Greeting> {
  const { client, identity, settings, state, env } = pool
  const token = readJoinToken(settings.joinTokenFile)
  try {
    const target = await client.identify(host)
    const { fingerprint } = await identity.credentials()
    const exchange = { caller: fingerprint, callee: target.fingerprint }
    const request = {
      uuid: state.serverId,
      needsEtcd: externalEndpoints(pool).length === 0,
      renew,
      proof: token === undefined ? undefined : prove(token, 'caller', exchange),
    }
    const reply = await client.call(target, HELLO, request, {
      timeoutMs: HELLO_MS_MAX,
      privilegedPort: true,
    })
    const proved = verify(token, 'callee', exchange, reply.proof)
    return { target, reply: proved ? reply : { ...reply, verdict: 'wrong-token' } }
  } catch (error) {
    if (!(error instanceof UnreachableError)) throw error
    const port = poolPorts(settings).api
    env.log.warning('the probed server is unreachable', { host, port, reason: error.message })
    throw new ManagementError(
      'PEER_UNREACHABLE',
      'Probe returned with Transport endpoint is not connected',
    )
  }
}

/** Rejects with ManagementError unless the target can become a member. */
async function refuseUnless(pool: PoolContext, { target, reply }: Greeting): Promise<void> {
  const { state, settings } = pool
  const { host } = target
  const refuse = (message: string): never => {
    throw new ManagementError('PEER_REFUSED', message)
  }
  if (reply.verdict === 'wrong-token') {
    refuse(`${host} and this server do not have the same join token in ${settings.joinTokenFile}`)
  }
  if (reply.uuid === state.serverId) refuse(`Peer uuid (host ${host}) is same as local uuid`)
  if (reply.verdict === 'no-etcd') {
    throw new ManagementError(
      'ETCD_UNAVAILABLE',
      `On ${host}: ${reply.etcd === undefined ? '' : `etcd has version ${reply.etcd}. `}${ETCD_MISSING}`,
    )
  }
  if (reply.verdict === 'occupied') {
    refuse(`${host} is either already part of another cluster or having volumes configured`)
  }
  if (!/^[0-9a-f-]{36}$/.test(reply.uuid) || !isHostName(reply.callerName)) {
    refuse(`${host} sent a malformed reply`)
  }
  const refusal = releaseRefusal(host, reply.format)
  if (refusal !== undefined) refuse(refusal)
  if ((reply.format ?? 0) < state.definition.format) throw formatRefusal(host, true)
  const { peers } = state.definition
  if (peers.size >= PEERS_MAX && !peers.has(reply.uuid))
    refuse(`A pool has at most ${PEERS_MAX} servers`)
  if (reply.etcd !== undefined && externalEndpoints(pool).length === 0) {
    await requireCompatibleEtcd(pool, host, reply.etcd)
  }
}

async function admit(pool: PoolContext, { target, reply }: Greeting): Promise<void> {
  const { state, store, client, identity } = pool
  const { host, fingerprint } = target
  if (state.epoch === undefined) {
    const self = {
      uuid: state.serverId,
      hostnames: [reply.callerName],
      state: PeerState.MEMBER,
      joined: 0,
      fingerprint: (await identity.credentials()).fingerprint,
    }
    await foundEpoch(pool, withPeer(state.definition, self))
  }
  const { uuid } = reply
  await store.update(definition => {
    const other = definition.peers.get(uuid)
    if (other !== undefined && other.state !== PeerState.JOINING) {
      if (other.fingerprint === fingerprint) return undefined
      throw new ManagementError(
        'PEER_REFUSED',
        `${host} has the UUID of ${other.hostnames[0]}, but not its key. Detach that server first`,
      )
    }
    const joined = definition.generation + 1
    const peer = { uuid, hostnames: [host], state: PeerState.JOINING, joined, fingerprint }
    const detached = definition.detached.filter(key => key !== fingerprint)
    return { ...withPeer(definition, peer), detached }
  })
  let failure = 'it did not confirm its membership'
  await client.call(target, JOIN, {}, { timeoutMs: JOIN_MS_MAX }).catch((error: Error) => {
    failure = error.message
  })
  // The target's commit and this one exclude each other, so the outcome is certain afterwards.
  const after = await store.update(definition =>
    definition.peers.get(uuid)?.state === PeerState.JOINING
      ? withoutPeer(definition, uuid)
      : undefined,
  )
  if (after.peers.has(uuid)) return
  throw new ManagementError('PEER_REFUSED', `Failed to add peer information on ${host}: ${failure}`)
}
