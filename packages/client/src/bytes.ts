/** Conversions between callers' data and bytes. */

import { Buffer } from 'node:buffer'
import { encodeName } from '@ashlar/core'
import { invalidType } from './arguments.ts'

/** Data to write. */
export type Data = string | NodeJS.ArrayBufferView

/** Data for a whole file, which may also be an iterable of chunks. */
export type WholeData = Data | Iterable<Data> | AsyncIterable<Data>

const DATA = 'of type string or an instance of Buffer, TypedArray, or DataView'

/** The bytes of `data`, not copied when they are bytes already. */
export function toBytes(data: Data, encoding: BufferEncoding | 'buffer' = 'utf8'): Uint8Array {
  if (typeof data === 'string') return Buffer.from(data, encoding as BufferEncoding)
  if (ArrayBuffer.isView(data)) return new Uint8Array(data.buffer, data.byteOffset, data.byteLength)
  throw invalidType('data', DATA, data)
}

/** An iterable may yield anything that `Buffer.from` takes. */
export function pieceBytes(
  piece: Data,
  encoding: BufferEncoding | 'buffer' | undefined,
): Uint8Array {
  return isData(piece) ? toBytes(piece, encoding) : Buffer.from(piece as ArrayLike<number>)
}

/** Encodes a string and rejects what cannot be written, before a file is emptied for it. */
export function writable(
  data: WholeData,
  encoding: BufferEncoding | 'buffer' | undefined,
): WholeData {
  if (isData(data)) return toBytes(data, encoding)
  const pieces = data as Partial<Iterable<Data> & AsyncIterable<Data>> | null | undefined
  const iterate = pieces?.[Symbol.asyncIterator] ?? pieces?.[Symbol.iterator]
  if (typeof iterate !== 'function') throw invalidType('data', DATA, data)
  return data
}

/** A file name or path in the requested encoding. */
export function encoded(
  name: string,
  encoding: BufferEncoding | 'buffer' | null | undefined,
): string | Buffer {
  if (!encoding || encoding === 'utf8' || encoding === 'utf-8') return name
  return encoding === 'buffer' ? encodeName(name) : encodeName(name).toString(encoding)
}

/** True for a string or buffer, as opposed to an iterable. */
export function isData(data: WholeData): data is Data {
  return typeof data === 'string' || ArrayBuffer.isView(data)
}

/**
 * The encoding or options of a whole-file read or write. The signal rejects with AbortError; data
 * already written is not rolled back.
 */
export type EncodingOption =
  | BufferEncoding
  | null
  | undefined
  | { readonly encoding?: BufferEncoding | null; readonly signal?: AbortSignal | undefined }
