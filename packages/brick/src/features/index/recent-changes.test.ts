import type { Clock, Gfid } from '@ashlar/core'
import { beforeEach, expect, it } from 'vitest'
import { RecentChanges } from './recent-changes.ts'

const KEPT_MS = 1000
const [ONE, OTHER] = ['one', 'other'] as unknown as [Gfid, Gfid]

let now: number
let waiting: { at: number; action: () => void }[]
/** What is on the disk. */
let disk: Set<Gfid>

const clock: Clock = {
  monotonic: () => now,
  wall: () => ({ sec: 0, nsec: 0 }),
  after(ms, action) {
    const timer = { at: now + ms, action }
    waiting.push(timer)
    return { cancel: () => (waiting = waiting.filter(each => each !== timer)) }
  },
}

function start(): RecentChanges {
  waiting = []
  const list = {
    add: (gfid: Gfid) => void disk.add(gfid),
    remove: (gfid: Gfid) => void disk.delete(gfid),
    all: () => disk,
  }
  return new RecentChanges({ list, clock, keptMs: KEPT_MS })
}

function pass(ms: number): void {
  const until = now + ms
  for (;;) {
    const next = waiting.filter(({ at }) => at <= until).toSorted((a, b) => a.at - b.at)[0]
    if (next === undefined) break
    waiting = waiting.filter(each => each !== next)
    now = next.at
    next.action()
  }
  now = until
}

beforeEach(() => {
  now = 0
  disk = new Set()
})

it('lists a directory while it is changed, and for a while afterwards', () => {
  const changed = start()
  changed.begin(ONE)
  changed.begin(ONE)
  pass(KEPT_MS * 5)
  changed.end(ONE)
  pass(KEPT_MS * 5)
  expect([...disk]).toEqual([ONE])
  changed.end(ONE)
  pass(KEPT_MS * 0.5)
  expect([...disk]).toEqual([ONE])
  pass(KEPT_MS * 2)
  expect([...disk]).toEqual([])
  expect(waiting).toEqual([])
})

it('removes many expired inodes over several ticks', () => {
  const changed = start()
  for (let n = 0; n < 1000; n++) changed.touch(String(n) as Gfid)
  pass(KEPT_MS)
  expect(disk.size).toBeGreaterThan(500)
  pass(10)
  expect(disk.size).toBe(0)
})

it('passes current and recent changes on to the next process', () => {
  const killed = start()
  killed.begin(ONE)
  killed.begin(OTHER)
  killed.end(OTHER)
  const next = start()
  expect(next.takeOver()).toEqual([ONE, OTHER])
  pass(KEPT_MS * 3)
  expect(start().takeOver()).toEqual([])
})

it('removes finished changes when it is stopped', () => {
  const changed = start()
  changed.begin(ONE)
  changed.begin(OTHER)
  changed.end(OTHER)
  changed.stop(0)
  expect([...disk]).toEqual([ONE])
})
