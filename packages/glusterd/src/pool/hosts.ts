/**
 * Hosts: decides which server a host name or an address means, however it is spelled.
 */

import { lookup, lookupService } from 'node:dns/promises'
import { isIP } from 'node:net'
import { hostname } from 'node:os'
import type { Clock } from '@ashlar/core'
import { type Peer, peerName } from '../model/definition/definition.ts'
import type { LocalState } from '../store/local-state.ts'
import { isHostName, isLocalAddress, plainAddress, sameHost } from '../system/addresses.ts'
import { withTimeLimit } from '../system/time-limit.ts'

const LOOKUP_MS_MAX = 3_000

export interface HostsDeps {
  readonly clock: Clock
  readonly state: LocalState
  /** Further names of this server, which need not resolve. */
  readonly ownNames: readonly string[]
  /** If set, no other address of the machine is this server: other glusterds may own them. */
  readonly bindAddress: string | undefined
}

export class Hosts {
  readonly #deps: HostsDeps

  constructor(deps: HostsDeps) {
    this.#deps = deps
  }

  /** Returns the UUID of the server, which may be this one; undefined if it is not in the pool. */
  async serverOf(host: string): Promise<string | undefined> {
    const { state } = this.#deps
    const named = this.peerNamed(host)
    if (named !== undefined) return named.uuid
    if (this.#isOwnName(host)) return state.serverId
    const addresses = await this.resolve(host)
    // Peers come first: on one machine all of 127.0.0.0/8 would count as this server.
    const peers = state.peers()
    const resolved = await Promise.all(peers.map(peer => this.addressesOf(peer)))
    const peer = peers.find((_, n) => resolved[n]?.some(address => addresses.includes(address)))
    if (peer !== undefined) return peer.uuid
    return addresses.some(address => this.#isOwnAddress(address)) ? state.serverId : undefined
  }

  /** The server, possibly this one, that has the name in its record. */
  peerNamed(host: string): Peer | undefined {
    return [...this.#deps.state.definition.peers.values()].find(peer =>
      peer.hostnames.some(name => sameHost(name, host)),
    )
  }

  async addressesOf(peer: Peer): Promise<string[]> {
    return (await Promise.all(peer.hostnames.map(name => this.resolve(name)))).flat()
  }

  /** The server's names that resolve; its first name if none does. */
  async resolvingNames(peer: Peer): Promise<string[]> {
    const addresses = await Promise.all(peer.hostnames.map(name => this.resolve(name)))
    const names = peer.hostnames.filter((_, n) => addresses[n]?.length !== 0)
    return names.length > 0 ? names : [peerName(peer)]
  }

  /** Empty for a name that does not resolve in time. */
  resolve(host: string): Promise<string[]> {
    if (isIP(host) !== 0) return Promise.resolve([plainAddress(host)])
    const addresses = lookup(host, { all: true }).then(
      found => found.map(({ address }) => plainAddress(address)),
      () => [],
    )
    return withTimeLimit(this.#deps.clock, LOOKUP_MS_MAX, addresses, [])
  }

  /** The name of an address, if that name resolves back to it; otherwise the address. */
  async nameOf(address: string): Promise<string> {
    const reverse = lookupService(address, 0).then(
      found => found.hostname,
      () => address,
    )
    const name = await withTimeLimit(this.#deps.clock, LOOKUP_MS_MAX, reverse, address)
    const usable = name !== 'localhost' && isHostName(name)
    return usable && (await this.resolve(name)).includes(address) ? name : address
  }

  #isOwnName(host: string): boolean {
    const { ownNames, bindAddress } = this.#deps
    const names = [...ownNames, 'localhost', ...(bindAddress === undefined ? [hostname()] : [])]
    return names.some(name => sameHost(name, host))
  }

  #isOwnAddress(address: string): boolean {
    const { bindAddress } = this.#deps
    return bindAddress === undefined ? isLocalAddress(address) : address === bindAddress
  }
}
