import { mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import {
  Errno,
  gfidToBytes,
  offlineNetwork,
  silentLog,
  systemClock,
  systemRandom,
} from '@ashlar/core'
import { scratchParent } from '@ashlar/testkit'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { History, HISTORY_KEPT_MS } from './history.ts'
import { HistoryDirectory } from './history-directory.ts'

const random = systemRandom()
const [early, other] = [random.uuid(), random.uuid()]
let root: string
let now: number
let healed: boolean
let history: History

function open(medium = new HistoryDirectory(root)) {
  const clock = { ...systemClock, monotonic: () => now }
  history = new History(
    { clock, random, log: silentLog, network: offlineNetwork },
    medium,
    () => healed,
  )
}

/** Changes another file once a second, for longer than the history lasts. */
function work(absent?: string) {
  for (const end = now + 1.5 * HISTORY_KEPT_MS; now < end; now += 1000) {
    history.add(other)
    if (absent !== undefined) history.missed(absent)
  }
}

function lists(gfid: typeof early) {
  for (let page = history.page(0); page !== undefined; page = history.page(page.segment))
    if (page.gfids.includes(gfidToBytes(gfid))) return true
  return false
}

beforeEach(() => {
  root = mkdtempSync(`${scratchParent()}/history-`)
  mkdirSync(`${root}/.glusterfs`)
  now = 0
  healed = true
  open()
})
afterEach(() => {
  history.close()
  rmSync(root, { recursive: true })
})

it('forgets a change after two minutes of further changes, but not after a quiet day', () => {
  history.add(early)
  now += 86_400_000
  history.add(other)
  expect(lists(early)).toBe(true)
  work()
  expect(lists(early)).toBe(false)
})

it('holds the changes before an outage until all is healed, also across a restart', () => {
  const during = random.uuid()
  history.add(early)
  healed = false
  work('b')
  history.add(during)
  history.close()
  open()
  expect([...history.absent]).toEqual(['b'])
  work('b')
  expect([lists(early), lists(during)]).toEqual([true, false])
  work()
  expect(lists(early)).toBe(true)
  healed = true
  work()
  expect(lists(early)).toBe(false)
  expect(readdirSync(`${root}/.glusterfs/history`).filter(name => !/^\d+$/.test(name))).toEqual([])
})

it('holds the history again when a brick fails just after its heal', () => {
  work('b')
  history.returned('b')
  history.add(early)
  work('b')
  expect(lists(early)).toBe(true)
})

it('keeps in memory what a full disk rejects', () => {
  open(Object.assign(new HistoryDirectory(root), { append: () => -Errno.ENOSPC }))
  history.add(early)
  work('b')
  expect(lists(early)).toBe(true)
})

it('ignores the name of a brick that is no file name', () => {
  expect(history.missed('x/../../outside')).toBe(false)
  expect([...history.absent]).toEqual([])
})

it('holds the history of a long absence, however often another brick is absent', () => {
  history.add(early)
  healed = false
  for (let segments = 0; segments < 2100; segments++) {
    for (let step = 0; step < 3; step++) {
      now += 5000
      history.add(other)
    }
    history.missed('gv0-client-1')
    history.returned('gv0-client-2')
    history.missed('gv0-client-2')
  }
  expect(lists(early)).toBe(true)
})
