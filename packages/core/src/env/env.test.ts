import { expect, test, vi } from 'vitest'
import { systemClock } from './env.ts'

const wallMs = (): number => {
  const { sec, nsec } = systemClock.wall()
  return sec * 1000 + nsec / 1e6
}

test.each([3_600_000, -3_600_000, 500])('the wall clock follows a step of %i ms', stepMs => {
  const { now } = Date
  using _stepped = vi.spyOn(Date, 'now').mockImplementation(() => now() + stepMs)
  const [before, time, after] = [Date.now(), wallMs(), Date.now()]
  expect(time).toBeGreaterThan(before - 5)
  expect(time).toBeLessThan(after + 5)
})

test('the wall clock has fractions of a millisecond, and does not go back by itself', () => {
  const times = Array.from({ length: 10_000 }, wallMs)
  expect(times).toEqual(times.toSorted((a, b) => a - b))
  expect(new Set(times).size).toBeGreaterThan(new Set(times.map(Math.floor)).size)
})
