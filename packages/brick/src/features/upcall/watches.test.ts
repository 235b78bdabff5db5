import { type Clock, type Gfid, LIMITS, WATCH_MS, WatchFlags } from '@ashlar/core'
import { beforeEach, expect, it } from 'vitest'
import { ENTRY_NOTIFICATIONS_MAX, type Watcher, Watches } from './watches.ts'

const gfid = (n: number) => String(n).padStart(16, '0') as Gfid
const FILE = gfid(1)
let now: number
let sent: string[]
let watches: Watches

function subscribe(client: string) {
  watches.subscribe(client)
  return watches.watcher(client) as Watcher
}
const write = (client: string) => watches.changed(client, FILE, WatchFlags.DATA, false)

beforeEach(() => {
  now = 0
  sent = []
  watches = new Watches({ monotonic: () => now } as Clock, event => {
    if (event.kind === 'watches-lost') sent.push(`${event.client} lost`)
    if (event.kind === 'cache-invalidation')
      sent.push(`${event.client}/${event.change.watched?.name}`)
  })
})

it('notifies the other watchers of a file once, and no mount that never saw it', () => {
  for (const client of ['a', 'b']) watches.watch(subscribe(client), FILE)
  subscribe('c')
  write('a')
  write('a')
  expect(sent).toEqual(['b/'])
  write('glusterfs')
  expect(sent).toEqual(['b/', 'a/'])
})

it('reports a change that completed while a lookup was reading', () => {
  const watcher = subscribe('a')
  const { sequence } = watches
  write('b')
  watches.watchSince(watcher, gfid(2), sequence)
  expect(sent).toEqual([])
  watches.watchSince(watcher, FILE, sequence)
  expect(sent).toEqual(['a/'])
})

it('names changed entries, and stops notifying an idle mount of a busy directory', () => {
  watches.watch(subscribe('a'), FILE)
  for (let i = 0; i < 3 * ENTRY_NOTIFICATIONS_MAX; i++) watches.entryChanged('b', FILE, `n${i}`)
  expect(sent).toHaveLength(ENTRY_NOTIFICATIONS_MAX)
  expect([sent[0], sent.at(-1)]).toEqual(['a/n0', 'a/'])
})

it('keeps a watch for at least WATCH_MS, and then frees it', () => {
  now = WATCH_MS - 1
  watches.watch(subscribe('a'), FILE)
  for (now of [WATCH_MS, 2 * WATCH_MS - 1]) subscribe('a')
  expect(watches.objectCount).toBe(1)
  now = 2 * WATCH_MS
  subscribe('a')
  expect(watches.objectCount).toBe(0)
})

it('is bounded, and notifies the mounts whose watches it discards early', () => {
  watches.watch(subscribe('a'), FILE)
  const scanner = subscribe('b')
  subscribe('c')
  for (let i = 2; i <= 2 * LIMITS.watchedObjects + 1; i++) watches.watch(scanner, gfid(i))
  expect(sent).toEqual(['a lost', 'b lost'])
  expect(watches.objectCount).toBe(LIMITS.watchedObjects + 1)
})

it('does not pass the watches of a closed connection on to its successor', () => {
  subscribe('b')
  watches.watch(subscribe('a'), FILE)
  watches.unsubscribe('a')
  subscribe('a')
  write('b')
  expect(sent).toEqual([])
})

it('inspects each of 500 watchers once for a change, and not for a new watch', () => {
  let inspections = 0
  const get = () => ++inspections > 0
  for (let n = 0; n < 500; n++)
    watches.watch(Object.defineProperty(subscribe(`c${n}`), 'connected', { get }), FILE)
  write('writer')
  expect(new Set(sent).size).toBe(500)
  expect(watches.objectCount).toBe(0)
  expect(inspections).toBeLessThanOrEqual(501)
})
