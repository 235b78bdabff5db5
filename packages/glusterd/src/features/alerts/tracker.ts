/** Tracker: turns successive readings of health into the events of alerts, without flapping. It does no I/O. */

import type { HealthProblem, PoolEvent, ProblemCode } from '@ashlar/contract'
import type { Occurrence } from '../events/catalog.ts'
import {
  causesOf,
  clearedEvent,
  closedBy,
  keyOf,
  type OpenAlert,
  openAlerts,
  raisedEvent,
} from './alert.ts'
import { refutedIds } from './partition.ts'

/** A problem must last this long, so that a restart of a process raises no alert. */
const RAISE_MS = 15_000
/** Problems that the pool normally ends by itself. */
const RAISE_MS_OF: Partial<Record<ProblemCode, number>> = {
  HEAL_PENDING: 300_000,
  SNAPSHOT_DEGRADED: 300_000,
}
/** A problem must be absent this long. */
const CLEAR_MS = 30_000
/** A problem that returns within this time of its end is flapping, and must stay absent for longer. */
const FLAPPING_SECONDS = 3600
const FLAPPING_CLEAR_MS = 900_000

export interface Reading {
  /** Health's list, which is cut at its limit. */
  readonly listed: readonly HealthProblem[]
  readonly all: readonly HealthProblem[]
  readonly hasMajority: boolean
  /** True if only a server or a brick that is down could tell whether the event's problem has ended. */
  isUnknown(raised: PoolEvent): boolean
}

export class Tracker {
  /** Since when each pending change has been seen without a gap. */
  #since = new Map<string, number>()

  /** `events`: those of all alerts in the journal. `now` is monotonic. Returns the events to record. */
  update(reading: Reading, events: readonly PoolEvent[], now: number): Occurrence[] {
    const open = openAlerts(events)
    // A refuted alert may not have been sent, so its problem is raised again if it is real.
    const refuted = refutedIds(reading.hasMajority ? events : [])
    const reported = openAlerts(events.filter(({ id }) => !refuted.has(id)))
    const previous = this.#since
    this.#since = new Map()
    const hasLasted = (change: string, ms: number): boolean => {
      const since = previous.get(change) ?? now
      if (now - since < ms) this.#since.set(change, since)
      return now - since >= ms
    }
    const raised = [...causesOf(reading.listed)]
      .filter(
        ([key, { severity }]) =>
          ![severity, 'critical'].includes(reported.get(key)?.severity ?? ''),
      )
      .filter(([key, { cause }]) => hasLasted(`raise ${key}`, RAISE_MS_OF[cause.code] ?? RAISE_MS))
    // A problem that has become the consequence of another has not ended.
    const present = new Set(reading.all.map(keyOf))
    const cleared = [...open.values()]
      .filter(
        alert => !present.has(alert.key) && !alert.raised.some(each => reading.isUnknown(each)),
      )
      .filter(alert =>
        hasLasted(`clear ${alert.key}`, isFlapping(alert, events) ? FLAPPING_CLEAR_MS : CLEAR_MS),
      )
    return [
      ...raised.map(([, group]) => raisedEvent(group, reading.hasMajority)),
      ...cleared.map(clearedEvent),
    ]
  }

  /** For a gap in the readings. */
  reset(): void {
    this.#since.clear()
  }
}

function isFlapping({ key, raised: [first] }: OpenAlert, events: readonly PoolEvent[]): boolean {
  const refuted = refutedIds(events)
  return events.some(
    end =>
      end.message['key'] === key &&
      first.ts - end.ts < FLAPPING_SECONDS &&
      closedBy(end).some(id => !refuted.has(id)),
  )
}
