/**
 * CopySync: keeps the local copy as new as the newest one that a peer has. Copies hold committed
 * generations only, so a server catches up from any peer, even while etcd has no quorum. It also
 * makes this server leave the pool when a peer reports that it was detached.
 */

import { isDeepStrictEqual } from 'node:util'
import { ManagementError } from '@ashlar/contract'
import { Mutex } from '@ashlar/core'
import { type Definition, emptyDefinition, PeerState } from '../model/definition/definition.ts'
import {
  type Epoch,
  hasDiverged,
  isAhead,
  isConflict,
  type Position,
} from '../model/definition/epoch.ts'
import { FORMAT_MAX } from '../model/definition/format.ts'
import { commitAt, isFork } from '../model/definition/lineage.ts'
import { TOMBSTONES } from '../model/definition/tombstones.ts'
import { deserialize, serialize } from '../store/records.ts'
import type { PoolContext } from './context.ts'
import type { PeerLink } from './peer-link.ts'
import { FETCH, PING, RECHECK, REVOKE } from './procedures.ts'
import type { Target } from './transport/client.ts'
import { handle, type Handler, type ReplyOf } from './transport/procedure.ts'

const FETCH_MS_MAX = 10_000

export class CopySync {
  /** Called before a copy that lacks some of this server's changes replaces the local one. */
  readonly onDiverged: ((next: Definition) => void)[] = []
  readonly #pool: PoolContext
  readonly #mutex = new Mutex()
  /** The position of each rival copy whose revocations have been adopted. */
  readonly #adopted = new WeakMap<PeerLink, Position>()

  constructor(pool: PoolContext) {
    this.#pool = pool
  }

  readonly handlers: readonly Handler[] = [
    handle(PING, (_request, { uuid, fingerprint, address }): ReplyOf<typeof PING> => {
      const { state, links, etcd, revocations } = this.#pool
      if (uuid !== undefined) {
        const link = links.get(uuid)
        link?.heardFrom(address)
        // The caller then counts this server as down, and sends it no commands.
        if (link?.refusal !== undefined) throw new ManagementError('PEER_REFUSED', link.refusal)
        return {
          standing: 'member',
          position: state.position,
          revoked: [...revocations.pending],
          etcd: etcd.version,
          lostPromotions: etcd.hasLostPromotions,
          format: FORMAT_MAX,
        }
      }
      return state.definition.detached.includes(fingerprint)
        ? { standing: 'detached', position: state.position }
        : { standing: 'unknown' }
    }),
    handle(FETCH, () => {
      const { epoch, definition } = this.#pool.state
      if (epoch === undefined) throw new Error('only the members of an epoch are authenticated')
      return { epoch, definition: serialize(definition) }
    }),
    handle(REVOKE, ({ ids }) => {
      const { revocations } = this.#pool
      revocations.add(ids)
      return { saveFailure: revocations.saveFailure }
    }),
    handle(RECHECK, async () => {
      await this.#pool.links.check()
      return {}
    }),
  ]

  /** Acts on the reply to a heartbeat. */
  async observe(link: PeerLink): Promise<void> {
    const { state, links } = this.#pool
    const self = state.definition.peers.get(state.serverId)
    const { standing, position } = link
    if (self === undefined) return
    if (standing === 'detached') {
      // A peer whose copy predates this server's admission speaks of an earlier membership.
      const outdated =
        position?.epochId === state.position.epochId && position.generation < self.joined
      if (!outdated) this.leave('it was detached')
    } else if (self.state === PeerState.JOINING) {
      if (links.all().every(each => each.standing === 'unknown')) this.leave('the probe was undone')
    }
    if (standing !== 'member' || position === undefined) return
    this.#pool.revocations.add(link.revoked)
    if (isAhead(position, state.position)) await this.reach(position, link)
    else {
      const own = commitAt(state.definition.lineage, position.generation)
      const comparable = position.epochId === state.position.epochId && own !== undefined
      link.forked = comparable && (position.commit ?? own) !== own
    }
    if (link.forked || isConflict(position, state.position))
      await this.#adoptRevocations(link, position)
  }

  /** Neither of two rival copies replaces the other until the operator chooses one. */
  async #adoptRevocations(link: PeerLink, position: Position): Promise<void> {
    if (isDeepStrictEqual(this.#adopted.get(link), position)) return
    const { definition } = await link.call(FETCH, {}, FETCH_MS_MAX)
    this.#pool.revocations.add(TOMBSTONES.read(deserialize(definition)))
    this.#adopted.set(link, position)
  }

  /** Fetches the peer's copy unless the local one has reached `position`. */
  reach(position: Position, link: PeerLink): Promise<void> {
    const { state } = this.#pool
    const behind = (): boolean => state.epoch !== undefined && isAhead(position, state.position)
    if (!behind()) return Promise.resolve()
    return this.#mutex.run(async () => {
      if (!behind()) return
      const { epoch, definition } = await link.call(FETCH, {}, FETCH_MS_MAX)
      if (state.epoch === undefined) return
      link.forked = !this.follow(epoch, deserialize(definition, state.definition))
    })
  }

  /** Fetches the copy of a server that is not linked yet. */
  async fetch(target: Target): Promise<{ epoch: Epoch; definition: Definition }> {
    const reply = await this.#pool.client.call(target, FETCH, {}, { timeoutMs: FETCH_MS_MAX })
    return { epoch: reply.epoch, definition: deserialize(reply.definition) }
  }

  /** Installs a copy if it is of a later generation or a later epoch. False for a fork within the epoch. */
  follow(epoch: Epoch, definition: Definition): boolean {
    const { state, env } = this.#pool
    if (epoch.id === state.epoch?.id) return state.accept(definition)
    if (epoch.number <= state.position.epoch) return true
    const diverged =
      state.epoch === undefined
        ? state.volumes().some(v => v.version > (definition.volumes.get(v.name)?.version ?? 0))
        : hasDiverged(state.position, epoch) || isFork(state.definition.lineage, definition.lineage)
    if (diverged) {
      const file = state.copyFile.keepDiverged({ definition: state.definition, epoch: state.epoch })
      env.log.error('the pool was recovered without changes that this server had', { file })
      this.#pool.revocations.carryInto(definition)
      for (const listener of this.onDiverged) listener(definition)
    }
    state.commit({ definition, epoch })
    env.log.info('following a new epoch', { number: epoch.number, id: epoch.id })
    return true
  }

  /** Becomes a single server without volumes. The files on its bricks stay. */
  leave(reason: string): void {
    const { state, identity, env } = this.#pool
    state.commit({ definition: emptyDefinition(state.definition.opVersion), epoch: undefined })
    identity.discard()
    this.#pool.revocations.clear()
    env.log.info('this server has left the pool', { reason })
  }
}
