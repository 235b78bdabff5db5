/**
 * JournalFile: the events on disk, one JSON record per line. Records are appended, and the file is
 * rewritten when half of it is obsolete. A write that fails is repeated as a rewrite at the next save.
 */

import { appendFileSync, mkdirSync } from 'node:fs'
import { dirname } from 'node:path'
import { type PoolEvent, poolEvent } from '@ashlar/contract'
import type { Log } from '@ashlar/core'
import * as z from 'zod'
import { commitFile, readIfPresent } from '../../system/files.ts'
import { ID_PATTERN } from './cursor.ts'

export const eventId = z.string().regex(ID_PATTERN)
export const storedEvent = poolEvent.extend({ id: eventId })

/** An event, or the id of the last evicted event of an origin. */
export type JournalRecord = PoolEvent | { readonly evicted: string }
const journalRecord = z.union([storedEvent, z.object({ evicted: eventId })])

export class JournalFile {
  readonly #path: string
  readonly #linesMax: number
  readonly #log: Log
  #lines = 0
  /** The file lacks records, or may end in a torn line. */
  #damaged = false

  constructor(path: string, linesMax: number, log: Log) {
    this.#path = path
    this.#linesMax = linesMax
    this.#log = log
  }

  /** Skips damaged lines: lost events must not keep glusterd from starting. */
  read(): JournalRecord[] {
    let text = ''
    try {
      text = readIfPresent(this.#path) ?? ''
    } catch (error) {
      this.#fail('cannot read the events', error)
    }
    const lines = text.split('\n').filter(line => line !== '')
    this.#lines = lines.length
    this.#damaged ||= text !== '' && !text.endsWith('\n')
    return lines.flatMap(line => {
      try {
        return [journalRecord.parse(JSON.parse(line))]
      } catch (error) {
        this.#fail('skipping a damaged event', error)
        return []
      }
    })
  }

  /** Makes `added` durable. `all` returns every current record, for a rewrite. */
  save(added: readonly JournalRecord[], all: () => readonly JournalRecord[]): void {
    try {
      mkdirSync(dirname(this.#path), { recursive: true, mode: 0o700 })
      if (this.#damaged || this.#lines === 0 || this.#lines + added.length > this.#linesMax) {
        const records = all()
        commitFile(this.#path, linesOf(records))
        this.#lines = records.length
        this.#damaged = false
      } else {
        appendFileSync(this.#path, linesOf(added), { mode: 0o600, flush: true })
        this.#lines += added.length
      }
    } catch (error) {
      this.#fail('cannot save the events', error)
    }
  }

  #fail(message: string, error: unknown): void {
    if (!this.#damaged) {
      this.#log.warning(message, { file: this.#path, reason: (error as Error).message })
    }
    this.#damaged = true
  }
}

function linesOf(records: readonly JournalRecord[]): string {
  return records.map(record => `${JSON.stringify(record)}\n`).join('')
}
