import { expect, it } from 'vitest'
import { RebalancePacer } from './rebalance-pacer.ts'

it('spaces the reads of a rebalance only while clients are active', () => {
  let now = 1000
  const waits: number[] = []
  const pacer = new RebalancePacer({
    monotonic: () => now,
    wall: () => ({ sec: 0, nsec: 0 }),
    after: ms => (waits.push(ms), { cancel: () => undefined }),
  })
  const read = (count: number, bytes: number) => {
    for (let n = 0; n < count; n++) void pacer.turn(bytes)
    return waits.splice(0)
  }
  expect(read(3, 4096)).toEqual([])
  pacer.clientSeen = true
  expect(read(3, 4096)).toEqual([2, 4])
  now += 100
  expect(read(2, 16 * 1024 * 1024)).toEqual([125])
  now += 200
  expect(read(3, 4096)).toEqual([])
})
