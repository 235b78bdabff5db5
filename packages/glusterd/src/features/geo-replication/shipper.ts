/**
 * Shipper: `config snapshots on`. It has the worker copy each snapshot of the primary in turn, and
 * then has the secondary take a snapshot of the result. Every step follows from the session's record.
 */

import { GEO_OPERATIONS, type GeoSnapshotRequest } from '@ashlar/contract'
import { GEO_SESSIONS, type Session } from '../../model/definition/geo-replication.ts'
import { snapshotRecords, withSnapshot } from '../../model/definition/snapshot.ts'
import type { Definition } from '../../model/definition/definition.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { settingOf } from './config.ts'
import { callSecondary } from './pairing.ts'
import type { WorkerService } from './services.ts'

const RETRY_MS = 30_000

export class Shipper {
  readonly #context: CommandContext
  readonly #workers: WorkerService
  /** By session id: when its next step may run (monotonic); Infinity during a step. */
  readonly #busyUntil = new Map<string, number>()

  constructor(context: CommandContext, workers: WorkerService) {
    this.#context = context
    this.#workers = workers
  }

  /** Begins the next step of each session of this server. */
  advance(): void {
    const { clock } = this.#context.pool.env
    for (const { session } of this.#workers.assigned()) {
      const { id } = session
      if (!settingOf(session, 'snapshots') || (this.#busyUntil.get(id) ?? 0) > clock.monotonic())
        continue
      this.#busyUntil.set(id, Number.POSITIVE_INFINITY)
      void this.#step(session).then(
        () => {
          this.#busyUntil.delete(id)
          this.#workers.stalls.delete(id)
        },
        (error: Error) => {
          this.#busyUntil.set(id, clock.monotonic() + RETRY_MS)
          this.#workers.stalls.set(id, error.message)
        },
      )
    }
  }

  async #step(session: Session): Promise<void> {
    const { definition } = this.#context.pool.state
    // An incomplete snapshot must not complete a checkpoint.
    const ready = snapshotRecords(definition).filter(
      each => each.volume === session.volumeId && each.state === 'ready' && !each.omitted,
    )
    const { sent, sending } = session.shipment
    if (sending === null) {
      const next = sent === null ? ready.at(-1) : ready.find(({ serial }) => serial > sent)
      if (next === undefined) return
      const shipment = { sent, sending: { id: next.id, activated: !next.active } }
      return await this.#update(session, shipment, each => withActive(each, next.id, true))
    }
    const snapshot = ready.find(({ id }) => id === sending.id)
    const copied = this.#workers.savedStatus(session)?.checkpoint?.id === sending.id
    if (snapshot !== undefined && !copied) {
      if (!snapshot.active)
        await this.#update(session, session.shipment, each => withActive(each, sending.id, true))
      return
    }
    if (snapshot !== undefined) {
      const request: GeoSnapshotRequest = { name: snapshot.name, id: snapshot.id }
      await callSecondary(
        this.#context.pool.env.clock,
        session,
        GEO_OPERATIONS.snapshotGeoSecondary.path,
        request,
      )
    }
    await this.#update(session, { sent: snapshot?.serial ?? sent, sending: null }, each =>
      withoutShipment(each, session),
    )
  }

  /** Does nothing if a command has changed the session meanwhile. */
  #update(
    session: Session,
    shipment: Session['shipment'],
    also: (definition: Definition) => Definition,
  ): Promise<void> {
    const context = this.#context
    return context.change(async () => {
      await context.pool.store.update(definition => {
        const sessions = GEO_SESSIONS.read(definition)
        const current = sessions.find(each => JSON.stringify(each) === JSON.stringify(session))
        if (current === undefined) return undefined
        const next = sessions.map(each => (each === current ? { ...each, shipment } : each))
        return also(GEO_SESSIONS.write(definition, next))
      })
      await context.apply()
    })
  }
}

/**
 * The serial up to which snapshots would take the secondary back in time. It outlasts the session's
 * id and settings. A session that has copied the live volume is ahead of all existing snapshots.
 */
export function passedSerial(definition: Definition, session: Session): number | null {
  const { state, shipment } = session
  if (state === 'paired' || state === 'created' || settingOf(session, 'snapshots'))
    return shipment.sent
  return snapshotRecords(definition).at(-1)?.serial ?? shipment.sent
}

/** Deactivates the snapshot that the session was sending, if it was activated only for that. */
export function withoutShipment(
  definition: Definition,
  { shipment: { sending } }: Session,
): Definition {
  return sending?.activated === true ? withActive(definition, sending.id, false) : definition
}

function withActive(definition: Definition, id: string, active: boolean): Definition {
  const snapshot = snapshotRecords(definition).find(each => each.id === id)
  return snapshot === undefined ? definition : withSnapshot(definition, { ...snapshot, active })
}
