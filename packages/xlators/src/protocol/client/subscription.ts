/**
 * A mount's subscription to the change notifications of one brick (core/change-watch.ts).
 *
 * A mount that serves from its cache sends no requests, and would not notice that it is cut off. So
 * the subscription is repeated as a heartbeat, and counts as lost while a reply is overdue.
 */

import type { Reply, Timer, XlatorSelf } from '@ashlar/core'

/** The interval of the heartbeat, and the time allowed for its reply. */
const HEARTBEAT_MS = 5000

export class Subscription {
  readonly #self: XlatorSelf
  readonly #subscribe: () => Promise<Reply<'ipc'>>
  #timer: Timer | undefined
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
    this.#pending = undefined
    this.#setActive(false)
  }

  #beat(): void {
    this.#timer = this.#self.env.clock.after(HEARTBEAT_MS, () => this.#beat())
    if (this.#pending === undefined) void this.#send()
    else this.#setActive(false)
  }

  async #send(): Promise<void> {
    const request = this.#subscribe()
    this.#pending = request
    const reply = await request
    if (this.#pending !== request) return
    this.#pending = undefined
    this.#setActive(reply.ok)
    // A brick of an earlier release.
    if (!reply.ok) this.#timer?.cancel()
  }

  #setActive(active: boolean): void {
    const { name, graph } = this.#self
    if (graph.watchedLeaves.has(name) === active) return
    if (active) graph.watchedLeaves.add(name)
    else graph.watchedLeaves.delete(name)
    this.#self.notify({ kind: 'watches-lost' })
  }
}
