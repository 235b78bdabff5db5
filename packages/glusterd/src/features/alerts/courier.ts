/**
 * Courier: delivers the alerts of the whole pool to one destination while this server leads, in order
 * and at least once. The journal is its queue, and the ledger its position.
 */

import type { PoolEvent } from '@ashlar/contract'
import type { Env } from '@ashlar/core'
import { Backoff } from '../../system/backoff.ts'
import { Periodic } from '../../system/periodic.ts'
import type { Journal } from '../events/journal.ts'
import { closedBy, isAlertEvent, openAlerts, severityOf } from './alert.ts'
import type { Destination } from './destination.ts'
import type { Ledger } from './ledger.ts'
import { messageOf } from './message.ts'
import { refutedIds } from './partition.ts'
import { send } from './send.ts'

const INTERVAL_MS = 2_000
/** Frequent logins with a wrong password would lock the account. */
const RETRIES = { healthyMs: Infinity, pauseMsMin: 2_000, pauseMsMax: 300_000 }
/** Older events are dropped, except those of open alerts. */
const EVENT_SECONDS_MAX = 24 * 3600

export interface CourierDeps {
  readonly env: Env
  readonly journal: Journal
  readonly ledger: Ledger
  leads(): boolean
  hasMajority(): boolean
  /** Exchanges the ledger and the events with the servers that reply. */
  exchange(): Promise<void>
}

export class Courier {
  readonly #deps: CourierDeps
  readonly #destination: Destination
  readonly #task: Periodic
  readonly #backoff: Backoff
  readonly #stopped = new AbortController()

  constructor(deps: CourierDeps, destination: Destination) {
    this.#deps = deps
    this.#destination = destination
    this.#backoff = new Backoff(deps.env.clock, RETRIES)
    const name = `sending alerts to ${destination.id}`
    this.#task = new Periodic(deps.env, name, INTERVAL_MS, () => this.#run())
    this.#task.wake(INTERVAL_MS)
  }

  /** Aborts the delivery in flight. */
  stop(): Promise<void> {
    this.#stopped.abort()
    return this.#task.stop()
  }

  async #run(): Promise<void> {
    const deps = this.#deps
    const { id, settings } = this.#destination
    const { signal } = this.#stopped
    // A test that has passed ends the pause.
    if (typeof deps.ledger.lastAttempt(id)?.failure !== 'string') this.#backoff.reset()
    if (!deps.leads() || !this.#backoff.due || this.#next() === undefined) return
    // Another server may have sent the event while this one was down or cut off.
    await deps.exchange()
    const event = this.#next()
    if (event === undefined || signal.aborted) return
    if (this.#isFalse(event)) {
      deps.ledger.withhold(id, event)
      await deps.exchange()
      return this.#task.wake()
    }
    const failure = await send(deps.env.clock, settings, messageOf(event), signal)
    if (failure !== undefined && signal.aborted) return
    const reason = failure?.reason ?? null
    if (reason !== null && reason !== deps.ledger.lastAttempt(id)?.failure)
      deps.env.log.warning('an alert was not delivered', { destination: id, reason })
    const isServed = failure === undefined || failure.permanent
    deps.ledger.recordAttempt(id, reason, isServed ? event : undefined)
    await deps.exchange()
    if (isServed) this.#task.wake()
    else this.#backoff.recordStart()
  }

  /** True for a refuted alert, and for the end of alerts that this destination has not received. */
  #isFalse(event: PoolEvent): boolean {
    const deps = this.#deps
    if (event.event === 'PROBLEM_CLEARED')
      return closedBy(event).every(id => deps.ledger.isWithheld(this.#destination.id, id))
    return deps.hasMajority() && refutedIds(deps.journal.filter(isAlertEvent)).has(event.id)
  }

  #next(): PoolEvent | undefined {
    return pendingEvents(this.#deps, this.#destination)[0]
  }
}

/** A new destination is also told of the problems that are open already. */
export function pendingEvents(
  { env, journal, ledger }: Pick<CourierDeps, 'env' | 'journal' | 'ledger'>,
  { id, created, settings }: Destination,
): PoolEvent[] {
  const events = journal.filter(isAlertEvent)
  const open = new Set([...openAlerts(events).values()].flatMap(({ raised }) => raised))
  const oldest = Math.max(Date.parse(created), (env.clock.wall().sec - EVENT_SECONDS_MAX) * 1000)
  return events.filter(
    event =>
      !ledger.isServed(id, event) &&
      (settings.severity === 'warning' || severityOf(event) === 'critical') &&
      (open.has(event) || Date.parse(event.time) >= oldest),
  )
}
