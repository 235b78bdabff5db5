/**
 * Reader: decodes one record. Every length is checked against the remaining bytes, and no result
 * points into a buffer that the stream will reuse.
 */

import {
  copyPayload,
  decodeName,
  type Gfid,
  longOf,
  readLatin1,
  SHORT_TEXT_BYTES,
} from '@ashlar/core'
import { WireError } from './error.ts'
import { RecentGfids } from './recent-gfids.ts'

const EMPTY = Buffer.alloc(0)
const gfids = new RecentGfids()

export class Reader {
  /** Shows the record's buffer. `skip` returns offsets in it. */
  view: DataView = new DataView(EMPTY.buffer, 0, 0)
  #buffer: Buffer = EMPTY
  #at = 0
  #end = 0
  #owned = false
  #spare = Number.POSITIVE_INFINITY

  /** A reader of the whole of `bytes`, which belong to it. */
  static of(bytes: Buffer): Reader {
    return new Reader().reset(bytes, 0, bytes.length, true)
  }

  /** Reads `buffer[start, end)` from now on. `owned`: the memory may be kept. */
  reset(buffer: Buffer, start: number, end: number, owned: boolean): this {
    if (buffer !== this.#buffer) {
      this.#buffer = buffer
      this.view = new DataView(buffer.buffer, buffer.byteOffset, buffer.length)
    }
    this.#at = start
    this.#end = end
    this.#owned = owned
    this.#spare = Number.POSITIVE_INFINITY
    return this
  }

  /**
   * Limits the bytes of strings and list elements in the rest of the record; unlike file data they
   * cost CPU time to decode. Exceeding the limit throws.
   */
  limit(bytes: number): void {
    this.#spare = bytes
  }

  /** Charges `bytes` against that limit. */
  spend(bytes: number): void {
    this.#spare -= bytes
    if (this.#spare < 0) throw new WireError('too much text or too many elements')
  }

  /** Drops the reference to the record's buffer. */
  release(): void {
    if (this.#owned) this.reset(EMPTY, 0, 0, false)
  }

  get remaining(): number {
    return this.#end - this.#at
  }

  u32(): number {
    if (this.#at + 4 > this.#end) this.#endsEarly(4)
    return this.view.getUint32((this.#at += 4) - 4)
  }

  i32(): number {
    if (this.#at + 4 > this.#end) this.#endsEarly(4)
    return this.view.getInt32((this.#at += 4) - 4)
  }

  /** Unsigned 64 bits; above 2^53 rounded. */
  u64(): number {
    const at = this.skip(8)
    return longOf(this.view.getUint32(at), this.view.getUint32(at + 4))
  }

  i64(): number {
    const at = this.skip(8)
    return longOf(this.view.getInt32(at), this.view.getUint32(at + 4))
  }

  big64(): bigint {
    return this.view.getBigUint64(this.skip(8))
  }

  /** A number while it is exact, else a bigint. */
  u64OrBig(): number | bigint {
    const at = this.skip(8)
    const high = this.view.getUint32(at)
    if (high >= 0x20_0000) return this.view.getBigUint64(at)
    return longOf(high, this.view.getUint32(at + 4))
  }

  i64OrBig(): number | bigint {
    const at = this.skip(8)
    const high = this.view.getInt32(at)
    if (high >= 0x20_0000 || high < -0x20_0000) return this.view.getBigInt64(at)
    return longOf(high, this.view.getUint32(at + 4))
  }

  double(): number {
    return this.view.getFloat64(this.skip(8))
  }

  gfid(): Gfid {
    return gfids.read(this.#buffer, this.view, this.skip(16))
  }

  /** Length, bytes, padding: a copy. */
  opaque(): Buffer {
    const length = this.#length()
    const at = this.skip((length + 3) & ~3)
    if (length === 0) return EMPTY
    const copy = Buffer.allocUnsafe(length)
    // Node's copy checks its arguments, which takes longer than a loop over a lock owner.
    if (length > SHORT_TEXT_BYTES) this.#buffer.copy(copy, 0, at, at + length)
    else for (let i = 0; i < length; i++) copy[i] = this.#buffer[at + i] as number
    return copy
  }

  latin1(): string {
    const length = this.#length()
    this.spend(length)
    const at = this.skip((length + 3) & ~3)
    return readLatin1(this.#buffer, at, at + length)
  }

  /** Throws WireError for one with a NUL, at which system calls would stop reading. */
  string(): string {
    const length = this.#length()
    return length === 0 ? '' : this.#text(this.skip((length + 3) & ~3), length)
  }

  /** A string whose length includes a final NUL. It is truncated at the first NUL. */
  terminated(): string {
    const length = this.#length()
    if (length === 0) return ''
    const at = this.skip((length + 3) & ~3)
    this.spend(length)
    let end = at
    while (end < at + length && this.#buffer[end] !== 0) end += 1
    return decodeName(this.#buffer, at, end)
  }

  /** A string of `length` bytes, without padding. */
  name(length: number): string {
    return this.#text(this.skip(length), length)
  }

  #text(at: number, length: number): string {
    this.spend(length)
    const text = decodeName(this.#buffer, at, at + length)
    if (text.includes('\0')) throw new WireError('a string with a NUL inside')
    return text
  }

  fixed(length: number): Buffer {
    const at = this.skip(length)
    return Buffer.from(this.#buffer.subarray(at, at + length))
  }

  /** All that is left: file data behind a message. Not copied when the memory may be kept. */
  rest(): Buffer {
    const at = this.#at
    const length = this.#end - at
    this.#at = this.#end
    if (length === 0) return EMPTY
    if (this.#owned) return this.#buffer.subarray(at, at + length)
    return copyPayload(this.#buffer, at, at + length)
  }

  /** A count of things that take at least `bytes` each. */
  count(bytes: number): number {
    const count = this.u32()
    if (count === 0) return 0
    if (count * bytes > this.#end - this.#at) {
      throw new WireError(`${count} elements announced in ${this.#end - this.#at} bytes`)
    }
    this.spend(count * bytes)
    return count
  }

  /** Reads a string through an interning table (see key-table.ts). */
  intern(find: (buffer: Buffer, start: number, length: number) => string | undefined): string {
    const length = this.#length()
    if (length === 0) return ''
    const at = this.skip((length + 3) & ~3)
    this.spend(length)
    let end = at
    while (end < at + length && this.#buffer[end] !== 0) end += 1
    return find(this.#buffer, at, end - at) ?? decodeName(this.#buffer, at, end)
  }

  /** Reads a length, and checks that as many bytes follow. */
  #length(): number {
    const length = this.u32()
    if (length > this.#end - this.#at) {
      throw new WireError(`${length} bytes announced, ${this.#end - this.#at} left`)
    }
    return length
  }

  /** Skips `count` bytes and returns their offset in `view`. Several fields then need one check. */
  skip(count: number): number {
    const at = this.#at
    if (at + count > this.#end) this.#endsEarly(count)
    this.#at = at + count
    return at
  }

  #endsEarly(count: number): never {
    throw new WireError(`${this.#at + count - this.#end} bytes are missing`)
  }
}
