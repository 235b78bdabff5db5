/**
 * Keeper: the background duties that finish or undo what commands have left. Every server looks
 * after its own etcd member and its own operations. The pool's leader (`leader.ts`) also
 * changes the voters, completes detaches and expires what a dead server left behind. Every step is
 * derived from stored state and is fenced by etcd, so two keepers at a time do no harm.
 */

import {
  type Operation,
  type Peer,
  PeerState,
  withoutOperation,
  withoutPeer,
  withPeerDetached,
} from '../model/definition/definition.ts'
import { Periodic } from '../system/periodic.ts'
import type { Admission } from './admission.ts'
import type { PoolContext } from './context.ts'
import type { CopySync } from './copy-sync.ts'
import type { EtcdCluster, Member } from './etcd/cluster.ts'
import { nextVoterStep, type VoterStep } from './etcd/voters.ts'
import { leads } from './leader.ts'
import { JOIN_MS_MAX } from './probe.ts'
import { recoverIfComplete } from './recovery.ts'
import type { Takeover } from './takeover.ts'

const INTERVAL_MS = 2_000
/** While voters change: etcd refuses a step for up to 5 s after the previous one. */
const STEP_RETRY_MS = 300
/** An operation is undone when its server has been disconnected for this long. */
export const OWNER_DOWN_MS_MAX = 10_000

export interface KeeperDeps {
  readonly sync: CopySync
  readonly admission: Admission
  readonly takeover: Takeover
}

export class Keeper {
  /** Ids of the operations that commands of this process are running. */
  readonly activeOperations = new Set<string>()
  readonly #pool: PoolContext
  readonly #deps: KeeperDeps
  readonly #periodic: Periodic
  /** When each joining record was first seen, by the generation that added it. */
  readonly #joiningSince = new Map<number, number>()

  constructor(pool: PoolContext, deps: KeeperDeps) {
    this.#pool = pool
    this.#deps = deps
    this.#periodic = new Periodic(pool.env, 'pool upkeep', INTERVAL_MS, () => this.#run())
  }

  wake(): void {
    this.#periodic.wake()
  }

  stop(): Promise<void> {
    return this.#periodic.stop()
  }

  /** Deletes the records of operations that no command will continue, which undoes them. */
  async undoAbandoned(ofOtherServers: boolean): Promise<void> {
    const { state, store, links, env } = this.#pool
    const isAbandoned = ({ id, owner }: Operation): boolean =>
      owner === state.serverId
        ? !this.activeOperations.has(id)
        : ofOtherServers && (links.get(owner)?.downMs ?? Infinity) > OWNER_DOWN_MS_MAX
    for (const [volume, operation] of state.definition.operations) {
      if (!isAbandoned(operation)) continue
      await store.update(definition =>
        definition.operations.get(volume)?.id === operation.id
          ? withoutOperation(definition, volume)
          : undefined,
      )
      env.log.warning('undid an interrupted command', { volume })
    }
  }

  /** True if no vote is left to be moved. Rejects with EtcdError. */
  async votersSettled(): Promise<boolean> {
    const { state, store } = this.#pool
    if (state.epoch === undefined) return true
    const { cluster } = await store.connection(state.epoch)
    const members = await cluster?.members(state.definition.peers.values())
    return members === undefined || this.#nextStep(members) === undefined
  }

  async #run(): Promise<void> {
    const { state, store, etcd, links } = this.#pool
    state.flush()
    if (this.#isRemoved()) this.#deps.sync.leave('the pool no longer lists it')
    await this.#dissolveIfAlone()
    if (
      etcd.hasLostPromotions ||
      links.all().some(link => link.hasLostPromotions && link.position?.epochId === state.epoch?.id)
    )
      await recoverIfComplete(this.#pool, this.#deps)
    await etcd.keepRunning()
    if (state.frozen) return this.#deps.takeover.step()
    // A server that was restored from a backup must catch up before it commits anything.
    await links.settled()
    await store.poll()
    await this.#deps.admission.confirm()
    await this.undoAbandoned(leads(this.#pool, 'pool'))
    const { epoch } = state
    if (epoch === undefined) return
    const { cluster } = await store.connection(epoch)
    const members = (await cluster?.members(state.definition.peers.values())) ?? []
    if (cluster !== undefined) await etcd.follow(epoch.id, members, cluster)
    if (!leads(this.#pool, 'pool') || state.epoch?.id !== epoch.id) return
    await this.#expireJoining()
    const step = cluster === undefined ? undefined : this.#nextStep(members)
    // A detach is complete only when the remaining voters no longer need that server or each other.
    if (step === undefined || step.kind === 'add') await this.#completeDetaches(members)
    if (cluster === undefined) return
    if (step === undefined) return this.#followNames(members, cluster)
    this.#periodic.wake(STEP_RETRY_MS)
    await this.#take(step, cluster)
  }

  /** Registers each voter under all its names, so that the cluster survives the loss of one. */
  async #followNames(members: readonly Member[], cluster: EtcdCluster): Promise<void> {
    const { state, etcd, links, hosts } = this.#pool
    for (const member of members) {
      const peer = state.definition.peers.get(member.server ?? '')
      if (peer === undefined || peer.hostnames.length === 1 || !links.isConnected(peer.uuid))
        continue
      // While the resolver fails, the present URLs are the best that is known.
      if ((await hosts.addressesOf(peer)).length === 0) continue
      const urls = await etcd.peerUrlsOf(peer)
      if (urls.join() !== member.peerUrls.join()) await cluster.setPeerUrls(member, urls)
    }
  }

  #isRemoved(): boolean {
    const { epoch, definition, serverId } = this.#pool.state
    return epoch !== undefined && !definition.peers.has(serverId)
  }

  /**
   * The last server goes back to its files. That needs no quorum: a leaving server commits nothing,
   * so the local copy is the latest.
   */
  async #dissolveIfAlone(): Promise<void> {
    const { state, store, env } = this.#pool
    const { epoch, definition } = state
    const others = state.peers()
    if (epoch === undefined || this.#deps.admission.probing) return
    if (others.some(peer => peer.state !== PeerState.LEAVING)) return
    const alone = withoutPeer(others.reduce(withPeerDetached, definition), state.serverId)
    state.commit({
      definition: { ...alone, generation: alone.generation + 1, lineage: undefined },
      epoch: undefined,
    })
    env.log.info('this is the last server of the pool; it no longer uses etcd')
    if (epoch.etcd.kind === 'external') await (await store.connection(epoch)).ledger.erase()
    store.close()
  }

  async #expireJoining(): Promise<void> {
    const { state, store, env } = this.#pool
    const joining = state.peers().filter(peer => peer.state === PeerState.JOINING)
    if (joining.length === 0) this.#joiningSince.clear()
    const now = env.clock.monotonic()
    for (const { uuid, joined } of joining) {
      const since = this.#joiningSince.getOrInsert(joined, now)
      if (now - since < JOIN_MS_MAX) continue
      await store.update(definition => {
        const peer = definition.peers.get(uuid)
        const expired = peer?.state === PeerState.JOINING && peer.joined === joined
        return expired ? withoutPeer(definition, uuid) : undefined
      })
    }
  }

  async #completeDetaches(members: readonly Member[]): Promise<void> {
    const { state, store } = this.#pool
    const done = (peer: Peer): boolean =>
      peer.state === PeerState.LEAVING && !members.some(({ server }) => server === peer.uuid)
    if (!state.peers().some(done)) return
    await store.update(definition =>
      [...definition.peers.values()].filter(done).reduce(withPeerDetached, definition),
    )
  }

  #nextStep(members: readonly Member[]): VoterStep | undefined {
    const { state, links } = this.#pool
    const others = links
      .members()
      .filter(link => link.peer.fingerprint !== undefined)
      // A link that has just been created has not been down for any time, but is not up either.
      .map(link => ({ uuid: link.peer.uuid, downMs: link.connected ? 0 : link.downMs + 1 }))
    return nextVoterStep(members, [{ uuid: state.serverId, downMs: 0 }, ...others])
  }

  async #take(step: VoterStep, cluster: EtcdCluster): Promise<void> {
    const { state, etcd, env } = this.#pool
    try {
      if (step.kind === 'add') {
        const peer = state.definition.peers.get(step.server)
        if (peer === undefined) return
        await cluster.addLearner(await etcd.peerUrlsOf(peer))
      } else if (step.kind === 'move-leadership') {
        await cluster.moveLeadership(step.leader, step.target)
      } else await cluster[step.kind](step.member)
      env.log.info('changed the voters of etcd', { step: step.kind })
    } catch (error) {
      const reason = (error as Error).message
      env.log.debug('etcd has postponed a change of its voters', { step: step.kind, reason })
    }
  }
}
