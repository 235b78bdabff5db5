/** How records leave a connection: at once as far as the system takes them, or lazily. */

import { type Stream, systemClock } from '@ashlar/core'
import * as fc from 'fast-check'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { RpcConnection } from './connection.ts'

const turn = (): Promise<void> => new Promise(resolve => process.nextTick(resolve))

/** A connection and its stream, which looks at what is queued as late as it may. */
class Line implements Stream {
  readonly remote = { path: '' }
  readonly local = { path: '' }
  readonly rpc = new RpcConnection({ record() {}, closed() {} }, { clock: systemClock }).attach(
    this,
  )
  /** Bytes that the system takes at once. */
  room = Number.POSITIVE_INFINITY
  given = Buffer.alloc(0)
  taken = Buffer.alloc(0)
  /** Of each record that was said to be sent: whether it was. */
  readonly told: boolean[] = []
  readonly #queue: Buffer[] = []

  get queued(): number {
    return this.#queue.reduce((sum, chunk) => sum + chunk.length, 0)
  }

  write(chunks: readonly Buffer[]): void {
    this.#queue.push(...chunks)
  }

  writeNow(bytes: Buffer, length: number): number {
    const count = this.queued > 0 ? 0 : Math.min(length, this.room)
    this.taken = Buffer.concat([this.taken, bytes.subarray(0, count)])
    return count
  }

  pause(): void {}
  resume(): void {}
  close(): void {}

  drain(): void {
    if (this.queued === 0) return
    this.taken = Buffer.concat([this.taken, ...this.#queue.splice(0)])
    this.rpc.drained()
  }

  /** A record of so many bytes with its mark, unlike all before. */
  send(bytes: number, lazyMs = 0, as: 'raw' | 'payload' = 'raw'): void {
    const record = Buffer.alloc(bytes, `${this.given.length},`)
    record.writeUInt32BE(0x8000_0000 + bytes - 4)
    this.given = Buffer.concat([this.given, record])
    const end = this.given.length
    this.rpc.writer.beginRecord()
    this.rpc.writer[as](record.subarray(4))
    this.rpc.send(lazyMs, () => this.told.push(this.taken.length >= end))
  }
}

describe('records', () => {
  it.each([
    ['all', 20, [true, true]],
    ['a part', 7, []],
    ['nothing', 0, []],
  ])(
    'of which the socket accepts %s are reported sent when it has the rest',
    async (_what, room, told) => {
      const line = new Line()
      line.room = room
      line.send(10)
      line.send(10)
      await turn()
      expect([line.taken.length, line.rpc.queued, line.told]).toEqual([room, 20 - room, told])
      line.drain()
      expect([line.taken, line.told]).toEqual([line.given, [true, true]])
      line.send(20)
      await turn()
      expect(line.taken).toHaveLength(20 + room)
    },
  )

  it('are sent whole and in order, however the socket splits them', async () => {
    const step = fc.record({
      bytes: fc.constantFrom(8, 100, 5000, 40_000),
      as: fc.constantFrom('raw', 'payload'),
      room: fc.constantFrom(0, 1, 50, 1_000_000),
      turns: fc.boolean(),
      drains: fc.boolean(),
    })
    await fc.assert(
      fc.asyncProperty(fc.array(step), async steps => {
        const line = new Line()
        for (const { bytes, as, room, turns, drains } of steps) {
          line.room = room
          line.send(bytes, 0, as)
          if (turns) await turn()
          if (drains) line.drain()
        }
        await turn()
        line.drain()
        expect(line.taken.equals(line.given)).toBe(true)
        expect([line.rpc.bytesSent, line.told]).toEqual([line.given.length, steps.map(() => true)])
      }),
    )
  })

  it('are never reported sent when the connection closes midway', async () => {
    const line = new Line()
    line.room = 7
    line.send(10)
    await turn()
    line.rpc.closed('reset')
    line.drain()
    expect(line.told).toEqual([])
  })
})

describe('lazy records', () => {
  beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] }))
  afterEach(() => void vi.useRealTimers())

  it('share one timer, set to the shortest delay', async () => {
    const line = new Line()
    for (const delays of [[20, 1], [20], [1, 20], [20, 20]]) {
      for (const lazyMs of delays) line.send(10, lazyMs)
      await turn()
      vi.advanceTimersByTime(Math.min(...delays) - 1)
      expect([line.rpc.queued, vi.getTimerCount()]).toEqual([delays.length * 10, 1])
      vi.advanceTimersByTime(1)
      expect(line.taken).toEqual(line.given)
    }
  })

  it('are sent with an urgent record, and the next does not wait for their timer', async () => {
    const line = new Line()
    line.send(10, 20)
    line.send(10)
    line.send(10, 1)
    await turn()
    expect(line.taken).toEqual(line.given)
    line.send(10, 1)
    vi.advanceTimersByTime(1)
    expect(line.taken).toEqual(line.given)
  })
})
