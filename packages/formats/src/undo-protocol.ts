/**
 * The messages between cluster/disperse and a brick's undo log (the README of storage/undo-log). They
 * are carried by xdata keys that GlusterFS ignores.
 */

import { confined, Dict, extensionKey, SYNC_BATCHED, SYNC_WHOLE_BRICK } from '@ashlar/core'
import type { ChildMask } from './child-mask.ts'

const OF_FRAGMENT = confined("it concerns one fragment's undo log")
/** In an fsync, it marks a flush of disperse's own, which promises nothing to an application. */
export const UNDO_KEY = extensionKey('undo', OF_FRAGMENT)
/** In a reply with `UndoFlag.UNSYNCED`: the file's size when that session began. */
export const SYNCED_SIZE_KEY = extensionKey('synced-size', OF_FRAGMENT)
/** In the reply to a session's request: an id that changes if the brick may have lost its logs. */
export const UNDO_LOG_ID_KEY = extensionKey('undo-log-id', OF_FRAGMENT)

/** The session of changes that carry no numbers, such as those of GlusterFS's clients. */
export const NO_SESSION = 0
/** The most that a reply to a read of the log holds. */
export const PAGE_BYTES = 1024 * 1024

/** What an xattrop requests. A session lasts at most as long as a client's lock on the file. */
export const SessionAction = {
  QUERY: 0,
  /** Starts the session, unless the brick has the log of another. */
  BEGIN: 1,
  /** Starts the session in place of any other. */
  REPLACE: 2,
  /** Deletes the file's log if it is this session's. */
  END: 3,
  /** Deletes the file's log, whichever session wrote it. */
  DISCARD: 4,
} as const
export type SessionAction = (typeof SessionAction)[keyof typeof SessionAction]

/** Bits of a reply. A brick without a log returns no key. */
export const UndoFlag = {
  ENABLED: 1,
  /** The brick logs the changes of the requesting session. */
  OPEN: 2,
  /** Records are synced before the change, and expire only when the file has been flushed. */
  SYNCED: 4,
  /** The file has a log that another session has left. */
  ABANDONED: 8,
  /** That log has records. */
  RECORDS: 16,
  /** That log has a session, so its writer has been interrupted. */
  INTERRUPTED: 32,
  /** In the reply to a change: the log needs room, so the client should release its lock. */
  RECALL: 64,
  /** The brick is a snapshot, so a reader applies the repairs in its memory. */
  FROZEN: 128,
  /** The requesting session is an appending one: its records are not synced. */
  APPENDING: 256,
  /** Another appending session has left its synced size. */
  UNSYNCED: 512,
  /** The brick has lost power since that session began, and before it had synced the stripes. */
  LOST: 1024,
  /** The abandoned log may lack a chunk's records after the first one since a sync. */
  GAPS: 2048,
  /** In the reply to a change: the client should hold back its overwrites until it has ended its sessions. */
  FULL: 4096,
  /** With `UNSYNCED`: the bricks keep the synced size until that session ends. See `SessionRequest.keepsSize`. */
  SIZE_KEPT: 8192,
  /** The brick has no synced size for the file, although it would have kept one. */
  NO_SIZE: 16_384,
} as const

/** Identifies a change. Numbers start at 1, and rise in the order in which changes are sent. */
export interface ChangeTag {
  readonly session: number
  readonly number: number
  /** All changes up to this one are on every brick that has not been outdated. */
  readonly acknowledged: number
  /** All changes up to this one are also on the disks of those bricks. */
  readonly flushed: number
  /**
   * Until the bricks have stored it: by brick, the `UNDO_LOG_ID_KEY` with which it has confirmed the
   * session's beginning, or 0. The numbers are encoded.
   */
  readonly members?: Buffer | undefined
}

export const RecordKind = { WRITE: 0, DISCARD: 1, ZEROFILL: 2, TRUNCATE: 3, MEMBERS: 4 } as const

/**
 * A change of a fragment. Only a write has previous content; the others are intents. `MEMBERS` is no
 * change: it has the number 0, and `ChangeTag.members` as its content.
 */
export interface UndoRecord {
  readonly kind: number
  /** 0 if the change had no tag. */
  readonly number: number
  readonly offset: number
  readonly length: number
  /** The fragment has received all of the write, and has not lost it in a power failure. */
  readonly intact: boolean
  /** The range before the write. If it is shorter than `length`, the rest was zero. */
  readonly previous: Buffer
}

/** The reply to a readv with `UNDO_KEY`, whose offset is the index of the first record. */
export interface UndoPage {
  /** The session of which the brick has logged every change, or NO_SESSION. */
  readonly session: number
  /** The records of the changes up to this one have expired. */
  readonly expired: number
  /** Oldest first. Empty after the last. */
  readonly records: readonly UndoRecord[]
}

/** What the other bricks of a snapshot have of a file that was being written. The arrays are by brick. */
export interface LogSources {
  readonly logs: readonly (UndoPage | undefined)[]
  /** The bricks with `UndoFlag.GAPS`. */
  readonly withGaps: ChildMask
  readonly fragmentBytes: number
  readonly chunksAt: (offset: number) => Promise<readonly (Buffer | undefined)[]>
  /** Stores a part of the rebuilt fragment. */
  readonly write: (offset: number, data: Buffer) => Promise<void>
}

/** `checksum`: the CRC-32 of the data that a write has brought. */
export type RebuiltRecord = Omit<UndoRecord, 'intact'> & { readonly checksum: number }

export interface RebuiltLog extends Omit<UndoPage, 'records'> {
  readonly records: readonly RebuiltRecord[]
}

const NUMBER_BYTES = 8
const TAG_NUMBERS = 4
/** A set has at most 16 data bricks and 15 further ones. */
const MEMBERS_BYTES_MAX = 31 * NUMBER_BYTES
const PAGE_NUMBERS = 2
const RECORD_NUMBERS = 6
/** The bytes of a page before its first record, and those of a record before its content. */
export const PAGE_HEADER_BYTES = PAGE_NUMBERS * NUMBER_BYTES
export const RECORD_HEADER_BYTES = RECORD_NUMBERS * NUMBER_BYTES

/** Big-endian doubles, which hold every offset exactly. */
export function encodeNumbers(numbers: readonly number[]): Buffer {
  const bytes = Buffer.allocUnsafe(numbers.length * NUMBER_BYTES)
  for (let i = 0; i < numbers.length; i++)
    bytes.writeDoubleBE(numbers[i] as number, i * NUMBER_BYTES)
  return bytes
}

/** Undefined unless `bytes` starts with `count` integers that are not negative. */
export function decodeNumbers(bytes: Buffer | undefined, count: number): number[] | undefined {
  if (bytes === undefined || bytes.length < count * NUMBER_BYTES) return undefined
  const numbers: number[] = []
  for (let i = 0; i < count; i++) numbers.push(bytes.readDoubleBE(i * NUMBER_BYTES))
  return numbers.every(each => Number.isSafeInteger(each) && each >= 0) ? numbers : undefined
}

function withNumbers(xdata: Dict | undefined, numbers: readonly number[]): Dict {
  return (xdata?.clone() ?? new Dict()).setBytes(UNDO_KEY, encodeNumbers(numbers))
}

export interface SessionRequest {
  readonly session: number
  readonly action: number
  /** The session should be an appending one, if the log is synced and the file has this size. */
  readonly appendsFrom?: number | undefined
  /**
   * A sync leaves the appending session's synced size in place, because the client outdates each brick
   * that misses the sync. Ashlar 0.5.0 does not promise that.
   */
  readonly keepsSize?: boolean
}

export function withAction(xdata: Dict | undefined, request: SessionRequest): Dict {
  const { session, action, appendsFrom, keepsSize = false } = request
  const appending = appendsFrom === undefined ? [] : [appendsFrom, Number(keepsSize)]
  return withNumbers(xdata, [session, action, ...appending])
}

export function actionOf(xdata: Dict | undefined): SessionRequest | undefined {
  const bytes = xdata?.getBytes(UNDO_KEY)
  const [session, action = 0, appendsFrom, keeps] =
    decodeNumbers(bytes, 4) ?? decodeNumbers(bytes, 3) ?? decodeNumbers(bytes, 2) ?? []
  return session === undefined
    ? undefined
    : { session, action, appendsFrom, keepsSize: keeps === 1 }
}

export function withTag(xdata: Dict | undefined, tag: ChangeTag): Dict {
  const numbers = encodeNumbers([tag.session, tag.number, tag.acknowledged, tag.flushed])
  const bytes = tag.members === undefined ? numbers : Buffer.concat([numbers, tag.members])
  return (xdata?.clone() ?? new Dict()).setBytes(UNDO_KEY, bytes)
}

export function tagOf(xdata: Dict | undefined): ChangeTag | undefined {
  const bytes = xdata?.getBytes(UNDO_KEY)
  const [session, number = 0, acknowledged = 0, flushed = 0] =
    decodeNumbers(bytes, TAG_NUMBERS) ?? []
  if (session === undefined || flushed > acknowledged || acknowledged >= number) return undefined
  const rest = (bytes as Buffer).length - TAG_NUMBERS * NUMBER_BYTES
  const members = rest > 0 && rest <= MEMBERS_BYTES_MAX ? bytes?.subarray(-rest) : undefined
  return { session, number, acknowledged, flushed, members }
}

export function flagsOf(reply: { readonly xdata?: Dict | undefined } | undefined): number {
  return reply?.xdata?.getNumber(UNDO_KEY) ?? 0
}

export function encodePage({ session, expired, records }: UndoPage): Buffer {
  const parts = records.flatMap(({ kind, number, offset, length, intact, previous }) => [
    encodeNumbers([kind, number, offset, length, Number(intact), previous.length]),
    previous,
  ])
  return Buffer.concat([encodeNumbers([session, expired]), ...parts])
}

/** Undefined if `bytes` is malformed. */
export function decodePage(bytes: Buffer): UndoPage | undefined {
  const [session, expired = 0] = decodeNumbers(bytes, PAGE_NUMBERS) ?? []
  if (session === undefined) return undefined
  const records: UndoRecord[] = []
  for (let at = PAGE_HEADER_BYTES; at < bytes.length;) {
    const [kind, number = 0, offset = 0, length = 0, intact = 0, stored = 0] =
      decodeNumbers(bytes.subarray(at), RECORD_NUMBERS) ?? []
    at += RECORD_HEADER_BYTES + stored
    if (kind === undefined || stored > length || at > bytes.length) return undefined
    if (kind === RecordKind.WRITE && length > PAGE_BYTES) return undefined
    const previous = bytes.subarray(at - stored, at)
    records.push({ kind, number, offset, length, intact: intact === 1, previous })
  }
  return { session, expired, records }
}

/** True for the xdata of an application's fsync. A translator's own flush leaves the file's session as it is. */
export function isCommitting(xdata: Dict | undefined): boolean {
  return ![SYNC_BATCHED, UNDO_KEY, SYNC_WHOLE_BRICK].some(key => xdata?.has(key) === true)
}
