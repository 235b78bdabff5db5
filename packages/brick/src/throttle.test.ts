import { SpecialPid } from '@ashlar/core'
import { good, scratchStorage, SocketBrick } from '@ashlar/testkit'
import { expect, it, vi } from 'vitest'
import { BrickServices } from './services.ts'
import { Throttle } from './throttle.ts'

it('spaces the reads of background work only while clients are active', () => {
  let now = 1000
  const waits: number[] = []
  const throttle = new Throttle({
    monotonic: () => now,
    wall: () => ({ sec: 0, nsec: 0 }),
    after: ms => (waits.push(ms), { cancel: () => undefined }),
  })
  const read = (count: number, bytes: number) => {
    for (let n = 0; n < count; n++) void throttle.turn(bytes)
    return waits.splice(0)
  }
  expect(read(3, 4096)).toEqual([])
  throttle.clientSeen = true
  expect(read(3, 4096)).toEqual([2, 4])
  now += 100
  expect(read(2, 16 * 1024 * 1024)).toEqual([125])
  now += 200
  expect(read(3, 4096)).toEqual([])
})

it.each([
  ['a client', 1, false],
  ['a heal', SpecialPid.SELF_HEALD, true],
  ['a rebalance', SpecialPid.DEFRAG, true],
])('a brick knows whether to throttle the reads of %s', async (_, pid, throttled) => {
  const brick = await SocketBrick.start({ layers: [[scratchStorage, {}]] })
  try {
    const client = await brick.mount()
    await client.write('/f', 'data')
    const fd = await client.open('/f')
    const { throttle } = brick.volume.graph.services(BrickServices)
    const turn = vi.spyOn(throttle, 'turn')
    good(await client.top.readv({ ...client.ctx, pid }, { fd, offset: 0, size: 4, flags: 0 }))
    expect(turn.mock.calls).toEqual(throttled ? [[4]] : [])
    fd.unref()
  } finally {
    await brick.stop()
  }
})
