import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { readUnique, writeUnique } from '../../protocol/words.ts'
import { Ledger } from './ledger.ts'
import { NameLog } from './name-log.ts'
import { Slots } from './slots.ts'

test('the id of a resent request keeps all of its bits', async () => {
  await fc.assert(
    fc.property(fc.bigInt(1n, 2n ** 53n), fc.boolean(), (id, resent) => {
      const [sent, replied] = [Buffer.alloc(8), Buffer.alloc(8)]
      sent.writeBigUInt64LE(resent ? id | (1n << 63n) : id)
      writeUnique(replied, 0, readUnique(sent, 0))
      expect([replied, readUnique(sent, 0) < 0]).toEqual([sent, resent])
    }),
    { seed: 1, numRuns: 30 },
  )
})

test('a successor reads all records, or knows that some are missing', async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.tuple(fc.integer({ min: 1, max: 6 }), fc.nat(3)), { size: 'medium' }),
      steps => {
        const memory = Buffer.alloc(Slots.bytesFor(4, 16))
        const model = new Map()
        let slots = new Slots(memory, 16)
        for (const [id, value] of steps) {
          if (value === 0) slots.drop(id)
          else slots.put(id, value, (view, at) => view.setUint8(at + 8, value))
          if (value === 0) model.delete(id)
          else model.set(id, value)
          const next = new Slots(memory, 16)
          const found = new Map(next.map((view, at, key) => [key, view.getUint8(at + 8)]))
          expect(next.complete).toBe(found.size === model.size)
          expect([...model]).toEqual(expect.arrayContaining([...found]))
          if (next.complete) slots = next
        }
      },
    ),
    { seed: 1, numRuns: 30 },
  )
})

test('the log keeps each name that it accepts for ten minutes, and then has room again', async () => {
  await fc.assert(
    fc.property(fc.array(fc.constantFrom(0, 0, 0, 1, 30, 400), { size: 'medium' }), pauses => {
      const memory = Buffer.alloc(128)
      let now = 0
      const open = () => new NameLog(memory, () => now)
      const granted = []
      for (const [n, pause] of pauses.entries()) {
        now += pause
        if (open().add(7, `é${n}`)) granted.push({ name: `é${n}`, until: now + 600 })
        const valid = granted.filter(({ until }) => until >= now).map(({ name }) => name)
        expect(new Map(open().read()).get(7) ?? []).toEqual(expect.arrayContaining(valid))
      }
      now += 700
      expect(open().add(7, 'late')).toBe(true)
    }),
    { seed: 1, numRuns: 30 },
  )
})

test('resends are counted across processes', () => {
  const { fd } = Ledger.create()
  expect([-2, -4, -2, -2].map(unique => new Ledger(fd).countResend(unique))).toEqual([1, 1, 2, 3])
})
