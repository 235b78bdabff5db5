/**
 * PeerLinks: one PeerLink for every other server in the definition.
 */

import { PeerState } from '../model/definition/definition.ts'
import type { LocalState } from '../store/local-state.ts'
import { plainAddress } from '../system/addresses.ts'
import { withTimeLimit } from '../system/time-limit.ts'
import { PeerLink, type PeerLinkDeps, PROMPT_MS_MAX } from './peer-link.ts'

export class PeerLinks {
  readonly #state: LocalState
  readonly #deps: PeerLinkDeps
  readonly #links = new Map<string, PeerLink>()
  readonly #follow = (): void => this.#update()

  constructor(state: LocalState, deps: PeerLinkDeps) {
    this.#state = state
    this.#deps = deps
  }

  start(): void {
    this.#state.on('change', this.#follow)
    this.#update()
  }

  stop(): void {
    this.#state.off('change', this.#follow)
    for (const link of this.#links.values()) link.stop()
  }

  get(uuid: string): PeerLink | undefined {
    return this.#links.get(uuid)
  }

  /** In the order in which the servers joined. */
  all(): PeerLink[] {
    return this.#state.peers().flatMap(peer => this.#links.get(peer.uuid) ?? [])
  }

  /** Without the servers that are joining or leaving. */
  members(): PeerLink[] {
    return this.all().filter(link => link.peer.state === PeerState.MEMBER)
  }

  /** True for this server too. */
  isConnected(uuid: string): boolean {
    return uuid === this.#state.serverId || this.#links.get(uuid)?.connected === true
  }

  isMemberAddress(address: string): boolean {
    const plain = plainAddress(address)
    return this.members().some(link => link.addresses.has(plain))
  }

  /** Waits for the heartbeats of new links and of servers that have just come back. */
  async settled(): Promise<void> {
    await this.#within(this.all().map(link => link.checked))
  }

  /** Exchanges heartbeats with all servers now. */
  async check(): Promise<void> {
    await this.#within(this.all().map(link => link.check()))
  }

  #within(checks: readonly Promise<void>[]): Promise<unknown> {
    return withTimeLimit<unknown>(this.#deps.env.clock, PROMPT_MS_MAX, Promise.all(checks), [])
  }

  #update(): void {
    const peers = new Map(this.#state.peers().map(peer => [peer.uuid, peer]))
    for (const [uuid, link] of this.#links) {
      if (peers.has(uuid) && peers.get(uuid)?.fingerprint === link.peer.fingerprint) continue
      link.stop()
      this.#links.delete(uuid)
    }
    for (const [uuid, peer] of peers) {
      const link = this.#links.get(uuid) ?? new PeerLink(peer, this.#deps)
      const admitted = link.peer.state !== peer.state
      link.peer = peer
      this.#links.set(uuid, link)
      if (admitted && !link.connected) void link.check()
    }
  }
}
