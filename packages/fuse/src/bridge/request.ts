/** A request of the kernel: its header, and a cursor over what follows. */

import { copyPayload, decodeName } from '@ashlar/core'
import { IN_HEADER_BYTES } from '../protocol/constants.ts'
import type { Struct } from '../protocol/struct.ts'
import { readU32, readU64, readUnique } from '../protocol/words.ts'

/**
 * `buffer` belongs to the device, and the next request overwrites it: decode everything before the
 * first `await`. The header fields stay valid.
 */
export class Request {
  readonly opcode: number
  /** Negative if an earlier process of the mount had read the request, and died. */
  readonly unique: number
  readonly nodeid: number
  readonly uid: number
  readonly gid: number
  readonly pid: number
  readonly buffer: Buffer
  readonly end: number
  /** The buffer is a private copy. It may be retained, but must not go to the device's pool. */
  readonly copied: boolean
  /** By the monotonic clock. */
  readonly receivedAt: number
  /** The bridge has kept a copy, and can repeat the request on the next graph. */
  isPostponable = false
  /** The mount's previous process had begun the request. */
  isInherited = false
  #at = IN_HEADER_BYTES

  constructor(buffer: Buffer, length: number, receivedAt: number, copied = false) {
    this.receivedAt = receivedAt
    this.copied = copied
    this.buffer = buffer
    this.end = Math.min(readU32(buffer, 0), length)
    this.opcode = readU32(buffer, 4)
    this.unique = readUnique(buffer, 8)
    this.nodeid = readU64(buffer, 16)
    this.uid = readU32(buffer, 24)
    this.gid = readU32(buffer, 28)
    this.pid = readU32(buffer, 32)
  }

  /** Offset of the first unread byte. */
  get at(): number {
    return this.#at
  }

  /** Decodes the struct after the header, without moving the cursor. */
  head<V>(layout: Struct<V>): V {
    return layout.decode(this.buffer, IN_HEADER_BYTES)
  }

  take<V>(layout: Struct<V>): V {
    const value = layout.decode(this.buffer, this.#at)
    this.#at += layout.size
    return value
  }

  /** The next NUL-terminated name. */
  name(): string {
    let end = this.#at
    const { buffer } = this
    while (end < this.end && buffer[end] !== 0) end += 1
    const name = decodeName(buffer, this.#at, end)
    this.#at = end + 1
    return name
  }

  /** A copy of the whole request. */
  message(): Buffer {
    return Buffer.from(this.buffer.subarray(0, this.end))
  }

  /** A copy of the next `length` bytes. */
  bytes(length: number): Buffer {
    const end = Math.min(this.#at + length, this.end)
    const copy = copyPayload(this.buffer, this.#at, end)
    this.#at = end
    return copy
  }
}
