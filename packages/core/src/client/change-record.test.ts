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
