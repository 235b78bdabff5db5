/**
 * Journal: the latest events of the whole pool, as far as they have reached this server.
 *
 * A sequence number is the time in milliseconds, or the previous number plus one if that is greater.
 * So servers sort events identically, and a server that loses its journal reuses no id.
 */

import { EventEmitter } from 'node:events'
import type { EventPage, EventQuery, PoolEvent } from '@ashlar/contract'
import type { Env } from '@ashlar/core'
import type { Occurrence } from './catalog.ts'
import {
  type Cursor,
  cursorText,
  type EventId,
  idText,
  originOf,
  parseCursor,
  parseId,
  START,
} from './cursor.ts'
import { JournalFile, type JournalRecord } from './journal-file.ts'

const EVENTS_MAX = 10_000
/** Detached servers remain as origins. This keeps a cursor below its length limit. */
const ORIGINS_MAX = 256

export interface Entry extends EventId {
  readonly event: PoolEvent
}

interface Signals {
  /** Events were added, by this server or from another. */
  added: []
  /** One of this server's own. */
  recorded: [PoolEvent]
}

/** The server that records. */
interface Recorder {
  readonly serverId: string
  readonly name?: string
}

export class Journal extends EventEmitter<Signals> {
  readonly #env: Env
  /** A clone changes its UUID when it is probed. */
  readonly #server: Recorder
  readonly #capacity: number
  readonly #file: JournalFile
  /** Sorted by sequence number, then by origin. */
  readonly #entries: Entry[] = []
  /** The latest sequence number of each origin. */
  readonly #heads: Cursor = new Map()
  /** Events up to these numbers are no longer stored. */
  readonly #evicted: Cursor = new Map()

  constructor(env: Env, server: Recorder, path: string, capacity: number = EVENTS_MAX) {
    super()
    // Each event stream listens.
    this.setMaxListeners(0)
    this.#env = env
    this.#server = server
    this.#capacity = capacity
    this.#file = new JournalFile(path, 2 * capacity, env.log)
    this.#insert(this.#file.read())
  }

  get #origin(): string {
    return originOf(this.#server.serverId)
  }

  /** The sequence number of this server's latest event; 0 if it has none. */
  get ownHead(): number {
    return this.#heads.get(this.#origin) ?? 0
  }

  /** Records events of this server. Never throws: on a full disk they stay in memory. */
  record(occurrences: readonly Occurrence[]): void {
    const { sec, nsec } = this.#env.clock.wall()
    const ms = sec * 1000 + Math.floor(nsec / 1e6)
    const first = Math.max(ms, this.ownHead + 1)
    const { serverId: nodeid, name: server } = this.#server
    const stamp = { nodeid, server, ts: sec, time: new Date(ms).toISOString() }
    const events = occurrences.map((each, n) => ({
      id: idText({ origin: this.#origin, sequence: first + n }),
      ...stamp,
      ...each,
    }))
    this.add(events)
    for (const event of events) this.emit('recorded', event)
  }

  /** Adds records, which must be in their origin's order. Known events are ignored. */
  add(records: readonly JournalRecord[]): void {
    const added = this.#insert(records)
    if (added.length === 0) return
    this.#file.save(added, () => [
      ...[...this.#evicted].map(([origin, sequence]) => ({
        evicted: idText({ origin, sequence }),
      })),
      ...this.#entries.map(({ event }) => event),
    ])
    this.emit('added')
  }

  /** The sequence number of a server's latest event that has arrived here. */
  headOf(serverId: string): number {
    return this.#heads.get(originOf(serverId)) ?? 0
  }

  /** Reads the events that have not arrived here yet. */
  get cursor(): string {
    return cursorText(this.#heads)
  }

  includes(matches: (event: PoolEvent) => boolean): boolean {
    return this.#entries.some(({ event }) => matches(event))
  }

  /** Oldest first. */
  filter(matches: (event: PoolEvent) => boolean): PoolEvent[] {
    return this.#entries.filter(({ event }) => matches(event)).map(({ event }) => event)
  }

  /** This server's stored events after a sequence number. */
  ownAfter(sequence: number): Entry[] {
    return this.#entries.filter(each => each.origin === this.#origin && each.sequence > sequence)
  }

  /** The id of this server's last evicted event, if that is after `sequence`. */
  ownEvictedAfter(sequence: number): string | undefined {
    const evicted = this.#evicted.get(this.#origin) ?? 0
    return evicted > sequence ? idText({ origin: this.#origin, sequence: evicted }) : undefined
  }

  /** Throws REQUEST_INVALID for a malformed cursor. */
  read({ cursor: text, limit, volume }: EventQuery): EventPage {
    const matches = ({ event }: Entry): boolean => volume === undefined || event.volume === volume
    if (text === undefined) {
      const all = this.#entries.filter(matches)
      const events = all.slice(Math.max(0, all.length - limit)).map(({ event }) => event)
      return { events, cursor: cursorText(this.#heads), more: false, missed: false }
    }
    const given = text === START ? this.#evicted : parseCursor(text)
    const cursor = new Map(given)
    let missed = false
    for (const [origin, sequence] of this.#evicted) {
      if (raise(cursor, { origin, sequence })) missed = true
    }
    const events: PoolEvent[] = []
    let more = false
    for (const entry of this.#entries) {
      if (entry.sequence <= (cursor.get(entry.origin) ?? 0)) continue
      if (matches(entry)) {
        more = events.length === limit
        if (more) break
        events.push(entry.event)
      }
      cursor.set(entry.origin, entry.sequence)
    }
    return { events, cursor: cursorText(cursor), more, missed }
  }

  /** Returns the records that were new. */
  #insert(records: readonly JournalRecord[]): JournalRecord[] {
    const added = records.filter(record => {
      const id = parseId('evicted' in record ? record.evicted : record.id)
      if (!raise(this.#heads, id)) return false
      if ('evicted' in record) raise(this.#evicted, id)
      else this.#entries.push({ ...id, event: record })
      return true
    })
    if (added.length === 0) return added
    this.#entries.sort((a, b) => a.sequence - b.sequence || (a.origin < b.origin ? -1 : 1))
    const excess = Math.max(0, this.#entries.length - this.#capacity)
    for (const entry of this.#entries.splice(0, excess)) raise(this.#evicted, entry)
    this.#forgetOrigins()
    return added
  }

  #forgetOrigins(): void {
    for (const [origin, sequence] of this.#evicted) {
      if (this.#heads.size <= ORIGINS_MAX) return
      if (origin === this.#origin || this.#heads.get(origin) !== sequence) continue
      this.#heads.delete(origin)
      this.#evicted.delete(origin)
    }
  }
}

/** Moves the cursor forward to `id`. Returns false if it was there already. */
function raise(cursor: Cursor, { origin, sequence }: EventId): boolean {
  if (sequence <= (cursor.get(origin) ?? 0)) return false
  cursor.set(origin, sequence)
  return true
}
