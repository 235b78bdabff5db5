import { expect, test } from 'vitest'
import { ReadBudget } from './read-budget.ts'

const MIB = 1024 * 1024
const settled = (): Promise<void> => new Promise(resolve => setImmediate(resolve))

/** What became of those who wait, in their order: their names, or that they were turned away. */
function waiters(budget: ReadBudget) {
  const told: string[] = []
  const wait = (name: string, bytes: number): void => {
    budget.take(bytes).then(
      taken => told.push(taken ? name : `not ${name}`),
      () => undefined,
    )
  }
  return { told, wait }
}

test('reads proceed while the budget lasts, and a single read of any size', () => {
  const budget = new ReadBudget()
  for (let i = 0; i < 64; i++) expect(budget.tryTake(MIB)).toBe(true)
  expect(budget.tryTake(MIB)).toBe(false)
  for (let i = 0; i < 64; i++) budget.give(MIB)
  expect(budget.tryTake(4096 * MIB)).toBe(true)
  expect(budget.tryTake(1)).toBe(false)
})

test('waiting reads proceed in order, and no later read overtakes them', async () => {
  const budget = new ReadBudget()
  const { told, wait } = waiters(budget)
  expect(budget.tryTake(60 * MIB)).toBe(true)
  wait('large', 32 * MIB)
  wait('small', MIB)
  expect(budget.tryTake(MIB)).toBe(false)
  await settled()
  expect(told).toEqual([])
  budget.give(60 * MIB)
  await settled()
  expect(told).toEqual(['large', 'small'])
})

test('no read waits for a disconnected client', async () => {
  const budget = new ReadBudget()
  const { told, wait } = waiters(budget)
  budget.tryTake(64 * MIB)
  wait('one', MIB)
  budget.end()
  wait('other', MIB)
  await settled()
  expect(told.toSorted()).toEqual(['not one', 'not other'])
})
