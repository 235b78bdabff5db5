/** History: the undo logs that the good bricks have of one file, arranged by chunk. */

import { Dict, Errno, type Failure, failure, type Fd } from '@ashlar/core'
import {
  type ChangeTag,
  type ChildMask,
  CHUNK_BYTES,
  decodePage,
  has,
  NO_SESSION,
  PAGE_BYTES,
  RecordKind,
  UNDO_KEY,
  type UndoPage,
  type UndoRecord,
} from '@ashlar/formats'
import type { DisperseSet } from '../disperse-set.ts'
import type { InodeLock } from '../inode-lock.ts'
import type { ChunkWrite, Witness } from './choose.ts'

const READ_LOG = new Dict().setInt(UNDO_KEY, 1)
const ZERO_CHUNK = Buffer.alloc(CHUNK_BYTES)
/** More than the pages that the largest log of a file fills. */
const PAGES_MAX = 512

/** Reads a brick's whole log of the file. */
export async function readLog(
  set: DisperseSet,
  { ctx }: InodeLock,
  fd: Fd,
  index: number,
): Promise<UndoPage | Failure> {
  const records: UndoRecord[] = []
  for (let pages = 0; pages < PAGES_MAX; pages++) {
    const args = { fd, offset: records.length, size: PAGE_BYTES, flags: 0, xdata: READ_LOG }
    const reply = await set.child(index).readv(ctx, args)
    if (!reply.ok) return reply
    const page = decodePage(reply.data)
    if (page === undefined) break
    // A log that has ended between two pages has no session.
    if (page.records.length === 0) return { ...page, records }
    for (const record of page.records) records.push(record)
  }
  return failure(Errno.EIO)
}

export class History {
  /** The discards and zerofills that may have reached only some bricks. */
  readonly intents: UndoRecord[] = []
  /** Continues the interrupted session, so that an interrupted repair can be recovered in turn. */
  readonly repairTag: ChangeTag
  /** The changes up to this number are on every good brick. */
  readonly expired: number
  readonly #complete: readonly boolean[]
  readonly #withGaps: ChildMask
  /** By the chunk's offset in a fragment, then by brick. */
  readonly #writes = new Map<number, ChunkWrite[][]>()

  /** Records beyond `fragmentBytes` are ignored. */
  constructor(logs: readonly (UndoPage | undefined)[], fragmentBytes: number, withGaps: ChildMask) {
    this.#withGaps = withGaps
    const numbered = logs.find(log => log && log.session !== NO_SESSION && log.records.length > 0)
    const session = numbered?.session ?? NO_SESSION
    this.#complete = logs.map(log => session !== NO_SESSION && log?.session === session)
    const own = logs.filter((_, index) => this.#complete[index]) as UndoPage[]
    const expired = Math.max(0, ...own.map(log => log.expired))
    this.expired = expired
    let last = expired
    for (const [index, log] of logs.entries()) {
      const complete = this.#complete[index] === true
      for (const record of log?.records ?? []) {
        if (complete && record.number <= expired) continue
        if (complete) last = Math.max(last, record.number)
        if (record.kind === RecordKind.WRITE) this.#addWrite(index, record, fragmentBytes)
        else if (complete && record.kind !== RecordKind.TRUNCATE) this.#addIntent(record)
      }
    }
    this.repairTag = { session, number: last + 1, acknowledged: 0, flushed: 0 }
  }

  /** The written parts of a fragment in ascending order, as runs of at most `maxBytes`. */
  runs(maxBytes: number): { offset: number; length: number }[] {
    const runs: { offset: number; length: number }[] = []
    for (const offset of [...this.#writes.keys()].sort((a, b) => a - b)) {
      const run = runs.at(-1)
      if (run && run.offset + run.length === offset && run.length < maxBytes)
        run.length += CHUNK_BYTES
      else runs.push({ offset, length: CHUNK_BYTES })
    }
    return runs
  }

  witness(index: number, offset: number, current: Buffer | undefined): Witness {
    const writes = this.#writes.get(offset)?.[index] ?? []
    const gaps = has(this.#withGaps, index)
    return { current, writes, complete: this.#complete[index] === true, gaps }
  }

  /** Each brick logs an intent, and so does each attempt of a repair. */
  #addIntent(record: UndoRecord): void {
    const isListed = this.intents.some(
      ({ kind, offset, length }) =>
        kind === record.kind && offset === record.offset && length === record.length,
    )
    if (!isListed) this.intents.push(record)
  }

  #addWrite(index: number, record: UndoRecord, fragmentBytes: number): void {
    const { number, intact, offset } = record
    for (let at = 0; at < record.length && offset + at < fragmentBytes; at += CHUNK_BYTES) {
      const stored = record.previous.subarray(at, at + CHUNK_BYTES)
      let previous = stored.length === 0 ? ZERO_CHUNK : stored
      if (previous.length < CHUNK_BYTES) previous = Buffer.concat([stored], CHUNK_BYTES)
      const byBrick = this.#writes.getOrInsert(offset + at, [])
      ;(byBrick[index] ??= []).push({ number, intact, previous })
    }
  }
}
