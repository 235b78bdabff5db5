/**
 * The records of the journal and their encoding. A record says where to read again, not what was
 * written, so replaying it is idempotent.
 *
 * Layout, big-endian: CRC-32 of the rest (4), total length (2), kind (1), origin (1), time (6),
 * gfid (16). A range adds offset and length (8 each, as doubles); an entry its previous gfid and name.
 */

import { crc32 } from 'node:zlib'
import {
  decodeName,
  encodeName,
  type Gfid,
  gfidFromBytes,
  type Priority,
  writeGfid,
} from '@ashlar/core'

export type Item = Readonly<
  /** The attributes or xattrs of an object. */
  | { kind: 'object'; gfid: Gfid }
  /** `length` is Infinity if everything from `offset` on has changed. A new object has changed from 0. */
  | { kind: 'range'; gfid: Gfid; offset: number; length: number }
  /** `gfid` is the directory's. `previous` is the object that had the entry, or NULL_GFID. */
  | { kind: 'entry'; gfid: Gfid; name: string; previous: Gfid }
> & {
  /** Replaces the origin of the fop. */
  readonly origin?: Priority
}

/** `time` is in milliseconds since 1970. */
export type JournalRecord = Item & { readonly origin: Priority; readonly time: number }

const KINDS = ['object', 'range', 'entry'] as const
const ORIGINS = ['client', 'heal', 'rebalance'] as const
const HEAD_BYTES = 30
const BODY_BYTES = 16
/** A longer name exists on no file system. */
export const NAME_BYTES_MAX = 1024
export const RECORD_BYTES_MAX = HEAD_BYTES + BODY_BYTES + NAME_BYTES_MAX

export function encodeRecord(item: Item, origin: Priority, time: number): Buffer {
  const name = item.kind === 'entry' ? encodeName(item.name) : undefined
  const body = item.kind === 'object' ? 0 : BODY_BYTES + (name?.length ?? 0)
  const bytes = Buffer.allocUnsafe(HEAD_BYTES + body)
  bytes.writeUInt16BE(bytes.length, 4)
  bytes[6] = KINDS.indexOf(item.kind)
  bytes[7] = ORIGINS.indexOf(origin)
  bytes.writeUIntBE(Math.max(0, time), 8, 6)
  writeGfid(item.gfid, bytes, 14)
  if (item.kind === 'range') {
    bytes.writeDoubleBE(item.offset, HEAD_BYTES)
    bytes.writeDoubleBE(item.length, HEAD_BYTES + 8)
  } else if (item.kind === 'entry') {
    writeGfid(item.previous, bytes, HEAD_BYTES)
    name?.copy(bytes, HEAD_BYTES + BODY_BYTES)
  }
  bytes.writeUInt32BE(crc32(bytes.subarray(4)), 0)
  return bytes
}

/** Decodes up to the first record that is incomplete or damaged. `length` is the bytes before it. */
export function decodeRecords(bytes: Buffer): { records: JournalRecord[]; length: number } {
  const records: JournalRecord[] = []
  let at = 0
  while (at + HEAD_BYTES <= bytes.length) {
    const length = bytes.readUInt16BE(at + 4)
    const record = bytes.subarray(at, at + length)
    if (length < HEAD_BYTES || record.length < length) break
    if (record.readUInt32BE(0) !== crc32(record.subarray(4))) break
    records.push(decodeRecord(record))
    at += length
  }
  return { records, length: at }
}

function decodeRecord(bytes: Buffer): JournalRecord {
  const kind = KINDS[bytes[6] as number] ?? 'object'
  const origin = ORIGINS[bytes[7] as number] ?? 'client'
  const time = bytes.readUIntBE(8, 6)
  const gfid = gfidFromBytes(bytes, 14)
  if (kind === 'object') return { kind, origin, time, gfid }
  if (kind === 'range') {
    const [offset, length] = [bytes.readDoubleBE(HEAD_BYTES), bytes.readDoubleBE(HEAD_BYTES + 8)]
    return { kind, origin, time, gfid, offset, length }
  }
  const name = decodeName(bytes, HEAD_BYTES + BODY_BYTES)
  return { kind, origin, time, gfid, name, previous: gfidFromBytes(bytes, HEAD_BYTES) }
}
