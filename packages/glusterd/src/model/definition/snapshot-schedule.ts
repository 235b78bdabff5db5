/**
 * The schedules of snapshots: when one is due, and which ones retention keeps. Both compare periods
 * for equality and order snapshots by their serial, so a wrong clock cannot expire them all.
 */

import {
  type SnapshotPeriod,
  snapshotPeriod,
  type SnapshotRetention,
  snapshotRetention,
} from '@ashlar/contract'
import * as z from 'zod'
import type { Definition } from './definition.ts'
import { Section } from './section.ts'
import type { Snapshot } from './snapshot.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
/** 5 January 1970. */
const FIRST_MONDAY_MS = 4 * DAY_MS
const LENGTH_MS = { hourly: HOUR_MS, daily: DAY_MS, weekly: 7 * DAY_MS } as const

const scheduleRecord = z.object({
  keep: snapshotRetention,
  /** When it was set, and when its latest snapshot was due. */
  since: z.string(),
  last: z.string().optional(),
  /** Why the latest attempt failed. */
  failure: z.string().optional(),
})
export type Schedule = z.infer<typeof scheduleRecord>

/** By volume id. */
const SCHEDULES = new Section('snapshot-schedules', z.record(z.string(), scheduleRecord), {})

export function scheduleOf(definition: Definition, volumeId: string): Schedule | undefined {
  return SCHEDULES.read(definition)[volumeId]
}

export function withSchedule(
  definition: Definition,
  volumeId: string,
  schedule: Schedule | undefined,
): Definition {
  const { [volumeId]: old, ...others } = SCHEDULES.read(definition)
  if (schedule !== undefined)
    return SCHEDULES.write(definition, { ...others, [volumeId]: schedule })
  return old === undefined ? definition : SCHEDULES.write(definition, others)
}

/** The start of the period that contains `ms`, or of the period that is `later` after it. */
export function periodStart(period: SnapshotPeriod, ms: number, later = 0): number {
  if (period === 'monthly') {
    const date = new Date(ms)
    return Date.UTC(date.getUTCFullYear(), date.getUTCMonth() + later)
  }
  const length = LENGTH_MS[period]
  return (Math.floor((ms - FIRST_MONDAY_MS) / length) + later) * length + FIRST_MONDAY_MS
}

/** When the next snapshot is or was due. The first is due immediately. */
export function nextDue({ keep, since, last }: Schedule, now: number): number {
  if (last === undefined) return Math.min(now, Date.parse(since))
  const begun = periodsOf(keep)
    .filter(period => periodStart(period, now) !== periodStart(period, Date.parse(last)))
    .map(period => periodStart(period, now))
  if (begun.length > 0) return Math.max(...begun)
  return Math.min(...periodsOf(keep).map(period => periodStart(period, now, 1)))
}

/** True if a whole period has passed between the last snapshot and the one due at `due`. */
export function skipsPeriod({ keep, last }: Schedule, due: number): boolean {
  if (last === undefined) return false
  return periodsOf(keep).some(period => periodStart(period, Date.parse(last), 2) <= due)
}

/**
 * The scheduled ones among a volume's `snapshots`, oldest first, that retention does not keep. It
 * keeps the first snapshot of each of the latest periods that have one.
 */
export function expiredSnapshots<S extends Pick<Snapshot, 'due'>>(
  keep: SnapshotRetention,
  snapshots: readonly S[],
): S[] {
  const scheduled = snapshots.filter(({ due }) => due !== undefined)
  const kept = periodsOf(keep).flatMap(period => {
    const starts = scheduled.map(({ due = '' }) => periodStart(period, Date.parse(due)))
    return scheduled.filter((_, n) => starts[n] !== starts[n - 1]).slice(-(keep[period] ?? 1))
  })
  return scheduled.filter(snapshot => !kept.includes(snapshot))
}

function periodsOf(keep: SnapshotRetention): SnapshotPeriod[] {
  return snapshotPeriod.options.filter(period => keep[period] !== undefined)
}
