import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { ChangeRecord } from './change-record.ts'

test('no change is ever missed, and none is invented within ten seconds', async () => {
  const step = fc.tuple(fc.constantFrom('a', 'b', 'c'), fc.integer({ min: 0, max: 12_000 }))
  await fc.assert(
    fc.property(fc.array(step), fc.integer({ min: 0, max: 40_000 }), (steps, age) => {
      const record = new ChangeRecord()
      let now = 0
      let last = Number.NEGATIVE_INFINITY
      for (const [key, pause] of steps) {
        now += pause
        record.add(key, now)
        if (key === 'a') last = now
      }
      expect(record.latest('a')).toBeGreaterThanOrEqual(last)
      const found = record.hasSince('a', now - age)
      expect(found).toBe(last >= now - age || (found && age >= 10_000))
    }),
    { seed: 1 },
  )
})

test('a flood of changes takes bounded memory, and counts as a change of everything', () => {
  const record = new ChangeRecord()
  for (let n = 0; n < 250_000; n++) record.add(String(n), 5)
  expect(record.size).toBeLessThanOrEqual(100_000)
  expect([record.hasSince('0', 5), record.hasSince('0', 6)]).toEqual([true, false])
})

test('a forgotten time is replaced by a later one, which is at least a generation old', () => {
  const record = new ChangeRecord({}, 'recentUnlocks', 60_000)
  record.addAll(0)
  record.add('a', 1)
  record.add('b', 2)
  record.add('c', 30_000)
  record.add('d', 60_001)
  expect(['a', 'b', 'unknown'].map(key => record.latest(key))).toEqual([1, 2, 0])
  record.add('e', 120_001)
  expect(['a', 'd', 'unknown'].map(key => record.latest(key))).toEqual([30_000, 60_001, 30_000])
})
