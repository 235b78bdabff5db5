import { FakeClock } from '@ashlar/testkit'
import { expect, test } from 'vitest'
import { releaseMemoryWhenIdle } from './idle-memory.ts'

test('memory is released once after work, and never during it', () => {
  const clock = new FakeClock()
  const calls: string[] = []
  let [usedMs, bytes] = [0, 0]
  using _releasing = releaseMemoryWhenIdle(clock, {
    processorMs: () => usedMs,
    residentBytes: () => bytes,
    collect: () => calls.push('collect') && bytes < 1e9,
    trim: () => calls.push('trim'),
  })
  const minute = (busyMs: number) => {
    for (let second = 0; second < 60; second++) {
      usedMs += busyMs
      clock.advance(1000)
    }
    return calls.splice(0)
  }
  for (bytes of [100e6, 200e6]) {
    expect(minute(500)).toEqual([])
    expect(minute(1)).toEqual(['collect', 'trim'])
    expect(minute(1)).toEqual([])
  }
  bytes = 1e9
  minute(1)
  // V8 has shrunk the heap that was too large to collect.
  bytes = 300e6
  expect(minute(1)).toContain('collect')
})
