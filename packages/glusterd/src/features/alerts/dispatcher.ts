/** Dispatcher: keeps one courier for each destination, and shares their ledger with the other servers. */

import { join } from 'node:path'
import type { AlertDestination, AlertSettings, HealthProblem } from '@ashlar/contract'
import type { Env } from '@ashlar/core'
import { PROMPT_MS_MAX } from '../../pool/peer-link.ts'
import type { Journal } from '../events/journal.ts'
import { pullEvents } from '../events/replicator.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { Courier, type CourierDeps, pendingEvents } from './courier.ts'
import { type Destination, DESTINATIONS } from './destination.ts'
import { Ledger, type LedgerDeps } from './ledger.ts'
import { portOf } from './mail.ts'
import { hasMajority } from './partition.ts'
import { EXCHANGE_LEDGER } from './procedures.ts'

export class Dispatcher implements CourierDeps, LedgerDeps {
  readonly env: Env
  readonly journal: Journal
  readonly ledger: Ledger
  readonly #context: CommandContext
  /** By destination id. */
  readonly #couriers = new Map<string, Courier>()
  readonly #follow = (): void => {
    const wanted = new Map(this.destinations.map(each => [each.id, each]))
    for (const [id, courier] of this.#couriers) {
      if (wanted.delete(id)) continue
      this.#couriers.delete(id)
      void courier.stop()
    }
    for (const [id, destination] of wanted) this.#couriers.set(id, new Courier(this, destination))
  }

  constructor(context: CommandContext, journal: Journal) {
    const { env, settings } = context.pool
    this.#context = context
    this.env = env
    this.journal = journal
    const file = join(settings.workDirectory, 'events', 'alerts.json')
    this.ledger = new Ledger(this, file)
  }

  get destinations(): readonly Destination[] {
    return DESTINATIONS.read(this.#context.pool.revocations.enforced)
  }

  get serverName(): string {
    const { pool } = this.#context
    return pool.publicNameOf(pool.state.serverId)
  }

  start(): void {
    this.#context.pool.state.on('change', this.#follow)
    this.#follow()
  }

  async stop(): Promise<void> {
    this.#context.pool.state.off('change', this.#follow)
    await Promise.all([...this.#couriers.values()].map(courier => courier.stop()))
  }

  leads(): boolean {
    return this.#context.pool.leads('pool')
  }

  hasMajority(): boolean {
    return hasMajority(this.#context.pool)
  }

  async exchange(): Promise<void> {
    const context = this.#context
    // Until the first heartbeats are back, a server that has just started takes itself for alone.
    await context.pool.links.settled()
    const peers = context.servers().slice(1)
    // Their events may refute those that this server has recorded while it was cut off.
    await Promise.allSettled(peers.map(peer => pullEvents(context.pool, this.journal, peer)))
    const { records } = this.ledger
    for (const { reply } of await context.callAll(
      peers,
      EXCHANGE_LEDGER,
      () => records,
      PROMPT_MS_MAX,
    ))
      if (reply !== undefined) this.ledger.merge(reply)
  }

  view(destination: Destination): AlertDestination {
    const { id, created, settings } = destination
    return {
      id,
      name: settings.name,
      kind: settings.kind,
      severity: settings.severity,
      target: targetOf(settings),
      created,
      pending: pendingEvents(this, destination).length,
      lastAttempt: this.ledger.lastAttempt(id),
    }
  }

  /** So that the other destinations hear of one that fails. Read-only callers get no address. */
  problems(): HealthProblem[] {
    return (this.leads() ? this.destinations : [])
      .filter(({ id }) => typeof this.ledger.lastAttempt(id)?.failure === 'string')
      .map(({ id, settings }) => ({
        code: 'ALERTS_FAILING',
        severity: 'warning',
        reason: `Alerts do not reach the ${settings.kind} destination ${id}${settings.name === undefined ? '' : ` (${settings.name})`}.`,
        remedy: `gluster alert test ${id}`,
        subject: id,
      }))
  }
}

/** It contains no credential. */
function targetOf(settings: AlertSettings): string {
  if (settings.kind !== 'mail') return new URL(settings.url).host
  return `${settings.to.join(', ')} through ${settings.host}:${portOf(settings)}`
}
