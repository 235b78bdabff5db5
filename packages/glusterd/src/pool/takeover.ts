/**
 * Takeover of a GlusterFS pool. A server that has GlusterFS's peer files but no epoch serves its
 * definition frozen, and polls its peers (the census). Once all of them run Ashlar, the one with the
 * lowest UUID merges their definitions and founds the first epoch; the others then fetch it.
 *
 * The servers do not know each other's keys yet. They prove the join token, or else a volume's
 * password together with their recorded address.
 */

import { hostname } from 'node:os'
import { ManagementError } from '@ashlar/contract'
import { Mutex } from '@ashlar/core'
import { type Definition, type Peer, peerName, withPeer } from '../model/definition/definition.ts'
import { deserialize, serialize } from '../store/records.ts'
import type { PoolContext } from './context.ts'
import type { CopySync } from './copy-sync.ts'
import { foundEpoch } from './founding.ts'
import { CENSUS } from './procedures.ts'
import { type CensusEntry, mergeCensus } from './takeover-merge.ts'
import { UnreachableError } from './transport/client.ts'
import {
  type Caller,
  handle,
  type Handler,
  type ReplyOf,
  type RequestOf,
} from './transport/procedure.ts'
import { prove, readJoinToken, verify } from './transport/proof.ts'

const CENSUS_MS_MAX = 10_000

export class Takeover {
  /** What the takeover is waiting for, for `pool status`. */
  obstacles: readonly string[] = []
  readonly #pool: PoolContext
  readonly #sync: CopySync
  readonly #mutex = new Mutex()

  constructor(pool: PoolContext, sync: CopySync) {
    this.#pool = pool
    this.#sync = sync
  }

  readonly handlers: readonly Handler[] = [
    handle(CENSUS, (request, caller) => this.#answer(request, caller)),
  ]

  /** One round of the census. */
  step(): Promise<void> {
    return this.#mutex.run(async () => {
      const { state } = this.#pool
      try {
        const merged = await this.#census()
        if (merged === undefined || this.obstacles.length > 0) return
        const peers = [...merged.peers.values()]
        const missing = peers.filter(peer => peer.fingerprint === undefined)
        this.obstacles = missing.map(peer => `${peerName(peer)} is known to some servers only`)
        if (missing.length > 0 || peers.some(peer => peer.uuid < state.serverId)) return
        await foundEpoch(this.#pool, merged)
      } catch (error) {
        this.obstacles = [(error as Error).message]
        throw error
      }
    })
  }

  /** Founds the epoch now. A server that is missing joins it when it runs Ashlar. */
  completeWithoutMissing(): Promise<void> {
    return this.#mutex.run(async () => {
      const merged = await this.#census()
      if (merged !== undefined) await foundEpoch(this.#pool, merged)
    })
  }

  /** Returns undefined if this server has an epoch by now. */
  async #census(): Promise<Definition | undefined> {
    const { state, identity } = this.#pool
    if (!state.frozen) return undefined
    const obstacles: string[] = []
    const entries = await Promise.all(
      state.peers().map(peer =>
        this.#poll(peer).catch((error: Error) => {
          const reason =
            error instanceof UnreachableError ? 'it is down or still runs GlusterFS' : error.message
          obstacles.push(`waiting for ${peerName(peer)}: ${reason}`)
          return undefined
        }),
      ),
    )
    this.obstacles = obstacles
    const { fingerprint } = await identity.credentials()
    if (!state.frozen) return undefined
    const [brick] = state.volumes().flatMap(volume => state.localBricks(volume))
    const name = brick?.hostname ?? hostname()
    const own = { uuid: state.serverId, name, fingerprint, definition: state.definition }
    return mergeCensus([own, ...entries.filter(entry => entry !== undefined)])
  }

  /** Follows the peer's epoch instead, if it has one. */
  async #poll(peer: Peer): Promise<CensusEntry | undefined> {
    const { state, client, identity, links } = this.#pool
    const target = await client.identify(links.get(peer.uuid)?.host ?? peerName(peer))
    const { fingerprint } = await identity.credentials()
    const exchange = { caller: fingerprint, callee: target.fingerprint }
    const volume = state.volumes()[0]?.name
    const secret = this.#secret(volume)
    const proof = secret === undefined ? undefined : prove(secret, 'caller', exchange)
    const request = { uuid: state.serverId, volume, proof }
    const reply = await client.call(target, CENSUS, request, { timeoutMs: CENSUS_MS_MAX })
    if (reply.uuid !== peer.uuid || !verify(secret, 'callee', exchange, reply.proof)) {
      throw new Error('another server answers at its address')
    }
    if (reply.definition !== undefined) {
      const definition = deserialize(reply.definition)
      return { uuid: peer.uuid, name: peerName(peer), fingerprint: target.fingerprint, definition }
    }
    const { epoch, definition } = await this.#sync.fetch(target)
    this.#sync.follow(epoch, definition)
    return undefined
  }

  async #answer(
    request: RequestOf<typeof CENSUS>,
    caller: Caller,
  ): Promise<ReplyOf<typeof CENSUS>> {
    const { state, store, identity, hosts, settings } = this.#pool
    const refuse = (reason: string): never => {
      throw new ManagementError('PEER_REFUSED', `it refuses this server: ${reason}`)
    }
    const peer = state.peers().find(({ uuid }) => uuid === request.uuid)
    if (peer === undefined || (peer.fingerprint ?? caller.fingerprint) !== caller.fingerprint) {
      return refuse('it is not one of its peers, or has joined with another key')
    }
    const { fingerprint } = await identity.credentials()
    const exchange = { caller: caller.fingerprint, callee: fingerprint }
    const secret = this.#secret(request.volume)
    const unproved = secret === undefined && state.definition.volumes.size > 0
    if (unproved || !verify(secret, 'caller', exchange, request.proof)) {
      refuse(`the join token or the password of volume ${request.volume ?? '(none)'} differs`)
    }
    const tokenless = readJoinToken(settings.joinTokenFile) === undefined
    if (tokenless && !(await hosts.addressesOf(peer)).includes(caller.address)) {
      refuse(`it calls from ${caller.address}, which is not its recorded address; use a join token`)
    }
    const proof = secret === undefined ? undefined : prove(secret, 'callee', exchange)
    const reply = { uuid: state.serverId, proof }
    if (state.epoch === undefined) return { ...reply, definition: serialize(state.definition) }
    if (peer.fingerprint !== undefined) return reply
    await store.update(definition => {
      const current = definition.peers.get(peer.uuid)
      if (current === undefined || current.fingerprint !== undefined) return undefined
      return withPeer(definition, { ...current, fingerprint: caller.fingerprint })
    })
    return reply
  }

  #secret(volume: string | undefined): string | undefined {
    const { settings, state } = this.#pool
    return readJoinToken(settings.joinTokenFile) ?? state.volume(volume ?? '')?.password
  }
}
