/**
 * Admission: the probed server's side of `peer probe`.
 *
 *   free --hello--> reserved (10 s) --join--> joining --own commit--> member
 *
 * The server commits its membership itself, after it has saved the pool's copy. So the pool never
 * has a member that does not know it, whichever side crashes.
 */

import { ManagementError } from '@ashlar/contract'
import { PeerState, withPeer } from '../model/definition/definition.ts'
import { FORMAT_MAX } from '../model/definition/format.ts'
import type { PoolContext } from './context.ts'
import type { CopySync } from './copy-sync.ts'
import { findEtcd } from './etcd/program.ts'
import { releaseRefusal } from './format.ts'
import { tokenlessProbeRefusal } from './probe-rule.ts'
import { HELLO, JOIN, PING } from './procedures.ts'
import {
  type Caller,
  handle,
  type Handler,
  type ReplyOf,
  type RequestOf,
} from './transport/procedure.ts'
import { prove, readJoinToken, verify } from './transport/proof.ts'

/** Other probes wait this long for the caller. Its own join is accepted until one takes over. */
const RESERVATION_MS = 10_000
const PING_MS_MAX = 10_000

export class Admission {
  /** Set while this server runs a probe of its own. */
  probing = false
  readonly #pool: PoolContext
  readonly #sync: CopySync
  #reservation:
    | { readonly fingerprint: string; readonly uuid: string; readonly until: number }
    | undefined

  constructor(pool: PoolContext, sync: CopySync) {
    this.#pool = pool
    this.#sync = sync
  }

  readonly handlers: readonly Handler[] = [
    handle(HELLO, (request, caller) => this.#hello(request, caller)),
    handle(JOIN, (_request, caller) => this.#join(caller)),
  ]

  /** True while another server's probe of this one is under way. */
  get reserved(): boolean {
    return (this.#reservation?.until ?? 0) > this.#pool.env.clock.monotonic() || this.#joining
  }

  /** Commits joining → member. Does nothing in any other state. */
  async confirm(): Promise<void> {
    const { state, store } = this.#pool
    if (!this.#joining) return
    await store.update(definition => {
      const self = definition.peers.get(state.serverId)
      if (self?.state !== PeerState.JOINING) return undefined
      return withPeer(definition, { ...self, state: PeerState.MEMBER })
    })
  }

  get #joining(): boolean {
    const { definition, serverId } = this.#pool.state
    return definition.peers.get(serverId)?.state === PeerState.JOINING
  }

  /**
   * A joining server is still free for the pool whose probe was interrupted. A reinstalled one, which
   * was given GlusterFS's peer files and nothing else, is free for those peers.
   */
  #isFree(caller: Caller, callerId: string): boolean {
    const { definition, frozen } = this.#pool.state
    const { peers, volumes, operations } = definition
    if (this.#joining) return caller.uuid !== undefined
    return (
      volumes.size + operations.size === 0 && (peers.size === 0 || (frozen && peers.has(callerId)))
    )
  }

  async #hello(request: RequestOf<typeof HELLO>, caller: Caller): Promise<ReplyOf<typeof HELLO>> {
    const { state, settings, identity, hosts, env } = this.#pool
    const { fingerprint } = await identity.credentials()
    const exchange = { caller: caller.fingerprint, callee: fingerprint }
    const token = readJoinToken(settings.joinTokenFile)
    const uuid = state.serverId
    if (!verify(token, 'caller', exchange, request.proof)) {
      env.log.warning('refused a probe with a wrong join token', { from: caller.address })
      return { uuid, verdict: 'wrong-token', callerName: caller.address }
    }
    const isRoot = process.getuid?.() === 0
    const refusal = token === undefined && tokenlessProbeRefusal(caller, settings, isRoot)
    if (typeof refusal === 'string') {
      env.log.warning('refused a probe without a join token', { from: caller.address })
      throw new ManagementError('PEER_REFUSED', refusal)
    }
    const callerName = await hosts.nameOf(caller.address)
    const proof = token === undefined ? undefined : prove(token, 'callee', exchange)
    const etcd = await findEtcd(settings.etcdProgram)
    if (request.renew === true) this.#renew(caller)
    const lacksEtcd = request.needsEtcd && etcd.obstacle !== undefined
    const verdict = this.#reserve(request, caller, lacksEtcd)
    return {
      uuid: state.serverId,
      verdict,
      callerName,
      proof,
      etcd: etcd.version,
      format: FORMAT_MAX,
    }
  }

  /** A server that probes may be probing itself under another name. */
  #renew(caller: Caller): void {
    const { state, identity, env } = this.#pool
    const { peers, volumes, operations } = state.definition
    const isReserved = this.reserved && this.#reservation?.fingerprint !== caller.fingerprint
    if (this.probing || isReserved || peers.size + volumes.size + operations.size > 0) return
    const previous = state.serverId
    // The key first: after a crash the clone is still recognized by its UUID.
    identity.discard()
    state.renewServerId()
    env.log.warning('this clone has taken a UUID of its own', { previous, uuid: state.serverId })
  }

  #reserve(
    request: RequestOf<typeof HELLO>,
    caller: Caller,
    lacksEtcd: boolean,
  ): ReplyOf<typeof HELLO>['verdict'] {
    const { state, env } = this.#pool
    if (!this.#isFree(caller, request.uuid) || request.uuid === state.serverId) return 'occupied'
    if (lacksEtcd) return 'no-etcd'
    const now = env.clock.monotonic()
    const held = this.#reservation
    if (held !== undefined && held.until > now && held.fingerprint !== caller.fingerprint) {
      return 'busy'
    }
    // Of two servers that probe each other at the same time, the lower UUID goes on.
    if (this.probing && state.serverId < request.uuid) return 'busy'
    this.#reservation = {
      fingerprint: caller.fingerprint,
      uuid: request.uuid,
      until: now + RESERVATION_MS,
    }
    return 'accepted'
  }

  async #join(caller: Caller): Promise<ReplyOf<typeof JOIN>> {
    const { state, identity, links, client } = this.#pool
    const reservation = this.#reservation
    if (reservation?.fingerprint !== caller.fingerprint) {
      throw new ManagementError('PEER_REFUSED', 'this server is not reserved for the caller')
    }
    try {
      const target = { host: caller.address, fingerprint: caller.fingerprint }
      const copy = await this.#sync.fetch(target)
      // A server announces its format only in replies.
      const { format } = await client.call(target, PING, {}, { timeoutMs: PING_MS_MAX })
      const refusal = releaseRefusal(
        copy.definition.peers.get(reservation.uuid)?.hostnames[0] ?? caller.address,
        format,
      )
      if (refusal !== undefined) throw new ManagementError('PEER_REFUSED', refusal)
      const { fingerprint } = await identity.credentials()
      const listed = copy.definition.peers.get(state.serverId)?.fingerprint === fingerprint
      if (copy.epoch.id === state.epoch?.id) state.accept(copy.definition)
      else if (listed && this.#isFree(caller, reservation.uuid)) state.commit(copy)
      else throw new ManagementError('PEER_REFUSED', 'this server is no longer free to join')
      await this.confirm()
    } finally {
      this.#reservation = undefined
    }
    await links.settled()
    return {}
  }
}
