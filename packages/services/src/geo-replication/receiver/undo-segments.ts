/**
 * UndoSegments: stores the receiver's undo records in files of the staging directory. A segment is a
 * bitmap of the transfers that have ended, followed by records. Ending a transfer therefore needs no
 * space, and a full secondary can go on committing.
 */

import { crc32 } from 'node:zlib'
import { type Gfid, Mutex, OpenFlag } from '@ashlar/core'
import { gfid, optional, Reader, struct, text, uint, type ValueOf, Writer } from '@ashlar/wire'
import { attributes, piece } from '../protocol.ts'
import { type Found, GEO_CTX, type GfidVolume, succeeded } from '../volume.ts'
import { writeFully } from './contents.ts'
import type { Namespace } from './namespace.ts'

const BITMAP_BYTES = 4096
const BEGINS_MAX = 8 * BITMAP_BYTES
/** A longer segment gets no further records. It is deleted when all its transfers have ended. */
const SEGMENT_BYTES = 32 * 1024 * 1024
/** The length and the CRC-32 of a record. */
const FRAME_BYTES = 8

const placement = struct({ directory: gfid, name: text, replaced: optional(gfid) })
const facts = {
  /** The state that a rollback gives the file. It cancels the transfer's earlier pieces. */
  base: optional(attributes),
  /** An entry of a new object, and the object that the entry had before. */
  entry: optional(placement),
  /** Data that is about to be overwritten. */
  piece: optional(piece),
}
const record = struct({
  transfer: gfid,
  /** In a transfer's first record. `bit` is in this segment's bitmap. */
  begin: optional(struct({ object: gfid, bit: uint })),
  ...facts,
})

export type Placement = ValueOf<typeof placement>
export type UndoRecord = ValueOf<typeof record>
export type UndoFacts = Partial<Pick<UndoRecord, keyof typeof facts>>

interface Segment {
  readonly name: string
  readonly file: Found
  readonly bitmap: Buffer
  /** The running transfers that have records here. */
  readonly users: Set<LoggedTransfer>
  begins: number
  bytes: number
  /** The bitmap has changed since it was synced. */
  isDirty: boolean
}

/** The update of one object, from its first change until it has its attributes. */
export class LoggedTransfer {
  readonly id: Gfid
  readonly object: Gfid
  hasEnded = false
  /** Where its first record is. */
  home: { readonly segment: Segment; readonly bit: number } | undefined
  readonly segments = new Set<Segment>()

  constructor(id: Gfid, object: Gfid) {
    this.id = id
    this.object = object
  }
}

interface Append {
  readonly transfer: LoggedTransfer
  readonly facts: UndoFacts
  readonly done: PromiseWithResolvers<void>
}

/** The segments of another `epoch` describe files that clients may have changed since. */
export function undoPrefixOf(epoch: string): string {
  return `undo.${epoch}.`
}

export class UndoSegments {
  readonly #volume: GfidVolume
  readonly #namespace: Namespace
  readonly #prefix: string
  /** Oldest first. */
  readonly #segments: Segment[] = []
  readonly #queue: Append[] = []
  readonly #flushes = new Mutex()
  /** The segment that gets new records. */
  #current: Segment | undefined
  #number = 0

  constructor(volume: GfidVolume, namespace: Namespace, epoch: string) {
    this.#volume = volume
    this.#namespace = namespace
    this.#prefix = undoPrefixOf(epoch)
  }

  isSegment(name: string): boolean {
    return name.startsWith(this.#prefix)
  }

  /** Reads the segments of earlier receivers, and passes on the records of unfinished transfers in order. */
  async load(apply: (transfer: LoggedTransfer, record: UndoRecord) => void): Promise<void> {
    const running = new Map<Gfid, LoggedTransfer>()
    for (const number of await this.#storedNumbers()) {
      this.#number = number + 1
      const name = this.#prefix + number
      const file = await this.#namespace.findStaged(name)
      if (file === undefined) continue
      const segment = this.#add(name, file)
      const bytes = await this.#volume.read(file, 0, file.stat.size)
      // After a power failure, another read can show an unsynced record or bitmap that this one lacks.
      // The next sync therefore ends every transfer that is not found running now.
      Object.assign(segment, { bytes: bytes.length, isDirty: true }).bitmap.fill(0xff)
      for (const each of recordsIn(bytes)) {
        const { begin } = each
        if (begin !== undefined && !hasBit(bytes, begin.bit)) {
          setBit(segment.bitmap, begin.bit, false)
          const begun = new LoggedTransfer(each.transfer, begin.object)
          begun.home = { segment, bit: begin.bit }
          running.set(begun.id, begun)
        }
        const transfer = running.get(each.transfer)
        if (transfer === undefined || transfer.hasEnded) continue
        use(segment, transfer)
        apply(transfer, each)
      }
    }
  }

  /** Deletes all segments, without reading them. */
  async discard(): Promise<void> {
    this.close()
    for (const number of await this.#storedNumbers())
      await this.#namespace.removeStaged(this.#prefix + number)
  }

  /** Yields the records of each segment, the newest segment and the newest record first. */
  async *newestFirst(): AsyncGenerator<UndoRecord[]> {
    for (const { file, bytes } of this.#segments.toReversed())
      yield recordsIn(await this.#volume.read(file, 0, bytes)).reverse()
  }

  /** Resolves when the record is synced. The records of concurrent callers share one sync. */
  append(transfer: LoggedTransfer, facts: UndoFacts): Promise<void> {
    const done = Promise.withResolvers<void>()
    if (this.#queue.push({ transfer, facts, done }) === 1)
      void this.#flushes.run(async () => {
        const batch = this.#queue.splice(0)
        const written = this.#write(batch)
        for (const each of batch) written.then(each.done.resolve, each.done.reject)
        await written.catch(() => {})
      })
    return done.promise
  }

  /** The end is stored with the next record, or by `settle`. */
  end(transfer: LoggedTransfer): void {
    transfer.hasEnded = true
    for (const segment of transfer.segments) segment.users.delete(transfer)
    if (transfer.home === undefined) return
    const { segment, bit } = transfer.home
    setBit(segment.bitmap, bit, true)
    segment.isDirty = true
  }

  /** Syncs the ends of the transfers, and deletes the segments that no transfer needs. */
  settle(): Promise<void> {
    return this.#flushes.run(() => this.#retire(undefined))
  }

  /** Call when no other call is running. */
  close(): void {
    for (const { file } of this.#segments.splice(0)) file[Symbol.dispose]()
  }

  /** Ascending. */
  async #storedNumbers(): Promise<number[]> {
    return (await this.#namespace.stagedNames())
      .filter(name => this.isSegment(name))
      .map(name => Number(name.slice(this.#prefix.length)))
      .filter(Number.isSafeInteger)
      .sort((one, other) => one - other)
  }

  async #write(batch: readonly Append[]): Promise<void> {
    const latest = this.#current
    const isFull = ({ bytes, begins }: Segment): boolean =>
      bytes >= SEGMENT_BYTES || begins + batch.length > BEGINS_MAX
    const kept = latest === undefined || isFull(latest) ? undefined : latest
    // A failed write can leave some of its records, so nothing may follow it.
    this.#current = undefined
    await this.#retire(kept)
    const segment = kept ?? (await this.#create())
    const frames = batch.flatMap(({ transfer, facts }) => {
      if (transfer.hasEnded) return []
      const isFirst = transfer.home === undefined
      transfer.home ??= { segment, bit: segment.begins++ }
      use(segment, transfer)
      const begin = isFirst ? { object: transfer.object, bit: transfer.home.bit } : undefined
      const { base, entry, piece: saved } = facts
      return frameOf({ transfer: transfer.id, begin, base, entry, piece: saved })
    })
    await this.#store(segment, Buffer.concat(frames))
    this.#current = segment
  }

  /**
   * Oldest first: a transfer's end must be durable before any of its records is deleted, and before
   * the next transfer of its object begins. `kept` is about to be written and synced by the caller.
   */
  async #retire(kept: Segment | undefined): Promise<void> {
    const others = this.#segments.filter(segment => segment !== kept)
    const unused = new Set(others.filter(({ users }) => users.size === 0))
    for (const segment of others) {
      if (unused.has(segment)) {
        if (segment === this.#current) this.#current = undefined
        await this.#namespace.removeStaged(segment.name)
        this.#segments.splice(this.#segments.indexOf(segment), 1)
        segment.file[Symbol.dispose]()
      } else if (segment.isDirty) await this.#store(segment, Buffer.alloc(0))
    }
  }

  async #create(): Promise<Segment> {
    const name = this.#prefix + this.#number++
    const segment = this.#add(name, await this.#namespace.createStaged(name))
    await this.#volume.withFd(segment.file, OpenFlag.RDWR, fd =>
      writeFully(this.#volume, fd, segment.bitmap, 0),
    )
    return segment
  }

  #add(name: string, file: Found): Segment {
    const bitmap = Buffer.alloc(BITMAP_BYTES)
    const users = new Set<LoggedTransfer>()
    const segment = { name, file, bitmap, users, begins: 0, bytes: BITMAP_BYTES, isDirty: false }
    this.#segments.push(segment)
    return segment
  }

  /** Writes the bitmap if it has changed, appends `frames`, and syncs. */
  #store(segment: Segment, frames: Buffer): Promise<void> {
    const volume = this.#volume
    const bitmap = segment.isDirty ? Buffer.from(segment.bitmap) : undefined
    return volume.withFd(segment.file, OpenFlag.RDWR, async fd => {
      if (bitmap !== undefined) await writeFully(volume, fd, bitmap, 0)
      await writeFully(volume, fd, frames, segment.bytes)
      succeeded(await volume.top.fsync(GEO_CTX, { fd, datasync: false }), 'sync the undo log')
      segment.bytes += frames.length
      if (bitmap?.equals(segment.bitmap) === true) segment.isDirty = false
    })
  }
}

function use(segment: Segment, transfer: LoggedTransfer): void {
  segment.users.add(transfer)
  transfer.segments.add(segment)
}

function hasBit(bitmap: Buffer, bit: number): boolean {
  return ((bitmap[bit >>> 3] ?? 0) & (1 << (bit & 7))) !== 0
}

function setBit(bitmap: Buffer, bit: number, value: boolean): void {
  const [byte, mask] = [bitmap[bit >>> 3] ?? 0, 1 << (bit & 7)]
  bitmap[bit >>> 3] = value ? byte | mask : byte & ~mask
}

function frameOf(value: UndoRecord): Buffer[] {
  const writer = new Writer(256)
  record.encode(writer, value)
  const body = writer.toBuffer()
  const frame = Buffer.alloc(FRAME_BYTES)
  frame.writeUInt32BE(body.length, 0)
  frame.writeUInt32BE(crc32(body), 4)
  return [frame, body]
}

/** The records up to the first that an interrupted write has torn. */
function recordsIn(segment: Buffer): UndoRecord[] {
  const records: UndoRecord[] = []
  for (let at = BITMAP_BYTES; at + FRAME_BYTES <= segment.length;) {
    const end = at + FRAME_BYTES + segment.readUInt32BE(at)
    const body = segment.subarray(at + FRAME_BYTES, end)
    if (body.length === 0 || end > segment.length || crc32(body) !== segment.readUInt32BE(at + 4))
      break
    records.push(record.decode(Reader.of(body)))
    at = end
  }
  return records
}
