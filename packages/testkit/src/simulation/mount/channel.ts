/** SimulatedChannel: both ends of a handover's control connection. */

import { type Clock, delay } from '@ashlar/core'
import type { CallChannel } from '@ashlar/host'

type Handlers = Parameters<CallChannel['serve']>[0]

const LATENCY_MS = 0.2

export class SimulatedChannel implements CallChannel {
  readonly closed: Promise<void>
  isClosed = false
  readonly #clock: Clock
  #handlers: Handlers | undefined
  #markClosed: () => void = () => {}

  constructor(clock: Clock) {
    this.#clock = clock
    this.closed = new Promise(resolve => (this.#markClosed = resolve))
  }

  close(): void {
    this.isClosed = true
    this.#markClosed()
  }

  readonly call: CallChannel['call'] = async (name, args) => {
    const handler = this.#handlers?.[name] as (args: unknown) => unknown
    const reply = handler(await this.#transmit(args))
    return this.#transmit(await Promise.race([reply, this.closed]))
  }

  descriptor(): number {
    throw new Error('a simulated mount has no descriptors')
  }

  serve(handlers: Handlers): Promise<void> {
    this.#handlers = handlers
    return this.closed
  }

  /** The simulator's own pid would get into the log, and a replay would differ. */
  async #transmit(message: unknown): Promise<never> {
    const text = JSON.stringify(message, (key, value: unknown) =>
      key === 'pid' && value === process.pid ? 1 : value,
    )
    await delay(this.#clock, LATENCY_MS)
    if (this.isClosed) throw new Error("the mount's process has closed the connection")
    return JSON.parse(text) as never
  }
}
