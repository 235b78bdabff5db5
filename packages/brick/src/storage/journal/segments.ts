/**
 * Segments: the bytes of the journal, in files that are named after their first position. After a
 * failed write, further bytes stay in memory, so that a full brick can still be moved.
 */

import { decodeRecords } from '@ashlar/formats'
import * as sys from '@ashlar/sys'
import { attempt } from '../posix/custody.ts'

const SEGMENT_NAME = /^[0-9a-f]{14}$/

export class Segments {
  /** The position after the last record. */
  end = 0
  readonly #directory: string
  readonly #bytesMax: number
  /** The first position of each file, ascending. No record spans two files. */
  #starts: number[] = []
  /** Of the last file. */
  #fd = -1
  #memory: { readonly start: number; bytes: Buffer } | undefined

  constructor(directory: string, bytesMax: number) {
    this.#directory = directory
    this.#bytesMax = bytesMax
  }

  get start(): number {
    return this.#starts[0] ?? this.#memory?.start ?? this.end
  }

  /** The bytes that are only in memory. */
  get unwritten(): number {
    return this.#memory === undefined ? 0 : this.end - this.#memory.start
  }

  /** Continues after the files of an earlier process, without a record that it left incomplete. Throws. */
  load(): void {
    const names = sys.readdirSync(this.#directory).filter(name => SEGMENT_NAME.test(name))
    this.#starts = names.sort().map(name => Number.parseInt(name, 16))
    const last = this.#starts.at(-1)
    if (last === undefined) return
    const { length } = decodeRecords(sys.readFileSync(this.#path(last)))
    sys.truncateSync(this.#path(last), length)
    this.end = last + length
    this.#fd = this.#open(last, sys.O.WRONLY)
  }

  append(record: Buffer): void {
    if (this.#memory === undefined && !this.#write(record))
      this.#memory = { start: this.end, bytes: Buffer.alloc(0) }
    const memory = this.#memory
    if (memory !== undefined) {
      const used = this.unwritten
      if (used + record.length > memory.bytes.length)
        memory.bytes = Buffer.concat([memory.bytes], 2 * (used + record.length))
      record.copy(memory.bytes, used)
    }
    this.end += record.length
  }

  /** Returns at most `length` bytes, and none if they cannot be read. */
  read(position: number, length: number): Buffer {
    const memory = this.#memory
    if (memory !== undefined && position >= memory.start)
      return memory.bytes.subarray(position - memory.start, position - memory.start + length)
    const start = this.#starts.findLast(each => each <= position) ?? 0
    const bytes = Buffer.allocUnsafe(Math.min(length, (memory?.start ?? this.end) - position))
    const fd = this.#open(start, sys.O.RDONLY)
    const count = sys.pread(fd, bytes, position - start)
    sys.close(fd)
    return bytes.subarray(0, Math.max(0, count))
  }

  /** Frees the files that end before `position`. At the end, the disk is tried again. */
  dropBefore(position: number): void {
    if (position === this.end && this.#memory !== undefined) return this.clear()
    while ((this.#starts[1] ?? Number.POSITIVE_INFINITY) <= position)
      this.#remove(this.#starts.shift() as number)
  }

  /** Frees everything. Positions go on from `end`. */
  clear(): void {
    this.close()
    for (const start of this.#starts.splice(0)) this.#remove(start)
    this.#memory = undefined
  }

  /** Returns false if a file could not be flushed. */
  sync(): boolean {
    return this.#starts.every(start => {
      const fd = this.#open(start, sys.O.RDONLY)
      const result = sys.fsync(fd)
      sys.close(fd)
      return result === 0
    })
  }

  close(): void {
    if (this.#fd >= 0) sys.close(this.#fd)
    this.#fd = -1
  }

  #write(record: Buffer): boolean {
    let start = this.#starts.at(-1)
    if (start === undefined || this.end - start >= this.#bytesMax) {
      this.close()
      start = this.end
      this.#starts.push(start)
      this.#fd = this.#open(start, sys.O.WRONLY | sys.O.CREAT | sys.O.TRUNC)
    }
    return sys.pwrite(this.#fd, record, this.end - start) === record.length
  }

  #open(start: number, flags: number): number {
    return sys.openat(sys.AT_FDCWD, this.#path(start), flags | sys.O.CLOEXEC, 0o600)
  }

  #remove(start: number): void {
    attempt(() => sys.rmSync(this.#path(start)))
  }

  #path(start: number): string {
    return `${this.#directory}/${start.toString(16).padStart(14, '0')}`
  }
}
