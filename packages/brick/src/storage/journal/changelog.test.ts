import * as fs from 'node:fs'
import {
  Dict,
  encodeMissedRange,
  Errno,
  type FopArgs,
  type Graph,
  ROOT_GFID,
  silentLog,
  systemClock,
  systemRandom,
} from '@ashlar/core'
import { RemoteJournal } from '@ashlar/services'
import { errnoOf, good, scratchParent } from '@ashlar/testkit'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { itemsIn } from './items.ts'
import { Journal } from './journal.ts'
import { Custody } from '../posix/custody.ts'
import { serveJournal } from './changelog.ts'

const env = { clock: systemClock, random: systemRandom(), log: silentLog } as never
const ITEM = { kind: 'range', gfid: ROOT_GFID, offset: 4096, length: Infinity } as const
let root: string
let journal: Journal

const open = () => (journal = new Journal(env, root, new Custody(root, systemRandom())))

function remote(consumer: string) {
  const ipc = async (_ctx: unknown, args: FopArgs['ipc']) => serveJournal(journal, args)
  const graph = { xlator: () => ({ ipc }), inodes: {} } as unknown as Graph
  return new RemoteJournal(
    graph,
    { name: 'b', type: '', options: new Map(), subvolumes: [] },
    consumer,
  )
}

beforeEach(() => {
  root = fs.mkdtempSync(`${scratchParent()}/ashlar-changelog-`)
  fs.mkdirSync(`${root}/.glusterfs/unlink`, { recursive: true })
  open()
})
afterEach(() => {
  journal.close()
  fs.rmSync(root, { recursive: true })
})

test('a remote consumer reads from its cursor, which keeps its note across a restart', async () => {
  const backup = remote('backup:daily')
  expect(errnoOf(await backup.cursor())).toBe(Errno.ESTALE)
  expect(good(await backup.subscribe())).toMatchObject({ note: null, oldest: null })
  journal.add([ITEM], 'heal')
  const cursor = good(await backup.cursor())
  const { records, next } = good(await backup.read(cursor, cursor.limit))
  expect(records).toEqual([{ ...ITEM, origin: 'heal', time: cursor.oldest }])
  good(await backup.advance({ ...cursor, position: next }, 'monday'))
  journal.close()
  open()
  expect(good(await backup.cursor())).toMatchObject({ position: next, note: 'monday' })
  expect(errnoOf(await backup.read(cursor, next))).toBe(Errno.ESTALE)
  expect(errnoOf(await backup.read({ journal: 'other', position: next }, next))).toBe(Errno.ESTALE)
  good(await backup.unsubscribe())
  expect(journal.active).toBe(false)
})

test('the blame for a failed write records its range again', () => {
  const dict = new Dict().setBytes('trusted.afr.gv0-client-2', Buffer.alloc(12))
  const itemsFor = (start: number, end: number) => {
    const args = {
      fd: { inode: { gfid: ROOT_GFID } },
      dict,
      xdata: encodeMissedRange({ start, end }),
    }
    return itemsIn(undefined as never, 'fxattrop', args as never)
  }
  expect(itemsFor(5000, Infinity)).toContainEqual({ ...ITEM, origin: 'heal' })
  expect(itemsFor(Number.NaN, 1)).toEqual([{ kind: 'object', gfid: ROOT_GFID, origin: 'heal' }])
})

test('a write that may or may not append records both places', () => {
  const view = { sizeOf: () => 8192, appends: () => -Errno.EIO }
  const write = { fd: { inode: { gfid: ROOT_GFID } }, data: Buffer.alloc(1), offset: 4096 }
  expect(itemsIn(view as never, 'writev', write as never)).toEqual([ITEM])
})

test("malformed requests and the brick's own consumers are refused", async () => {
  expect(errnoOf(await remote('move').unsubscribe())).toBe(Errno.EINVAL)
  for (const text of ['', 'null', '{"name":"read","consumer":"a:b","position":"x"}']) {
    const xdata = new Dict().setBytes('journal.request', Buffer.from(text))
    expect(errnoOf(serveJournal(journal, { op: 0x4a524e4c, xdata }))).toBe(Errno.EINVAL)
  }
})
