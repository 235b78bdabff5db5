import { expect, it } from 'vitest'
import { ExcessSize } from './excess-size.ts'

const clock = { after: (_, run) => setImmediate(() => run()) }
const waits = { unlessStalled: work => work }

function truncatedElsewhere(excess = new ExcessSize()) {
  excess.raise(100)
  excess.compare(10, excess.atMost)
  return excess
}

it('lets only one read wait for a stream of writes after each truncate', async () => {
  const excess = truncatedElsewhere()
  let isWriting = true
  const write = async () => {
    while (isWriting) await excess.changing(new Promise(setImmediate))
  }
  const stream = write()
  expect(excess.needsGap).toBe(true)
  await excess.changesEnded(clock, waits)
  expect(excess.needsGap).toBe(false)
  excess.settle(10)
  expect(truncatedElsewhere(excess).needsGap).toBe(true)
  isWriting = false
  await stream
})

it('lets no read wait for a write without a truncate', () => {
  const excess = new ExcessSize()
  excess.raise(100)
  void excess.changing(Promise.resolve())
  excess.compare(100, excess.atMost)
  expect(excess.needsGap).toBe(false)
})
