/**
 * Slots: the format of the undo log, and the allocation of its space.
 *
 * The file consists of units of 512 bytes. The first has a random secret, the boot id and the ids of
 * the runs. A slot is a sequence of units with the secret, a CRC-32, a gfid, the numbers of `Entry`, and content. The secret keeps
 * a user's data in the content from passing for a slot. The lowest free run is used, so a busy brick
 * rewrites the same few pages and little of the log ever reaches the disk.
 */

import { createHash } from 'node:crypto'
import { crc32 } from 'node:zlib'
import {
  Errno,
  type Failure,
  failure,
  type Gfid,
  gfidFromBytes,
  LIMITS,
  type Random,
  writeGfid,
} from '@ashlar/core'
import { decodeNumbers, encodeNumbers } from '@ashlar/formats'
import type { FileMedium } from './medium.ts'

/** Beyond the space that writers share, it takes the writes that were already sent, and the logs that wait for a recovery. */
export const LOG_BYTES_MAX = 1024 * 1024 * 1024
/** The log is loaded in pieces of this size, each with the rest of its last slot. */
const PIECE_BYTES = 8 * 1024 * 1024
const SLOT_BYTES_MAX = 2 * 1024 * 1024

const UNIT_BYTES = 512
const UNITS_MAX = LOG_BYTES_MAX / UNIT_BYTES
const MAGIC = Buffer.from('ASHUNDO1')
const SECRET_BYTES = 8
const BOOT_AT = MAGIC.length + SECRET_BYTES
const BOOT_BYTES = 36
/** In place of a boot id: the log and the fragments were flushed, so a reboot has lost nothing. */
const FLUSHED = 'flushed'
/** The current run, and then those that a power failure has ended, newest first. 0 is no run. */
const RUNS_AT = BOOT_AT + BOOT_BYTES
const LOST_RUNS_MAX = 32
const RUN_ID_MAX = 2 ** 47
const ID_BYTES = 6

const CRC_AT = SECRET_BYTES
const GFID_AT = CRC_AT + 4
const NUMBERS_AT = GFID_AT + 16
const FIELDS = [
  'serial',
  'anchor',
  'session',
  'expired',
  'kind',
  'number',
  'offset',
  'length',
  'checksum',
  'stored',
] as const
const CONTENT_AT = NUMBERS_AT + 8 * FIELDS.length
const ERASED = Buffer.alloc(SECRET_BYTES)

/**
 * `serial` orders all slots. `anchor` is the serial of the slot that began the file's log, `checksum`
 * the CRC-32 of the data that a write brings, and `stored` the length of the content.
 */
export type Entry = { readonly [K in (typeof FIELDS)[number]]: number }

export interface Slot extends Entry {
  /** Its first unit. */
  readonly unit: number
}

export interface Loaded {
  /** Oldest first. Includes slots that were freed and not overwritten since. */
  readonly slots: readonly (readonly [Gfid, Slot])[]
  /** Unsynced writes to the log and the fragments may have been lost. */
  readonly rebooted: boolean
}

function unitsOf({ stored }: Entry): number {
  return Math.ceil((CONTENT_AT + stored) / UNIT_BYTES)
}

export function spaceOf(entry: Entry): number {
  return unitsOf(entry) * UNIT_BYTES
}

function bootBytes(boot: string): Buffer {
  return Buffer.from(boot.padEnd(BOOT_BYTES), 'latin1')
}

/** Marks the first bytes of a log as flushed, for a copy that is synced before it is used. */
export function markFlushed(start: Buffer): void {
  if (start.length >= BOOT_AT + BOOT_BYTES) bootBytes(FLUSHED).copy(start, BOOT_AT)
}

export class Slots {
  /** The space that is in use. */
  bytes = 0
  /**
   * Identifies the time until the machine loses its page cache, or the brick is stopped and flushed.
   * It is on the disk, or 0.
   */
  run = 0
  lostRuns: readonly number[] = []
  readonly #medium: FileMedium
  readonly #random: Random
  /** Undefined until the log exists. */
  #secret: Buffer | undefined
  /** 1 for each unit that is in use. Allocated with the first slot. */
  #map: Buffer | undefined
  /** No unit before this one is free. */
  #lowest = 1
  #serial = 0
  readonly #ids = new Map<boolean, number>()
  /** The file is no longer than this number of units, unless it is preallocated. */
  #end = 0

  constructor(medium: FileMedium, random: Random) {
    this.#medium = medium
    this.#random = random
  }

  /** Reads the log that the previous process left. The caller passes the live slots to `keep`. */
  load(): Loaded | Failure {
    const head = this.#medium.read(0, UNIT_BYTES)
    if ('ok' in head) return head
    if (head.length < UNIT_BYTES || !head.subarray(0, MAGIC.length).equals(MAGIC))
      return { slots: [], rebooted: false }
    const secret = Buffer.from(head.subarray(MAGIC.length, BOOT_AT))
    const slots = this.#scan(secret)
    if ('ok' in slots) return slots
    this.#secret = secret
    const boot = head.latin1Slice(BOOT_AT, BOOT_AT + BOOT_BYTES).trim()
    const isCached = this.#medium.hasCacheOf(boot)
    const rebooted = !isCached && boot !== FLUSHED
    const [run = 0, ...lost] = decodeNumbers(head.subarray(RUNS_AT), 1 + LOST_RUNS_MAX) ?? []
    this.run = isCached ? run : 0
    this.lostRuns = (rebooted ? [run, ...lost] : lost).filter(Boolean).slice(0, LOST_RUNS_MAX)
    return { slots: slots.sort(([, a], [, b]) => a.serial - b.serial), rebooted }
  }

  /** The serial of the newest slot. */
  get serial(): number {
    return this.#serial
  }

  /**
   * Differs after the log has been deleted or was unreadable, and without `isSynced` also after a
   * reboot. Undefined until the log exists.
   */
  id(isSynced: boolean): number | undefined {
    const secret = this.#secret
    if (secret === undefined) return undefined
    return this.#ids.getOrInsertComputed(isSynced, () =>
      createHash('sha256')
        .update(secret)
        .update(isSynced ? '' : this.#medium.boot)
        .digest()
        .readUIntBE(0, ID_BYTES),
    )
  }

  /** Gives `run` a value. `sync` flushes the log. */
  async beginRun(sync: () => Promise<Failure | undefined>): Promise<Failure | undefined> {
    const secret = this.#secret ?? this.#format()
    if ('ok' in secret) return secret
    const run = 1 + this.#random.integer(RUN_ID_MAX)
    const failed = this.#medium.write(RUNS_AT, [this.#runs(run)]) ?? (await sync())
    if (failed === undefined) this.run = run
    return failed
  }

  /** Stores the current boot id in a log that exists. */
  async markRunning(): Promise<Failure | undefined> {
    if (this.#secret === undefined) return undefined
    // Slots that were erased because of a reboot must not return under the new boot id.
    return (await this.#medium.sync()) ?? this.#mark(this.#medium.boot)
  }

  /** Flushes the brick, so that the log remains valid after a reboot. No change may follow. */
  async markStopped(): Promise<Failure | undefined> {
    return (await this.#medium.syncBrick()) ?? this.#mark(FLUSHED)
  }

  keep(slot: Slot): void {
    this.#units.fill(1, slot.unit, slot.unit + unitsOf(slot))
    this.bytes += spaceOf(slot)
    this.#end = Math.max(this.#end, slot.unit + unitsOf(slot))
  }

  /** Writes a slot. Undefined if the log has no room for it. */
  add(
    gfid: Gfid,
    fields: Omit<Entry, 'serial' | 'stored'>,
    content: Buffer,
  ): Slot | Failure | undefined {
    const secret = this.#secret ?? this.#format()
    if ('ok' in secret) return secret
    const unit = this.#find(Math.ceil((CONTENT_AT + content.length) / UNIT_BYTES))
    if (unit === undefined) return undefined
    const slot: Slot = { unit, serial: ++this.#serial, stored: content.length, ...fields }
    const header = Buffer.allocUnsafe(CONTENT_AT)
    secret.copy(header)
    writeGfid(gfid, header, GFID_AT)
    encodeNumbers(FIELDS.map(field => slot[field])).copy(header, NUMBERS_AT)
    header.writeUInt32BE(checksumOf(header, content), CRC_AT)
    const failed = this.#medium.write(unit * UNIT_BYTES, [header, content])
    if (failed !== undefined) return failed
    this.keep(slot)
    return slot
  }

  /** Fails with EIO if the slot is damaged, as after a failed writeback. */
  content({ unit, stored, serial }: Slot): Buffer | Failure {
    const bytes = this.#medium.read(unit * UNIT_BYTES, CONTENT_AT + stored)
    if ('ok' in bytes) return bytes
    const intact = parseSlot(bytes, unit)?.serial === serial
    return intact ? bytes.subarray(CONTENT_AT) : failure(Errno.EIO)
  }

  /** Keeps `load` from finding the slot. */
  erase(slot: Slot): Failure | undefined {
    return this.#medium.write(slot.unit * UNIT_BYTES, [ERASED])
  }

  /** Allows the reuse of the slot's space. */
  free(slot: Slot): void {
    this.#units.fill(0, slot.unit, slot.unit + unitsOf(slot))
    this.#lowest = Math.min(this.#lowest, slot.unit)
    this.bytes -= spaceOf(slot)
  }

  /** Cuts off the free end of a file that has grown beyond the shared space. */
  shrink(): Failure | undefined {
    const shared = LIMITS.undoLogSharedBytes / UNIT_BYTES
    if (this.#end <= shared) return undefined
    const end = Math.max(shared, this.#units.lastIndexOf(1) + 1)
    if (end >= this.#end) return undefined
    this.#end = end
    return this.#medium.truncate(end * UNIT_BYTES)
  }

  get #units(): Buffer {
    return (this.#map ??= Buffer.alloc(UNITS_MAX))
  }

  /** Finds every intact slot in the file. */
  #scan(secret: Buffer): [Gfid, Slot][] | Failure {
    const slots: [Gfid, Slot][] = []
    for (let unit = 1; unit < UNITS_MAX;) {
      const start = unit * UNIT_BYTES
      const bytes = this.#medium.read(start, PIECE_BYTES + SLOT_BYTES_MAX)
      if ('ok' in bytes) return bytes
      if (bytes.length < CONTENT_AT) break
      for (let at = 0; at < PIECE_BYTES && at + CONTENT_AT <= bytes.length;) {
        const marked = secret.compare(bytes, at, at + SECRET_BYTES) === 0
        const slot = marked ? parseSlot(bytes.subarray(at), unit) : undefined
        if (slot !== undefined) {
          slots.push([gfidFromBytes(bytes.subarray(at + GFID_AT, at + NUMBERS_AT)), slot])
          this.#serial = Math.max(this.#serial, slot.serial)
        }
        unit += slot === undefined ? 1 : unitsOf(slot)
        at = unit * UNIT_BYTES - start
      }
      this.#end = unit
    }
    return slots
  }

  #find(count: number): number | undefined {
    const units = this.#units
    let start = units.indexOf(0, this.#lowest)
    if (start >= 0) this.#lowest = start
    while (start >= 0 && start + count <= UNITS_MAX) {
      let end = start + 1
      while (end < start + count && units[end] === 0) end += 1
      if (end === start + count) return start
      start = units.indexOf(0, end)
    }
    return undefined
  }

  #format(): Buffer | Failure {
    const secret = this.#random.bytes(SECRET_BYTES)
    const head = Buffer.concat([MAGIC, secret, bootBytes(this.#medium.boot)], UNIT_BYTES)
    return this.#medium.write(0, [head]) ?? (this.#secret = secret)
  }

  async #mark(boot: string): Promise<Failure | undefined> {
    // One write, because the boot id decides whether the run is lost.
    const bytes = Buffer.concat([bootBytes(boot), this.#runs(this.run)])
    return this.#medium.write(BOOT_AT, [bytes]) ?? this.#medium.sync()
  }

  #runs(current: number): Buffer {
    const lost = Array.from({ length: LOST_RUNS_MAX }, (_, index) => this.lostRuns[index] ?? 0)
    return encodeNumbers([current, ...lost])
  }
}

function checksumOf(header: Buffer, content: Buffer): number {
  const sum = crc32(header.subarray(GFID_AT, CONTENT_AT))
  // zlib returns its initial value for an empty buffer that has no memory.
  return content.length === 0 ? sum : crc32(content, sum)
}

/** Undefined if the slot is torn, or has been overwritten in part. */
function parseSlot(bytes: Buffer, unit: number): Slot | undefined {
  const numbers = decodeNumbers(bytes.subarray(NUMBERS_AT), FIELDS.length)
  if (numbers === undefined) return undefined
  const entry = Object.fromEntries(FIELDS.map((field, i) => [field, numbers[i]])) as Entry
  const content = bytes.subarray(CONTENT_AT, CONTENT_AT + entry.stored)
  return checksumOf(bytes, content) === bytes.readUInt32BE(CRC_AT) ? { unit, ...entry } : undefined
}
