import { expect, it } from 'vitest'
import { Pace } from './pace.ts'

const KIB = 1024

/** A refill on hardware where a file takes 1 ms, and as long as `cost` bytes. Each step is 2 s. */
function after(cost, fileShares) {
  const pace = new Pace()
  const done = { files: 0, bytes: 0 }
  pace.add(0, done)
  for (const [n, share] of fileShares.entries()) {
    done.files += 2000 * share
    done.bytes += 2000 * (1 - share) * cost
    pace.add(2 * (n + 1), done)
  }
  return pace
}

it.each([32, 128, 512])('finds the cost of a file from a changing mix, at %d KiB', kib => {
  const pace = after(kib * KIB, [0.9, 0.2, 0.8, 0.1, 0.5, 0.9])
  for (const share of [0, 0.5, 1]) {
    const left = { files: 100_000 * share, bytes: 100_000 * (1 - share) * kib * KIB }
    expect(pace.secondsFor(left)).toBeGreaterThan(70)
    expect(pace.secondsFor(left)).toBeLessThan(140)
  }
})

it('extends a steady pace to a rest of the same mix', () => {
  const pace = after(64 * KIB, [0.5, 0.5, 0.5, 0.5])
  expect(pace.rate).toEqual({ files: 500, bytes: 500 * 64 * KIB })
  expect(pace.secondsFor({ files: 50_000, bytes: 50_000 * 64 * KIB })).toBeCloseTo(100)
})

it('has no estimate for large files while only empty ones have been copied', () => {
  expect(after(64 * KIB, [1, 1, 1, 1]).secondsFor({ files: 10, bytes: 2 ** 40 })).toBeUndefined()
})

it('has no estimate at first, nor after a crash has set the count back', () => {
  const left = { files: 1000, bytes: 0 }
  expect(after(64 * KIB, []).rate).toBeUndefined()
  expect(after(64 * KIB, [1, 1]).secondsFor(left)).toBeUndefined()
  const pace = after(64 * KIB, [1, 1, 1])
  expect(pace.secondsFor(left)).toBeCloseTo(1)
  pace.add(8, { files: 5, bytes: 0 })
  expect(pace.secondsFor(left)).toBeUndefined()
})

it('reports a stall, and leaves it out of later estimates', () => {
  const pace = after(64 * KIB, [1, 1, 1])
  const stalled = []
  for (let seconds = 8; seconds <= 300; seconds += 2) {
    pace.add(seconds, { files: 6000, bytes: 0 })
    if (pace.isStalled(seconds)) stalled.push(seconds)
  }
  expect([stalled[0], pace.rate]).toEqual([66, { files: 0, bytes: 0 }])
  for (const n of [1, 2, 3]) pace.add(300 + 2 * n, { files: 6000 + 2000 * n, bytes: 0 })
  expect(pace.isStalled(306)).toBe(false)
  expect(pace.secondsFor({ files: 10_000, bytes: 0 })).toBeCloseTo(10)
})
