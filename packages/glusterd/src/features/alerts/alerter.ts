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
import { hasMajority } from './partition.ts'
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
      hasMajority: hasMajority(this.#pool),
      isUnknown: (raised: PoolEvent) => isUnknown(snapshot, raised),
    }
    const events = this.#journal.filter(isAlertEvent)
    this.#journal.record(this.#tracker.update(reading, events, this.#pool.env.clock.monotonic()))
  }
}

/** A problem leaves health when its source stops replying. It ends only if the source returns, or is removed. */
export function isUnknown(snapshot: Snapshot, { volume, message }: PoolEvent): boolean {
  const { uuid, brick_id: brick, code } = message
  if (code === 'SERVER_DOWN' || code === 'SERVER_MAINTENANCE') return false
  if (uuid === undefined) return isVolumeUnknown(snapshot, volume, code)
  if (brick !== undefined && !snapshot.bricks.some(({ id }) => id === brick)) return false
  const server = snapshot.survey.get(uuid)
  return server !== undefined && (!server.current || server.maintenance)
}

function isVolumeUnknown({ volumes }: Snapshot, name?: string, code?: string): boolean {
  const { status, sets = [] } = volumes.find(each => each.name === name) ?? {}
  // Any brick may be the only one whose heal index lists the entry.
  if (code === 'SPLIT_BRAIN' || code === 'HEAL_PENDING')
    return sets.some(({ bricks }) => bricks.some(({ state }) => state !== 'online'))
  return status === 'started' && sets.some(({ available }) => !available)
}
