import { type Env, Errno } from '@ashlar/core'
import { NO_SESSION, RecordKind, UndoFlag } from '@ashlar/formats'
import { FakeClock, SeededRandom } from '@ashlar/testkit'
import { expect, test } from 'vitest'
import { type FileLog, Logs } from './logs.ts'

const MiB = 1024 * 1024
const CONTENT = Buffer.alloc(MiB / 4)

/** Logs on a medium that stores nothing. */
function start() {
  const clock = new FakeClock()
  const log = { warning: () => {}, error: () => {} }
  const env = { clock, log, random: new SeededRandom(1, 'logs') } as unknown as Env
  const lengths: number[] = []
  const medium = {
    boot: 'boot',
    hasCacheOf: () => true,
    read: () => Buffer.alloc(0),
    write: () => undefined,
    truncate: (bytes: number) => void lengths.push(bytes),
    sync: async () => undefined,
    syncBrick: async () => undefined,
    close: () => {},
  }
  const logs = new Logs(medium, env)
  const begin = (session = 1) => logs.begin(env.random.uuid(), session, false) as FileLog
  /** Returns the first failure. */
  const fill = (file: FileLog, mebibytes: number, client = 'a', repairs = false) => {
    const { session } = file
    const change = { kind: RecordKind.WRITE, offset: 0, length: CONTENT.length, checksum: 0 }
    for (let i = 0; i < 4 * mebibytes; i++) {
      const tag = { session, number: file.changes.length + 1, acknowledged: 0, flushed: 0 }
      const record = logs.append(file, tag, change, CONTENT, { client, repairs })!
      if ('ok' in record) return record.errno
      void logs.commit(file, [record], false)
    }
    return undefined
  }
  return { logs, clock, lengths, begin, fill }
}

test('holds back only the clients above an equal share', () => {
  const { logs, begin, fill } = start()
  const [large, small] = [begin(), begin()]
  fill(large, 60, 'a')
  expect(logs.pressure(large) & UndoFlag.FULL).toBe(0)
  fill(small, 10, 'b')
  expect(logs.pressure(large)).toBe(UndoFlag.RECALL | UndoFlag.FULL)
  expect(logs.pressure(small)).toBe(UndoFlag.RECALL)
})

test('the idle logs of dead clients hold back no writer', () => {
  const { logs, clock, begin, fill } = start()
  fill(begin(), 100)
  clock.advance(11_000)
  const file = begin()
  fill(file, 1)
  expect(logs.pressure(file)).toBe(0)
})

test('at its limits it fails changes, keeps every record, and has room for a repair', async () => {
  const { logs, lengths, begin, fill } = start()
  const foreign = begin(NO_SESSION)
  fill(foreign, 2)
  const files = Array.from({ length: 8 }, () => begin())
  expect(files.map(file => fill(file, 200))).toEqual(files.map(() => Errno.ENOSPC))
  expect(files.map(file => Math.round(file.space / MiB))).toEqual([...Array(7).fill(128), 0])
  expect([...logs.files.values()]).toEqual(files)
  expect(fill(files[0]!, 100, 'b', true)).toBeUndefined()

  for (const file of files) await logs.end(file)
  expect(logs.slots.bytes).toBe(0)
  logs.slots.shrink()
  expect(lengths).toEqual([64 * MiB])
})

test('more than 16,384 files keep their logs', () => {
  const { logs, begin } = start()
  for (let i = 0; i < 20_000; i++) begin()
  expect(logs.files.size).toBe(20_000)
})
