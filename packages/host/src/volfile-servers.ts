/**
 * The servers from which a client can fetch its volfile: those it was started with, then the pool
 * members that the last GETSPEC reply listed (glusterfsd/src/glusterfsd-mgmt.c, mgmt_getspec_cbk).
 */

import { type Address, addressText, type Dict, GLUSTERD_PORT } from '@ashlar/core'
import { parseHostPort } from '@ashlar/transport'

/** Keys of the reply's xdata; each holds `host` or `host:port` items separated by spaces. */
const SERVER_LIST_KEYS = ['cluster.brick-vol-servers', 'servers-list']
/** Listed servers beyond this number are ignored. */
const LISTED_SERVERS_MAX = 1024

export class VolfileServers {
  readonly #configured: readonly Address[]
  #all: readonly Address[]
  #index = -1

  constructor(configured: readonly Address[]) {
    this.#configured = configured
    this.#all = configured
  }

  /** Starting with the current one. */
  get all(): readonly Address[] {
    const first = Math.max(0, this.#index)
    return [...this.#all.slice(first), ...this.#all.slice(0, first)]
  }

  get count(): number {
    return this.#all.length
  }

  /** The server that `next` returned last. */
  get current(): Address {
    return this.#all[this.#index] as Address
  }

  /** Advances round-robin. */
  next(): Address {
    this.#index = (this.#index + 1) % this.#all.length
    return this.current
  }

  /** Replaces the listed servers. The current server stays, because it does not list itself. */
  learn(xdata: Dict | undefined): void {
    const { current } = this
    const listed = SERVER_LIST_KEYS.flatMap(key => xdata?.getString(key)?.split(/\s+/) ?? [])
      .flatMap(item => parseHostPort(item, GLUSTERD_PORT) ?? [])
      .slice(0, LISTED_SERVERS_MAX)
    // Known servers keep their order, so that the rotation reaches every one of them.
    const wanted = byText([...this.#configured, current, ...listed])
    const kept = this.#all.filter(server => wanted.has(addressText(server)))
    const all = byText([...kept, ...wanted.values()])
    this.#all = [...all.values()]
    this.#index = [...all.keys()].indexOf(addressText(current))
  }
}

function byText(servers: readonly Address[]): Map<string, Address> {
  return new Map(servers.map(server => [addressText(server), server]))
}
