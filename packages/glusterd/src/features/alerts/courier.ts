/**
 * Courier: delivers the alerts of the whole pool to one destination while this server leads, in order
 * and at least once. The journal is its queue, and the ledger its position. Each recipient of a mail
 * has a position of its own, so a deferred one neither delays nor repeats the others' alerts.
 */

import type { PoolEvent } from '@ashlar/contract'
import type { Env } from '@ashlar/core'
import { RestartLimiter } from '../../system/restart-limiter.ts'
import { Periodic } from '../../system/periodic.ts'
import type { Journal } from '../events/journal.ts'
import { closedBy, isAlertEvent, openAlerts, severityOf } from './alert.ts'
import type { Destination } from './destination.ts'
import type { Ledger, Served } from './ledger.ts'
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
  readonly serverName: string
  leads(): boolean
  hasMajority(): boolean
  /** Exchanges the ledger and the events with the servers that reply. */
  exchange(): Promise<void>
}

export class Courier {
  readonly #deps: CourierDeps
  readonly #destination: Destination
  readonly #task: Periodic
  readonly #backoff: RestartLimiter
  readonly #stopped = new AbortController()
  readonly #recipients: readonly string[]
  /** The recipients that wait for a retry. */
  readonly #paused = new Set<string>()
  /** The end of the pause that the receiver has requested, by the monotonic clock. */
  #notBefore = 0
  /** The number of failed attempts since the last delivery. */
  #failures = 0

  constructor(deps: CourierDeps, destination: Destination) {
    this.#deps = deps
    this.#destination = destination
    this.#recipients = recipientsOf(destination.settings)
    this.#backoff = new RestartLimiter(deps.env.clock, RETRIES)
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
    const lastFailure = (): string | null => deps.ledger.lastAttempt(id)?.failure ?? null
    // A test that has passed ends the pause.
    if (lastFailure() === null) {
      this.#backoff.reset()
      this.#notBefore = 0
    }
    if (this.#backoff.due && deps.env.clock.monotonic() >= this.#notBefore) this.#paused.clear()
    if (!deps.leads() || this.#next() === undefined) return
    // Another server may have sent the event while this one was down or cut off.
    await deps.exchange()
    const next = this.#next()
    if (next === undefined || signal.aborted) return
    const { event, recipients } = next
    if (this.#isFalse(event)) {
      deps.ledger.withhold(id, this.#served(event, recipients))
      await deps.exchange()
      return this.#task.wake()
    }
    const attempt = { signal, recipients, serverName: deps.serverName, failures: this.#failures }
    const failure = await send(deps.env.clock, settings, messageOf(event), attempt)
    if (failure !== undefined && signal.aborted) return
    this.#failures = failure?.permanent === false ? this.#failures + 1 : 0
    // The destination keeps failing while one of its recipients waits.
    const reason = failure?.reason ?? (this.#paused.size > 0 ? lastFailure() : null)
    if (reason !== null && reason !== lastFailure())
      deps.env.log.warning('an alert was not delivered', { destination: id, reason })
    if (failure?.permanent === false)
      this.#pause(failure.deferred ?? recipients, failure.retryAfterMs)
    const reached = recipients.filter(each => !this.#paused.has(each))
    deps.ledger.recordAttempt(id, reason, this.#served(event, reached))
    await deps.exchange()
    if (reached.length > 0) this.#task.wake()
  }

  #pause(recipients: readonly string[], requestedMs = 0): void {
    for (const each of recipients) this.#paused.add(each)
    this.#backoff.recordStart()
    this.#notBefore = this.#deps.env.clock.monotonic() + requestedMs
  }

  /** True for a refuted alert, and for the end of alerts that this destination has not received. */
  #isFalse(event: PoolEvent): boolean {
    const deps = this.#deps
    const isWithheld = (id: string): boolean => deps.ledger.isWithheld(this.#destination.id, id)
    // All recipients get the same alerts, because they get the same ends.
    if (this.#lacking(event).length < this.#recipients.length) return isWithheld(event.id)
    if (event.event === 'PROBLEM_CLEARED') return closedBy(event).every(isWithheld)
    return deps.hasMajority() && refutedIds(deps.journal.filter(isAlertEvent)).has(event.id)
  }

  /** The oldest event that can go to any recipient now. */
  #next(): Required<Served> | undefined {
    for (const event of pendingEvents(this.#deps, this.#destination)) {
      const recipients = this.#lacking(event).filter(each => !this.#paused.has(each))
      if (recipients.length > 0) return { event, recipients }
    }
    return undefined
  }

  #lacking(event: PoolEvent): string[] {
    return this.#recipients.filter(
      each => !this.#deps.ledger.isServed(this.#destination.id, event, each),
    )
  }

  #served(event: PoolEvent, recipients: readonly string[]): Served {
    const isComplete = this.#lacking(event).every(each => recipients.includes(each))
    return isComplete ? { event } : { event, recipients }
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
  const recipients = recipientsOf(settings)
  return events.filter(
    event =>
      recipients.some(each => !ledger.isServed(id, event, each)) &&
      (settings.severity === 'warning' || severityOf(event) === 'critical') &&
      (open.has(event) || Date.parse(event.time) >= oldest),
  )
}

/** A chat counts as one. */
function recipientsOf(settings: Destination['settings']): string[] {
  return settings.kind === 'mail' ? [...new Set(settings.to)] : [settings.kind]
}
