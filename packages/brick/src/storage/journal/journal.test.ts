import * as fs from 'node:fs'
import { gfidFromBytes, NULL_GFID, silentLog, systemClock, systemRandom } from '@ashlar/core'
import { decodeRecords, encodeRecord } from '@ashlar/formats'
import { scratchParent, SeededRandom } from '@ashlar/testkit'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { Custody } from '../posix/custody.ts'
import { Journal } from './journal.ts'

const LIMITS = { bytes: 3000, memoryBytes: 600, segmentBytes: 300 }
const object = (n: number) =>
  ({ kind: 'object', gfid: gfidFromBytes(Buffer.alloc(16, n)) }) as const

test('records survive their encoding, and decoding stops at any damage', () => {
  const rng = new SeededRandom(1, 'records')
  const gfid = () => gfidFromBytes(rng.bytes(16))
  const items = Array.from({ length: 200 }, () =>
    rng.pick([
      { kind: 'object', gfid: gfid() },
      { kind: 'range', gfid: gfid(), offset: rng.integer(2 ** 31) * 4096, length: Infinity },
      { kind: 'entry', gfid: gfid(), name: 'ü\n'.repeat(rng.between(1, 80)), previous: NULL_GFID },
    ] as const),
  )
  const encoded = items.map((item, time) => encodeRecord(item, 'heal', time))
  const bytes = Buffer.concat(encoded)
  const expected = items.map((item, time) => ({ ...item, origin: 'heal', time }))
  expect(decodeRecords(bytes)).toEqual({ records: expected, length: bytes.length })
  for (let n = 0; n < 200; n++) {
    const at = rng.integer(bytes.length)
    const damaged = Buffer.from(bytes)
    damaged[at] ^= 1 << rng.integer(8)
    const { records, length } = decodeRecords(damaged)
    expect(records).toEqual(expected.slice(0, records.length))
    expect(length).toBeLessThanOrEqual(at)
  }
})

describe('the journal', () => {
  let root: string
  let custody: Custody
  let journal: Journal
  const env = { clock: systemClock, random: systemRandom(), log: silentLog } as never
  const open = () => {
    custody = new Custody(root, env.random)
    journal = new Journal(env, root, custody, LIMITS)
  }
  const stop = () => {
    journal.close()
    custody.close()
  }
  const add = (from: number, to = from) => {
    for (let n = from; n <= to; n++) journal.add([object(n)], 'client')
  }
  /** The numbers of the objects after the consumer's cursor. */
  const unread = (consumer: string) => {
    const numbers: number[] = []
    const limit = journal.closed()
    for (let at = journal.cursor(consumer)!; at < limit;) {
      const { records, next } = journal.read(consumer, at, limit)!
      numbers.push(...records.map(({ gfid }) => gfid.charCodeAt(0)))
      at = next
    }
    return numbers
  }
  const files = () => fs.readdirSync(`${root}/.glusterfs/journal`)

  beforeEach(() => {
    root = fs.mkdtempSync(`${scratchParent()}/ashlar-journal-`)
    fs.mkdirSync(`${root}/.glusterfs/unlink`, { recursive: true })
    open()
  })
  afterEach(() => {
    stop()
    fs.rmSync(root, { recursive: true })
  })

  test('is written only while it has a consumer', () => {
    add(1)
    expect(fs.existsSync(`${root}/.glusterfs/journal`)).toBe(false)
    journal.subscribe('a')
    add(2)
    expect(unread('a')).toEqual([2])
    journal.unsubscribe('a')
    expect(fs.existsSync(`${root}/.glusterfs/journal`)).toBe(false)
  })

  test('records an item once between two reads, and hides it until its fop has finished', () => {
    journal.subscribe('a')
    add(1)
    const batch = journal.begin([object(1)], 'client')
    expect(unread('a')).toEqual([])
    add(1, 2)
    expect(unread('a')).toEqual([])
    journal.finish(batch)
    expect(unread('a')).toEqual([1, 1, 2])
  })

  test('frees what every consumer has processed, and drops a consumer that is too far behind', () => {
    journal.subscribe('slow')
    journal.subscribe('fast')
    for (let n = 1; n <= 120; n++) {
      add(n)
      if (n < 120) journal.advance('fast', journal.closed())
      if (n === 100) expect(unread('slow')).toHaveLength(100)
    }
    expect(journal.cursor('slow')).toBeUndefined()
    expect(journal.read('slow', 0, journal.closed())).toBeUndefined()
    expect(unread('fast')).toEqual([120])
    expect(files()).toHaveLength(2)
  })

  test('keeps the cursors across a crash in the middle of a record, and across a stop', () => {
    journal.subscribe('a')
    add(1, 11)
    journal.advance('a', journal.closed())
    add(12, 13)
    fs.appendFileSync(`${root}/.glusterfs/journal/${files().at(-2)}`, 'half')
    open()
    add(14)
    stop()
    open()
    expect(unread('a')).toEqual([12, 13, 14])
  })

  test.each([
    ['a power failure', () => fs.writeFileSync(`${root}/.glusterfs/running`, 'another boot')],
    ['GlusterFS has served the brick', () => fs.rmSync(`${root}/.glusterfs/unlink/.custody`)],
    ['a lost segment', () => fs.rmSync(`${root}/.glusterfs/journal/${files()[0]}`)],
    ['damage to its state', () => fs.writeFileSync(`${root}/.glusterfs/journal/state.json`, '')],
  ])('loses the cursors after %s', (_, happen) => {
    journal.subscribe('a')
    add(1, 25)
    stop()
    happen()
    open()
    expect(journal.cursor('a')).toBeUndefined()
    expect(journal.active).toBe(false)
  })

  test('goes on in memory while the disk rejects records, but not across a restart', () => {
    journal.subscribe('a')
    add(1, 10)
    fs.mkdirSync(`${root}/.glusterfs/journal/${journal.end.toString(16).padStart(14, '0')}`)
    add(11, 12)
    expect(unread('a')).toEqual([1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12])
    expect(files()).not.toContain('state.json')
    add(13, 40)
    expect(journal.cursor('a')).toBeUndefined()
  })
})
