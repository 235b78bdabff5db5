/**
 * Journal: a bounded record of what has changed on a brick, with a cursor for each consumer
 * (README.md beside this file).
 */

import { assert, type Env, gfidText, isAtLimit, type Priority } from '@ashlar/core'
import {
  decodeRecords,
  encodeRecord,
  type Item,
  type JournalRecord,
  RECORD_BYTES_MAX,
} from '@ashlar/formats'
import * as sys from '@ashlar/sys'
import * as z from 'zod/mini'
import { attempt, type Custody, writeAtomically } from '../posix/custody.ts'
import { StateFile } from '../state-file.ts'
import { Segments } from './segments.ts'

const cursorsFile = new StateFile(
  '.glusterfs/journal/state.json',
  z.object({
    id: z.string(),
    custody: z.optional(z.string()),
    end: z.int(),
    cursors: z.record(z.string(), z.int()),
    notes: z.optional(z.record(z.string(), z.string())),
  }),
)

export interface JournalLimits {
  /** A consumer that is further behind loses its cursor. */
  readonly bytes: number
  /** The same while the disk rejects the records. */
  readonly memoryBytes: number
  readonly segmentBytes: number
}

const LIMITS: JournalLimits = { bytes: 2 ** 30, memoryBytes: 2 ** 26, segmentBytes: 2 ** 23 }
const READ_BYTES = 256 * 1024

/** The records between two reads. They become readable when their fops have finished. */
export interface Batch {
  readonly start: number
  running: number
}

type JournalCustody = Pick<Custody, 'id' | 'lastStop' | 'claim'>

export class Journal {
  readonly #env: Env
  readonly #custody: JournalCustody
  readonly #limits: JournalLimits
  readonly #directory: string
  readonly #stateFile: string
  readonly #segments: Segments
  readonly #cursors = new Map<string, number>()
  readonly #notes = new Map<string, string>()
  #id = ''
  #batch: Batch = { start: 0, running: 0 }
  /** Earlier batches with running fops, oldest first. */
  #unfinished: Batch[] = []
  readonly #seen = new Set<string>()
  /** The lowest cursor. */
  #oldest = 0
  #saved = false
  #claimed = false

  constructor(env: Env, root: string, custody: JournalCustody, limits = LIMITS) {
    this.#env = env
    this.#custody = custody
    this.#limits = limits
    this.#directory = `${root}/.glusterfs/journal`
    this.#stateFile = cursorsFile.path(root)
    this.#segments = new Segments(this.#directory, limits.segmentBytes)
    const obstacle = this.#load()
    if (obstacle !== undefined) env.log.warning('the journal starts again', { reason: obstacle })
    this.#batch = { start: this.#segments.end, running: 0 }
    this.#cursorsChanged()
  }

  /** Positions mean something only together with this id. */
  get id(): string {
    return this.#id
  }

  get active(): boolean {
    return this.#cursors.size > 0
  }

  /** The position after the last record. */
  get end(): number {
    return this.#segments.end
  }

  /** Bytes that the slowest consumer has not processed. */
  get backlog(): number {
    return this.#segments.end - this.#oldest
  }

  /** Undefined if the consumer has not subscribed, or has missed changes. */
  cursor(consumer: string): number | undefined {
    return this.#cursors.get(consumer)
  }

  get consumers(): string[] {
    return [...this.#cursors.keys()]
  }

  /** The text that the consumer has stored with its cursor. */
  note(consumer: string): string | undefined {
    return this.#notes.get(consumer)
  }

  /** The time of the record at `position`, unless that is the end. */
  timeAt(position: number): number | undefined {
    const length = Math.min(this.end - position, RECORD_BYTES_MAX)
    if (length <= 0) return undefined
    return decodeRecords(this.#segments.read(position, length)).records[0]?.time
  }

  /**
   * Sets the consumer's cursor to the present. It must then read the whole brick once. A `transient`
   * consumer does not use its cursor after a restart, which spares the brick's thread two syncs.
   */
  subscribe(consumer: string, transient = false): number {
    if (!this.active) {
      this.#id = gfidText(this.#env.random.uuid())
      attempt(() => sys.mkdirSync(this.#directory, { mode: 0o700, recursive: true }))
      this.#claimed = false
    }
    if (!transient && !this.#claimed) attempt(() => this.#custody.claim())
    this.#claimed ||= !transient
    const position = this.closed()
    this.#notes.delete(consumer)
    this.#cursors.set(consumer, position)
    this.#cursorsChanged()
    return position
  }

  unsubscribe(consumer: string): void {
    if (this.#cursors.delete(consumer)) this.#cursorsChanged()
  }

  /** The consumer will not read before `position` again, not even after a restart. */
  advance(consumer: string, position: number, note?: string): void {
    assert(position <= this.end, 'a cursor stays within the journal')
    const cursor = this.#cursors.get(consumer)
    if (cursor === undefined || (position <= cursor && note === this.#notes.get(consumer))) return
    this.#cursors.set(consumer, Math.max(cursor, position))
    if (note !== undefined) this.#notes.set(consumer, note)
    this.#cursorsChanged()
  }

  /** Records a change before it is made. The caller passes the batch to `finish` after its fop. */
  begin(items: readonly Item[], origin: Priority): Batch {
    if (isAtLimit(this.#env, 'journalBatchItems', this.#seen.size)) this.closed()
    const batch = this.#batch
    batch.running += 1
    for (const item of items) if (this.active) this.#append(item, item.origin ?? origin)
    return batch
  }

  finish(batch: Batch): void {
    assert(batch.running > 0, 'a change finishes once')
    batch.running -= 1
  }

  /** Records a change that is complete. */
  add(items: readonly Item[], origin: Priority): void {
    this.finish(this.begin(items, origin))
  }

  /** Ends the current batch, and returns the position before which every change is complete. */
  closed(): number {
    const { end } = this.#segments
    if (this.#batch.start < end) {
      this.#unfinished.push(this.#batch)
      this.#batch = { start: end, running: 0 }
      this.#seen.clear()
    }
    this.#unfinished = this.#unfinished.filter(({ running }) => running > 0)
    return this.#unfinished[0]?.start ?? end
  }

  /**
   * Returns some of the records from `position` to `limit`, which `closed` has returned. Undefined
   * if the consumer has lost its cursor.
   */
  read(
    consumer: string,
    position: number,
    limit: number,
  ): { records: JournalRecord[]; next: number } | undefined {
    assert(limit <= this.end, 'a consumer reads only what is recorded')
    if (position < (this.#cursors.get(consumer) ?? Number.POSITIVE_INFINITY)) return undefined
    if (position >= limit) return { records: [], next: position }
    const wanted = Math.min(limit - position, READ_BYTES + RECORD_BYTES_MAX)
    const { records, length } = decodeRecords(this.#segments.read(position, wanted))
    if (length > 0) return { records, next: position + length }
    this.#env.log.error('the journal is damaged', { consumer, position })
    this.unsubscribe(consumer)
    return undefined
  }

  /** After a clean stop the cursors survive a reboot. */
  close(): void {
    if (this.active && !(this.#segments.sync() && this.#save(true))) this.#forgetState()
    this.#segments.close()
    this.#cursors.clear()
  }

  /** Returns why the cursors are lost, if they are. */
  #load(): string | undefined {
    try {
      const text = sys.existsSync(this.#stateFile)
        ? sys.readFileSync(this.#stateFile, 'utf8')
        : undefined
      if (text === undefined) return undefined
      if (this.#custody.lastStop === 'power-failure') return 'the server went down'
      const state = cursorsFile.parse(text)
      if (state.custody === undefined || state.custody !== this.#custody.id)
        return 'another program has served the brick'
      const segments = this.#segments
      segments.end = state.end
      segments.load()
      const cursors = Object.entries(state.cursors)
      if (
        segments.end < state.end ||
        cursors.some(([, at]) => at < segments.start || at > segments.end)
      )
        return 'records are missing'
      this.#custody.claim()
      this.#claimed = true
      this.#id = state.id
      for (const [consumer, position] of cursors) this.#cursors.set(consumer, position)
      for (const [consumer, note] of Object.entries(state.notes ?? {}))
        this.#notes.set(consumer, note)
      return undefined
    } catch (error) {
      return (error as Error).message
    }
  }

  #append(item: Item, origin: Priority): void {
    const key = origin + keyOf(item)
    if (this.#seen.has(key)) return
    this.#seen.add(key)
    const segments = this.#segments
    const { sec, nsec } = this.#env.clock.wall()
    segments.append(encodeRecord(item, origin, sec * 1000 + Math.floor(nsec / 1e6)))
    if (segments.unwritten > 0 && this.#saved) this.#forgetState()
    if (this.backlog > this.#limits.bytes) this.#dropConsumers(this.#limits.bytes)
    else if (segments.unwritten > this.#limits.memoryBytes) this.#dropConsumers(0)
    assert(segments.unwritten === 0 || !this.#saved, 'no stored cursor relies on records in memory')
    assert(this.backlog <= this.#limits.bytes, 'a consumer that is too far behind has no cursor')
  }

  #dropConsumers(backlogMax: number): void {
    for (const [consumer, position] of this.#cursors) {
      if (this.#segments.end - position <= backlogMax) continue
      this.#env.log.warning('a consumer of the journal is too far behind', { consumer })
      this.#cursors.delete(consumer)
    }
    this.#cursorsChanged()
  }

  #cursorsChanged(): void {
    const segments = this.#segments
    this.#oldest = Math.min(segments.end, ...this.#cursors.values())
    for (const consumer of this.#notes.keys())
      if (!this.#cursors.has(consumer)) this.#notes.delete(consumer)
    if (!this.active) {
      this.#forgetState()
      segments.clear()
      attempt(() => sys.rmSync(this.#directory, { recursive: true, force: true }))
      return
    }
    if (segments.unwritten > 0) segments.dropBefore(this.#oldest)
    if (!this.#save(false)) this.#forgetState()
    segments.dropBefore(this.#oldest)
  }

  #save(flush: boolean): boolean {
    const { end, unwritten } = this.#segments
    const cursors = Object.fromEntries(this.#cursors)
    const notes = Object.fromEntries(this.#notes)
    const state = { id: this.#id, custody: this.#custody.id, end, cursors, notes }
    this.#saved =
      unwritten === 0 &&
      attempt(() => (writeAtomically(this.#stateFile, cursorsFile.print(state), flush), true)) ===
        true
    return this.#saved
  }

  /** The next process must not trust the cursors, because records are not on the disk. */
  #forgetState(): void {
    this.#saved = false
    attempt(() => sys.rmSync(this.#stateFile))
  }
}

function keyOf(item: Item): string {
  if (item.kind === 'object') return item.gfid
  if (item.kind === 'range') return `${item.gfid}${item.offset}+${item.length}`
  return `${item.gfid}/${item.previous}${item.name}`
}
