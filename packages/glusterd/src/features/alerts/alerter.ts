/**
 * Alerter: reads the pool's health on the leading server, and records the events of alerts. Neither
 * needs quorum. When the leader dies, the next server continues from the events in its journal.
 */

import type { PoolEvent } from '@ashlar/contract'
import type { Pool } from '../../pool/pool.ts'
import { Periodic } from '../../system/periodic.ts'
import type { Journal } from '../events/journal.ts'
import type { Inventory } from '../inventory/inventory.ts'
import type { Snapshot } from '../inventory/snapshot.ts'
import { isAlertEvent } from './alert.ts'
import { Tracker } from './tracker.ts'

const INTERVAL_MS = 5_000

export class Alerter {
  readonly #pool: Pool
  readonly #inventory: Inventory
  readonly #journal: Journal
  readonly #tracker = new Tracker()
  readonly #task: Periodic

  constructor(pool: Pool, inventory: Inventory, journal: Journal) {
    this.#pool = pool
    this.#inventory = inventory
    this.#journal = journal
    this.#task = new Periodic(pool.env, 'raising alerts', INTERVAL_MS, () => this.#run())
  }

  start(): void {
    this.#task.wake(INTERVAL_MS)
  }

  stop(): Promise<void> {
    return this.#task.stop()
  }

  async #run(): Promise<void> {
    if (!this.#pool.leads('pool')) return this.#tracker.reset()
    const snapshot = await this.#inventory.snapshot({ keepFresh: false })
    const reading = {
      listed: snapshot.pool.health.problems,
      all: snapshot.problems,
      isUnknown: (raised: PoolEvent) => isUnknown(snapshot, raised),
    }
    const events = this.#journal.filter(isAlertEvent)
    this.#journal.record(this.#tracker.update(reading, events, this.#pool.env.clock.monotonic()))
  }
}

/** A server's problems leave health when it stops replying. They end only if it, or their brick, is removed. */
function isUnknown({ survey, bricks }: Snapshot, { message }: PoolEvent): boolean {
  const { uuid = '', brick_id: brick, code } = message
  if (code === 'SERVER_DOWN' || code === 'SERVER_MAINTENANCE') return false
  if (brick !== undefined && !bricks.some(({ id }) => id === brick)) return false
  const server = survey.get(uuid)
  return server !== undefined && (!server.current || server.maintenance)
}
