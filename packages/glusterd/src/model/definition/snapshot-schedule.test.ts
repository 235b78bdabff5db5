import { describe, expect, test } from 'vitest'
import { expiredSnapshots, nextDue, periodStart, skipsPeriod } from './snapshot-schedule.ts'

const HOUR = 3_600_000
const at = (text: string) => Date.parse(`${text}Z`)
const iso = (ms: number) => new Date(ms).toISOString()

/** Runs a schedule at the given times, and returns the due times of the snapshots that are left. */
function follow(keep, times: number[]) {
  let snapshots: { due: string }[] = []
  for (const now of times) {
    const due = nextDue({ keep, since: iso(times[0]), last: snapshots.at(-1)?.due }, now)
    if (due <= now) snapshots.push({ due: iso(due) })
    const expired = expiredSnapshots(keep, snapshots)
    snapshots = snapshots.filter(each => !expired.includes(each))
  }
  return snapshots.map(({ due }) => due.slice(0, 16))
}

const every = (ms: number, from: string, count: number) =>
  Array.from({ length: count }, (_, n) => at(from) + n * ms)

describe('a schedule', () => {
  test('begins weeks on Monday and months on the first, in UTC', () => {
    const now = at('2026-12-26T18:45')
    expect(periodStart('weekly', now)).toBe(at('2026-12-21T00:00'))
    expect(periodStart('monthly', now, 1)).toBe(at('2027-01-01T00:00'))
  })

  test('keeps the first snapshot of each of the latest periods', () => {
    expect(follow({ hourly: 2, daily: 3 }, every(HOUR / 4, '2026-03-01T10:20', 4 * 96))).toEqual([
      '2026-03-03T00:00',
      '2026-03-04T00:00',
      '2026-03-05T00:00',
      '2026-03-05T09:00',
      '2026-03-05T10:00',
    ])
  })

  test('loses one snapshot, not all, to a clock that is years ahead, and goes on afterwards', () => {
    const times = [...every(HOUR, '2026-03-01T00:00', 4), at('2036-01-01T00:00')]
    expect(follow({ hourly: 4 }, times)).toHaveLength(4)
    expect(follow({ hourly: 2 }, [...times, ...every(HOUR, '2026-03-01T05:00', 2)])).toEqual([
      '2026-03-01T05:00',
      '2026-03-01T06:00',
    ])
  })

  test('never expires a snapshot that an operator has taken', () => {
    const scheduled = [{ due: iso(0) }, { due: iso(HOUR) }]
    expect(expiredSnapshots({ hourly: 1 }, [{}, ...scheduled, {}])).toEqual([scheduled[0]])
  })

  test('notices a period without a snapshot', () => {
    const schedule = { keep: { hourly: 2 }, since: iso(0), last: iso(HOUR / 2) }
    expect([HOUR, 2 * HOUR].map(due => skipsPeriod(schedule, due))).toEqual([false, true])
  })
})
