/**
 * A mount's subscription to the change notifications of one brick (core/change-watch.ts).
 *
 * A mount that serves from its cache sends no requests, and would not notice that it is cut off. So
 * the subscription is repeated as a heartbeat, and counts as lost while a reply is overdue.
 */

import { type Reply, type Timer, WATCH_RULES_KEY, type XlatorSelf } from '@ashlar/core'

/** The interval of the heartbeat, and the time allowed for its reply. */
const HEARTBEAT_MS = 5000
/**
 * How long after a brick's `watches-lost` the heartbeat is repeated, to learn the brick's new rules. It
 * is longer than the brick's minimum interval between two, and shorter than the pause in long timeouts.
 */
const RENEW_MS = 1000

export class Subscription {
  readonly #self: XlatorSelf
  readonly #subscribe: () => Promise<Reply<'ipc'>>
  #timer: Timer | undefined
  #renewal: Timer | undefined
  /** The heartbeat that awaits its reply. */
  #pending: Promise<Reply<'ipc'>> | undefined

  constructor(self: XlatorSelf, subscribe: () => Promise<Reply<'ipc'>>) {
    this.#self = self
    this.#subscribe = subscribe
  }

  /** Called when the brick has come up. */
  start(): void {
    this.stop()
    this.#beat()
  }

  /** Called when the brick has gone down. */
  stop(): void {
    this.#timer?.cancel()
    this.#renewal?.cancel()
    this.#renewal = undefined
    this.#pending = undefined
    this.#setRules(undefined)
  }

  /** Called when the brick has revoked its watches, which it does when its rules change. */
  renew(): void {
    this.#renewal ??= this.#self.env.clock.after(RENEW_MS, () => {
      this.#renewal = undefined
      if (this.#pending === undefined) void this.#send()
    })
  }

  #beat(): void {
    this.#timer = this.#self.env.clock.after(HEARTBEAT_MS, () => this.#beat())
    if (this.#pending === undefined) void this.#send()
    else this.#setRules(undefined)
  }

  async #send(): Promise<void> {
    const request = this.#subscribe()
    this.#pending = request
    const reply = await request
    if (this.#pending !== request) return
    this.#pending = undefined
    this.#setRules(reply.ok ? (reply.xdata?.getNumber(WATCH_RULES_KEY) ?? 0) : undefined)
  }

  /** Undefined: the subscription is not active. */
  #setRules(rules: number | undefined): void {
    const { name, graph } = this.#self
    if (graph.watchedLeaves.get(name) === rules) return
    if (rules === undefined) graph.watchedLeaves.delete(name)
    else graph.watchedLeaves.set(name, rules)
    this.#self.notify({ kind: 'watches-lost' })
  }
}
