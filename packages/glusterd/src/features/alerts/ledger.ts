/**
 * Ledger: how far each destination has been served, and how the last attempt ended. Servers exchange
 * their ledgers, so that a new leader sends what its predecessor could not. A merge takes the later of
 * two values, and therefore needs neither order nor quorum.
 */

import { mkdirSync } from 'node:fs'
import { dirname } from 'node:path'
import type { AlertAttempt, PoolEvent } from '@ashlar/contract'
import type { Env } from '@ashlar/core'
import { readIfPresent, replaceFile } from '../../system/files.ts'
import { isoTime } from '../access/iso-time.ts'
import { parseId } from '../events/cursor.ts'
import { type LedgerRecords, ledgerRecords } from './procedures.ts'

export class Ledger {
  readonly #env: Env
  readonly #file: string
  readonly #ids: () => readonly string[]
  #records: LedgerRecords = {}

  /** `ids` returns those of the existing destinations. Without its file, alerts may be repeated. */
  constructor(env: Env, file: string, ids: () => readonly string[]) {
    this.#env = env
    this.#file = file
    this.#ids = ids
    try {
      this.#records = ledgerRecords.parse(JSON.parse(readIfPresent(file) ?? '{}'))
    } catch (error) {
      this.#warn(error)
    }
  }

  get records(): LedgerRecords {
    return this.#records
  }

  lastAttempt(destination: string): AlertAttempt | null {
    return this.#records[destination]?.lastAttempt ?? null
  }

  isServed(destination: string, event: PoolEvent): boolean {
    const { origin, sequence } = parseId(event.id)
    return sequence <= (this.#records[destination]?.cursor[origin] ?? 0)
  }

  /** `served`: an event that must not be sent again. */
  recordAttempt(destination: string, failure: string | null, served?: PoolEvent): void {
    // The previous attempt may be that of a server whose clock is ahead.
    const previous = Date.parse(this.lastAttempt(destination)?.time ?? '') || 0
    const time = new Date(Math.max(Date.parse(isoTime(this.#env.clock)), previous + 1))
    const id = served && parseId(served.id)
    const cursor = id === undefined ? {} : { [id.origin]: id.sequence }
    this.merge({ [destination]: { cursor, lastAttempt: { time: time.toISOString(), failure } } })
  }

  merge(other: LedgerRecords): void {
    const merged: LedgerRecords = {}
    for (const id of this.#ids()) {
      const [own, theirs] = [this.#records[id], other[id]]
      const cursor = { ...own?.cursor }
      for (const [origin, sequence] of Object.entries(theirs?.cursor ?? {}))
        cursor[origin] = Math.max(sequence, cursor[origin] ?? 0)
      const isLater = (theirs?.lastAttempt?.time ?? '') > (own?.lastAttempt?.time ?? '')
      merged[id] = { cursor, lastAttempt: (isLater ? theirs : own)?.lastAttempt ?? null }
    }
    const text = JSON.stringify(merged)
    if (text === JSON.stringify(this.#records)) return
    this.#records = merged
    try {
      mkdirSync(dirname(this.#file), { recursive: true, mode: 0o700 })
      replaceFile(this.#file, `${text}\n`)
    } catch (error) {
      this.#warn(error)
    }
  }

  #warn(error: unknown): void {
    const reason = (error as Error).message
    this.#env.log.warning('cannot keep the record of sent alerts', { reason })
  }
}
