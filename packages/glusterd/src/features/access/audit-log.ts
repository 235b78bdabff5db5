/**
 * AuditLog: `api-audit.log` in the log directory, one JSON object on each line. A server records the
 * requests that it has received. JSON keeps a caller's text from forging a line.
 */

import { appendFileSync, renameSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { type AuditEntry, auditEntry } from '@ashlar/contract'
import type { Log } from '@ashlar/core'
import { tailOf } from '../../system/file-tail.ts'

/** At this size the file replaces `api-audit.log.1`. */
const FILE_BYTES_MAX = 16 * 1024 * 1024
/** `latest` reads this much from the end of each file. */
const TAIL_BYTES_MAX = 1024 * 1024

export class AuditLog {
  readonly #file: string
  readonly #log: Log

  constructor(logDirectory: string, log: Log) {
    this.#file = join(logDirectory, 'api-audit.log')
    this.#log = log
  }

  /** A full log disk must not stop management: the entry then goes to glusterd's log. */
  append(entry: AuditEntry): void {
    const line = JSON.stringify(entry)
    try {
      const size = statSync(this.#file, { throwIfNoEntry: false })?.size ?? 0
      if (size >= FILE_BYTES_MAX) renameSync(this.#file, `${this.#file}.1`)
      appendFileSync(this.#file, `${line}\n`, { mode: 0o600 })
    } catch (error) {
      this.#log.error('cannot write the audit log', { reason: (error as Error).message, line })
    }
  }

  /** Newest first. */
  async latest(limit: number): Promise<AuditEntry[]> {
    const entries: AuditEntry[] = []
    for (const file of [this.#file, `${this.#file}.1`]) {
      for (const line of (await tailOf(file, TAIL_BYTES_MAX)).split('\n').reverse()) {
        if (entries.length === limit) return entries
        const entry = parseLine(line)
        if (entry !== undefined) entries.push(entry)
      }
    }
    return entries
  }
}

/** Undefined for a line that the start of the tail or a crash has cut. */
function parseLine(line: string): AuditEntry | undefined {
  try {
    return auditEntry.parse(JSON.parse(line))
  } catch {
    return undefined
  }
}
