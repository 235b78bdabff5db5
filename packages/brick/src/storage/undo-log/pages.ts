/** Serves a file's undo log to a client that recovers the file. */

import { crc32 } from 'node:zlib'
import type { Failure } from '@ashlar/core'
import {
  CHUNK_BYTES,
  encodePage,
  NO_SESSION,
  PAGE_BYTES,
  PAGE_HEADER_BYTES,
  RECORD_HEADER_BYTES,
  RecordKind,
  type UndoRecord,
} from '@ashlar/formats'
import type { FileLog } from './logs.ts'
import type { Slots } from './slots.ts'

/** The checksum of a record whose write is judged by the fragment's length. No CRC-32 has it. */
export const NO_CHECKSUM = 2 ** 32

export type ReadFragment = (
  offset: number,
  size: number,
) => Promise<{ readonly ok: true; readonly data: Buffer } | Failure>

/** The records from index `first` on that fit in a page. */
export function pageOf(slots: Slots, file: FileLog | undefined, first: number): Buffer | Failure {
  const records: UndoRecord[] = []
  let bytes = PAGE_HEADER_BYTES
  for (const { slot, intact } of file?.changes.slice(first) ?? []) {
    bytes += RECORD_HEADER_BYTES + slot.stored
    if (bytes > PAGE_BYTES) break
    const previous = slots.content(slot)
    if ('ok' in previous) return previous
    const { kind, number, offset, length } = slot
    records.push({ kind, number, offset, length, intact: intact === true, previous })
  }
  return encodePage({ session: file?.session ?? NO_SESSION, expired: file?.expired ?? 0, records })
}

/**
 * Finds out which writes of the previous process are intact. The data of a write is in the fragment,
 * or else in the record of the next write to the same chunk.
 */
export async function checkWrites(
  slots: Slots,
  file: FileLog,
  read: ReadFragment,
): Promise<Failure | undefined> {
  if (file.changes.every(({ intact }) => intact !== undefined)) return undefined
  const overwritten = new Map<number, Buffer>()
  for (const change of file.changes.toReversed()) {
    const { kind, offset, length, checksum } = change.slot
    if (kind !== RecordKind.WRITE) {
      change.intact ??= true
      continue
    }
    const stored = slots.content(change.slot)
    if ('ok' in stored) return stored
    const reply = await read(offset, length)
    if (!reply.ok) return reply
    const data = Buffer.concat([reply.data], length)
    const previous = Buffer.concat([stored], length)
    for (let at = 0; at < length; at += CHUNK_BYTES) {
      overwritten.get(offset + at)?.copy(data, at)
      overwritten.set(offset + at, previous.subarray(at, at + CHUNK_BYTES))
    }
    change.intact ??=
      checksum === NO_CHECKSUM ? reply.data.length === length : crc32(data) === checksum
  }
  return undefined
}
