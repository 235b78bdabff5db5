/**
 * LastPort: the port at which this process has last reached a brick. A running brick must stay
 * reachable while its glusterd is down or hangs, also for the next graph of the same process.
 */

import type { Env, Network, Timer } from '@ashlar/core'

/** How long glusterd gets to name the port. It doubles after each wait in vain, for a slow server. */
const PORTMAP_MS = 2000
const PORTMAP_MS_MAX = 16_000

/** By `HOST:/PATH`. The graphs of a process share its network. */
const portsOf = new WeakMap<Network, Map<string, number>>()

export class LastPort {
  readonly #env: Env
  readonly #brick: () => string
  readonly #ports: Map<string, number>
  #waitMs = PORTMAP_MS
  #timer: Timer | undefined

  constructor(env: Env, brick: () => string) {
    this.#env = env
    this.#brick = brick
    this.#ports = portsOf.get(env.network) ?? new Map()
    portsOf.set(env.network, this.#ports)
  }

  get port(): number | undefined {
    return this.#ports.get(this.#brick())
  }

  /** Records glusterd's reply. Undefined: the brick does not run, and another may get its port. */
  named(port: number | undefined): void {
    this.stopWaiting()
    this.#waitMs = PORTMAP_MS
    if (port === undefined) this.#ports.delete(this.#brick())
    else this.#ports.set(this.#brick(), port)
  }

  /** Calls `overdue` if a port is known and glusterd has not replied in time. */
  awaitGlusterd(overdue: () => void): void {
    this.stopWaiting()
    if (this.port === undefined) return
    this.#timer = this.#env.clock.after(this.#waitMs, () => {
      this.#waitMs = Math.min(2 * this.#waitMs, PORTMAP_MS_MAX)
      overdue()
    })
  }

  stopWaiting(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }
}
