/** The argument forms of FileHandle's `read` and `write`, each reduced to a range of bytes and a position. */

import {
  integer,
  invalidType,
  invalidValue,
  object,
  positionOf,
  readPositionOf,
} from './arguments.ts'
import { type Data, toBytes } from './bytes.ts'

export interface WriteOptions {
  readonly offset?: number | null | undefined
  readonly length?: number | null | undefined
  /** Absent, null or -1: the handle's own position, which then advances. */
  readonly position?: number | null | undefined
}

export interface ReadOptions<T extends NodeJS.ArrayBufferView = Buffer>
  extends Omit<WriteOptions, 'position'> {
  readonly buffer?: T
  /** Absent, null or -1: the handle's own position, which then advances. */
  readonly position?: number | bigint | null | undefined
}

/** The size of the buffer that `read` allocates when it is given none. */
const BUFFER_BYTES = 16 * 1024

export function readArguments<T extends NodeJS.ArrayBufferView>(
  target: T | ReadOptions<T> | null | undefined,
  offset: number | Omit<ReadOptions<T>, 'buffer'> | null | undefined,
  length: number | null | undefined,
  position: number | bigint | null | undefined,
): { buffer: T; from: number; size: number; at: number | undefined } {
  let options: ReadOptions<T>
  if (ArrayBuffer.isView(target)) {
    const range =
      typeof offset === 'object' && offset !== null ? offset : { offset, length, position }
    options = {
      buffer: target,
      offset: range.offset,
      length: range.length,
      position: range.position,
    }
  } else {
    if (target !== undefined && target !== null) object('options', target)
    options = target ?? {}
  }
  const { buffer = Buffer.alloc(BUFFER_BYTES) as unknown as T } = options
  if (!ArrayBuffer.isView(buffer))
    throw invalidType('buffer', 'an instance of Buffer, TypedArray, or DataView', buffer)
  const from = integer('offset', options.offset ?? 0, 0)
  const size = options.length ?? buffer.byteLength - from
  if (size === 0) return { buffer, from, size, at: undefined }
  if (buffer.byteLength === 0)
    throw invalidValue('buffer', 'is empty and cannot be written', buffer)
  integer('length', size, 0, buffer.byteLength - from)
  return { buffer, from, size, at: readPositionOf(options.position) }
}

export function writeArguments(
  data: Data,
  second: number | WriteOptions | null | undefined,
  third: number | BufferEncoding | null | undefined,
  position: number | null | undefined,
): { bytes: Uint8Array; at: number | undefined } {
  if (typeof data === 'string') {
    // node:fs falls back to UTF-8 here, unlike everywhere else.
    const encoding = typeof third === 'string' && Buffer.isEncoding(third) ? third : 'utf8'
    if (encoding.toLowerCase() === 'hex' && data.length % 2 !== 0)
      throw invalidValue('encoding', `is invalid for data of length ${data.length}`, encoding)
    return { bytes: toBytes(data, encoding), at: positionOf(second) }
  }
  const whole = toBytes(data)
  if (whole.length === 0) return { bytes: whole, at: undefined }
  // Node ignores the length and position after a null offset, against its documentation.
  const range =
    typeof second === 'object' && second !== null
      ? second
      : { offset: second, length: third, position }
  const from = integer('offset', range.offset ?? 0, 0, whole.length)
  const rest = whole.length - from
  const size = typeof range.length === 'number' ? integer('length', range.length, 0, rest) : rest
  return { bytes: whole.subarray(from, from + size), at: positionOf(range.position) }
}
