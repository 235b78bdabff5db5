import { appendFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Env, silentLog, systemClock } from '@ashlar/core'
import * as fc from 'fast-check'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { occurrence } from './catalog.ts'
import { Journal } from './journal.ts'
import { eventStream } from './stream.ts'

let directory: string
let seconds: number
const clock = { ...systemClock, wall: () => ({ sec: seconds, nsec: 0 }) }
const env = { clock, log: silentLog } as Env
const fileOf = (server: string) => join(directory, server)
const open = (server: string, capacity?: number) =>
  new Journal(env, { serverId: server }, fileOf(server), capacity)
const start = (journal: Journal, ...names: string[]) =>
  journal.record(names.map(name => occurrence('VOLUME_START', name, { name })))
const read = (journal: Journal, cursor?: string, limit = 100, volume?: string) => {
  const page = journal.read({ cursor, limit, volume })
  return { ...page, names: page.events.map(event => event.volume) }
}
const push = (from: Journal, to: Journal) => to.add(from.ownAfter(0).map(({ event }) => event))

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'ashlar-events-'))
  seconds = 1_800_000_000
})
afterEach(() => rmSync(directory, { recursive: true }))

describe('the journal', () => {
  it('keeps ids, times and cursors across a restart', () => {
    const before = open('a')
    start(before, 'v1', 'v2')
    const { cursor, events } = read(before)
    const after = open('a')
    expect(read(after).events).toEqual(events)
    start(after, 'v3')
    expect(read(after, cursor)).toMatchObject({ names: ['v3'], missed: false, more: false })
  })

  it('reuses no id when the clock steps back or the file is lost', () => {
    const journal = open('a')
    start(journal, 'v1')
    const { cursor } = read(journal)
    seconds -= 100
    start(journal, 'v2')
    expect(read(journal, cursor).names).toEqual(['v2'])
    rmSync(fileOf('a'))
    seconds += 101
    const fresh = open('a')
    start(fresh, 'v3')
    expect(read(fresh, read(journal).cursor).names).toEqual(['v3'])
  })

  it('bounds its file, and reports evicted events to a reader once', () => {
    const journal = open('a', 3)
    const { cursor } = read(journal)
    for (let n = 1; n <= 20; n++) start(journal, `v${n}`)
    expect(readFileSync(fileOf('a'), 'utf8').trim().split('\n').length).toBeLessThanOrEqual(6)
    const reopened = open('a', 3)
    const page = read(reopened, cursor, 2)
    expect(page).toMatchObject({ names: ['v18', 'v19'], missed: true, more: true })
    expect(read(reopened, page.cursor)).toMatchObject({ names: ['v20'], missed: false })
    expect(read(reopened, 'start').missed).toBe(false)
  })

  it('recovers from a torn line and from a failed write', () => {
    start(open('a'), 'v1')
    appendFileSync(fileOf('a'), '{"id":"0123')
    const journal = open('a')
    start(journal, 'v2')
    expect(read(open('a')).names).toEqual(['v1', 'v2'])
    rmSync(fileOf('a'))
    mkdirSync(fileOf('a'))
    start(journal, 'v3')
    rmSync(fileOf('a'), { recursive: true })
    start(journal, 'v4')
    expect(read(open('a')).names).toEqual(['v1', 'v2', 'v3', 'v4'])
  })

  it('filters by volume, and rejects a malformed cursor', () => {
    const journal = open('a')
    start(journal, 'v1', 'v2', 'v1')
    expect(read(journal, 'start', 1, 'v2')).toMatchObject({ names: ['v2'], more: false })
    expect(read(journal, undefined, 0).names).toEqual([])
    expect(() => read(journal, '17')).toThrow('The cursor is malformed')
  })

  it('returns each event once to a reader that switches servers', async () => {
    const kinds = fc.constantFrom('record', 'push', 'read', 'skew')
    const steps = fc.array(fc.tuple(kinds, fc.boolean()), { maxLength: 16, size: 'max' })
    let run = 0
    const property = fc.property(steps, list => {
      const [a, b] = [open(`a${++run}`), open(`b${run}`)]
      const [recorded, seen] = [[] as string[], [] as unknown[]]
      let cursor = 'start'
      const readOn = (journal: Journal, limit: number) => {
        const page = read(journal, cursor, limit)
        seen.push(...page.names)
        cursor = page.cursor
      }
      for (const [kind, first] of list) {
        const [one, other] = first ? [a, b] : [b, a]
        if (kind === 'record') start(one, recorded[recorded.push(`v${recorded.length}`) - 1]!)
        else if (kind === 'push') push(one, other)
        else if (kind === 'read') readOn(one, 2)
        else seconds += first ? 5 : -5
      }
      push(b, a)
      readOn(a, 100)
      expect(seen).toHaveLength(recorded.length)
      expect(new Set(seen)).toEqual(new Set(recorded))
    })
    await fc.assert(property, { seed: 1, numRuns: 25 })
  })
})

describe('the stream', () => {
  it('sends stored and new events, each with the cursor that follows it', async () => {
    const journal = open('a')
    start(journal, 'v1', 'v2\n\ndata: x')
    const stop = new AbortController()
    const request = { cursor: 'start', volume: undefined, signal: stop.signal }
    const stream = eventStream(journal, clock, request)
    const next = async () => /^id: (.+)\ndata: (.+)\n\n$/.exec((await stream.next()).value)!
    await stream.next()
    expect(read(journal, (await next())[1]).names).toEqual(['v2\n\ndata: x'])
    expect(JSON.parse((await next())[2]!).volume).toBe('v2\n\ndata: x')
    const waiting = next()
    start(journal, 'v3')
    expect(JSON.parse((await waiting)[2]!).volume).toBe('v3')
    const last = stream.next()
    stop.abort()
    expect((await last).done).toBe(true)
    expect(journal.listenerCount('added')).toBe(0)
  })
})
