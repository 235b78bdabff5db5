import { describe, expect, it } from 'vitest'
import type { MeteredBrick } from './brick-meters.ts'
import { History, sumOf } from './history.ts'
import { Rates } from './rates.ts'

const metered = (path: string, at: number, bytes: number) =>
  ({
    volume: { id: 'v' },
    brick: { path },
    at,
    reading: { bytesRead: 0, bytesWritten: bytes, fops: [{ buckets: [bytes / 100, 0] }] },
  }) as unknown as MeteredBrick

describe('the history', () => {
  it('has null for a slot that was skipped or overwritten', () => {
    const history = new History(2)
    for (let slot = 1000; slot < 1400; slot++) if (slot !== 1398) history.set('v', slot, [slot, 7])
    expect(history.read('v', 1397, 3)).toEqual([
      [1397, null, 1399],
      [7, null, 7],
    ])
    expect(history.read('v', 1000, 1)).toEqual([[null], [null]])
    expect(sumOf([[1, null, null], [2, 5, null], []], 3)).toEqual([3, 5, null])
  })

  it('keeps its copy of the samples of a server that has restarted', () => {
    const copy = new History(1)
    copy.merge('v', 10, [[1, 2, null]])
    copy.merge('v', 10, [[null, null, 3]])
    copy.merge('v', 10, [])
    expect(copy.read('v', 10, 4)).toEqual([[1, 2, 3, null]])
  })

  it("adds up a volume's bricks, and has no negative rate after a restart", () => {
    const rates = new Rates()
    expect(rates.advance([metered('/a', 0, 1000), metered('/b', 0, 0)]).size).toBe(0)
    const both = rates.advance([metered('/a', 2000, 3000), metered('/b', 2000, 400)])
    expect(both.get('v')).toEqual([0, 1200, 12])
    const restarted = rates.advance([metered('/a', 4000, 100), metered('/b', 2000, 400)])
    expect(restarted.get('v')).toEqual([0, 0, 0])
  })
})
