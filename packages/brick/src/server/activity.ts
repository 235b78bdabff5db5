/** Activity: each client's calls, bytes and latency over a few seconds. Outside of a sample, nothing is counted or timed. */

import { addressText, type Clock, delay } from '@ashlar/core'
import type { Session } from './session.ts'

export interface ClientSample {
  /** Its `process-uuid`, whose first parts are the same on every brick. */
  readonly id: string
  /** `HOST:PORT`. */
  readonly address: string
  readonly process: string
  readonly certificateName: string | undefined
  readonly calls: number
  /** The calls that cannot wait for another client's lock, and the time that the brick has spent on them. */
  readonly timedCalls: number
  readonly busyMs: number
  readonly bytesSent: number
  readonly bytesReceived: number
  /** Calls without a reply at the end, except for lock requests. */
  readonly pending: number
}

export interface ActivitySample {
  readonly ms: number
  readonly clients: ClientSample[]
}

class Counters {
  calls = 0
  timedCalls = 0
  running = 0
  /** The ends of the finished calls minus the starts of all, so that a call that hangs counts too. */
  balanceMs = 0
}

export class Activity {
  /** The number of samples that are being taken. */
  samplers = 0
  readonly #clock: Clock
  readonly #counters = new WeakMap<Session, Counters>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** For a call that began while there were samplers. `waits`: it may block on a lock. */
  count(session: Session, waits: boolean, result: Promise<unknown>, startedAt: number): void {
    const counters = this.#counters.get(session) ?? new Counters()
    this.#counters.set(session, counters)
    counters.calls += 1
    if (waits) return
    counters.timedCalls += 1
    counters.running += 1
    counters.balanceMs -= startedAt
    const ended = (): void => {
      counters.running -= 1
      counters.balanceMs += this.#clock.monotonic()
    }
    result.then(ended, ended)
  }

  /** Lists the clients that are connected at the end. */
  async sample(ms: number, sessions: () => Session[]): Promise<ActivitySample> {
    const startedAt = this.#clock.monotonic()
    const before = new Map(sessions().map(session => [session, this.#totals(session)]))
    this.samplers += 1
    await delay(this.#clock, ms)
    this.samplers -= 1
    const clients = sessions().map((session): ClientSample => {
      const [now, then] = [this.#totals(session), before.get(session)]
      const increase = (name: keyof typeof now): number => now[name] - (then?.[name] ?? 0)
      return {
        id: session.client,
        address: addressText(session.connection.remote),
        process: session.processName,
        certificateName: session.connection.certificate?.name,
        calls: increase('calls'),
        timedCalls: increase('timedCalls'),
        busyMs: Math.max(0, increase('busyMs')),
        bytesSent: increase('bytesSent'),
        bytesReceived: increase('bytesReceived'),
        pending: session.connection.inFlight,
      }
    })
    return { ms: this.#clock.monotonic() - startedAt, clients }
  }

  #totals(session: Session) {
    const { calls, timedCalls, running, balanceMs } = this.#counters.get(session) ?? new Counters()
    const { bytesSent, bytesReceived } = session.connection.rpc
    const busyMs = balanceMs + running * this.#clock.monotonic()
    return { calls, timedCalls, busyMs, bytesSent, bytesReceived }
  }
}
