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

const WITHHELD_MAX = 256
const EMPTY: LedgerRecords[string] = {
  cursor: {},
  withheld: [],
  lastAttempt: null,
  minorityFailure: null,
}

export interface LedgerDeps {
  readonly env: Env
  readonly destinations: readonly { readonly id: string }[]
  hasMajority(): boolean
}

/** An event that must not be sent again. */
export interface Served {
  readonly event: PoolEvent
  /** Default: all. */
  readonly recipients?: readonly string[]
}

export class Ledger {
  readonly #deps: LedgerDeps
  readonly #file: string
  #records: LedgerRecords = {}

  /** Without its file, alerts may be repeated. */
  constructor(deps: LedgerDeps, file: string) {
    this.#deps = deps
    this.#file = file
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
    const { lastAttempt, minorityFailure } = this.#records[destination] ?? EMPTY
    return this.#deps.hasMajority() ? lastAttempt : later(lastAttempt, minorityFailure)
  }

  isServed(destination: string, event: PoolEvent, recipient: string): boolean {
    const { origin, sequence } = parseId(event.id)
    const { cursor } = this.#records[destination] ?? EMPTY
    return [origin, cursorKey(origin, recipient)].some(key => sequence <= (cursor[key] ?? 0))
  }

  isWithheld(destination: string, id: string): boolean {
    return this.#records[destination]?.withheld.includes(id) === true
  }

  recordAttempt(destination: string, failure: string | null, served?: Served): void {
    const { lastAttempt, minorityFailure } = this.#records[destination] ?? EMPTY
    // The previous attempt may be that of a server whose clock is ahead.
    const previous = Date.parse(later(lastAttempt, minorityFailure)?.time ?? '') || 0
    const time = new Date(Math.max(Date.parse(isoTime(this.#deps.env.clock)), previous + 1))
    const field = failure === null || this.#deps.hasMajority() ? 'lastAttempt' : 'minorityFailure'
    const attempt = { time: time.toISOString(), failure }
    this.merge({ [destination]: { ...EMPTY, cursor: cursorAt(served), [field]: attempt } })
  }

  /** The event counts as served, although it was not sent. */
  withhold(destination: string, served: Served): void {
    this.merge({
      [destination]: { ...EMPTY, cursor: cursorAt(served), withheld: [served.event.id] },
    })
  }

  merge(other: LedgerRecords): void {
    const merged: LedgerRecords = {}
    for (const { id } of this.#deps.destinations) {
      const [own, peer] = [this.#records[id] ?? EMPTY, other[id] ?? EMPTY]
      const cursor = { ...own.cursor }
      for (const [origin, sequence] of Object.entries(peer.cursor))
        cursor[origin] = Math.max(sequence, cursor[origin] ?? 0)
      merged[id] = {
        cursor,
        withheld: [...new Set([...own.withheld, ...peer.withheld])]
          .sort((a, b) => parseId(a).sequence - parseId(b).sequence)
          .slice(-WITHHELD_MAX),
        lastAttempt: later(own.lastAttempt, peer.lastAttempt),
        minorityFailure: later(own.minorityFailure, peer.minorityFailure),
      }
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
    this.#deps.env.log.warning('cannot keep the record of sent alerts', { reason })
  }
}

function later(a: AlertAttempt | null, b: AlertAttempt | null): AlertAttempt | null {
  return (b?.time ?? '') > (a?.time ?? '') ? b : a
}

function cursorAt(served: Served | undefined): Record<string, number> {
  if (served === undefined) return {}
  const { origin, sequence } = parseId(served.event.id)
  const keys = served.recipients?.map(each => cursorKey(origin, each)) ?? [origin]
  return Object.fromEntries(keys.map(key => [key, sequence]))
}

function cursorKey(origin: string, recipient: string): string {
  return `${origin} ${recipient}`
}
