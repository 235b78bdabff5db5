/**
 * File names between bytes and strings, without loss.
 *
 * A Linux name is bytes; ours are JavaScript strings. Bytes that are not UTF-8 become lone low
 * surrogates U+DC80–U+DCFF (as Python's surrogateescape does), which no valid UTF-8 decodes to,
 * so decoding and encoding again always gives the same bytes.
 */

import './buffer.ts'
import { readLatin1, SHORT_TEXT_BYTES } from './short-text.ts'

const REPLACEMENT = '\ufffd'

/** The name held in `bytes[start, end)`. */
export function decodeName(bytes: Buffer, start = 0, end = bytes.length): string {
  if (isShortAscii(bytes, start, end)) return readLatin1(bytes, start, end)
  const text = bytes.utf8Slice(start, end)
  if (!text.includes(REPLACEMENT)) return text
  return decodeEscaped(bytes.subarray(start, end))
}

/** Bytes of a name; the inverse of `decodeName`. */
export function encodeName(name: string): Buffer {
  if (name.isWellFormed()) return Buffer.from(name, 'utf8')
  return encodeEscaped(name)
}

/** Encodes as much of `name` as fits at `offset`. Returns the offset after it. */
export function writeName(name: string, target: Buffer, offset: number): number {
  const end = Math.min(offset + name.length, target.length)
  for (let at = offset; at < end; at++) {
    const code = name.charCodeAt(at - offset)
    if (code > 0x7f) return offset + encodeName(name).copy(target, offset)
    target[at] = code
  }
  return end
}

/** Length of a name in bytes, as NAME_MAX and the wire count it. */
export function nameByteLength(name: string): number {
  return name.isWellFormed() ? Buffer.byteLength(name, 'utf8') : encodeEscaped(name).length
}

function isShortAscii(bytes: Buffer, start: number, end: number): boolean {
  if (end < start || end > bytes.length || end - start > SHORT_TEXT_BYTES) return false
  for (let at = start; at < end; at++) if ((bytes[at] as number) > 0x7f) return false
  return true
}

function decodeEscaped(bytes: Buffer): string {
  // Each byte yields at most one UTF-16 unit.
  const units = Buffer.allocUnsafe(bytes.length * 2)
  let length = 0
  let at = 0
  while (at < bytes.length) {
    const sequence = sequenceLength(bytes, at)
    if (sequence === 0) length = units.writeUInt16LE(0xdc00 + (bytes[at] as number), length)
    else if (sequence === 1) length = units.writeUInt16LE(bytes[at] as number, length)
    else length += units.write(bytes.utf8Slice(at, at + sequence), length, 'utf16le')
    at += Math.max(1, sequence)
  }
  return units.toString('utf16le', 0, length)
}

/** Bytes of the valid UTF-8 sequence at `at`, or 0 when there is none (Unicode 16, table 3-7). */
function sequenceLength(bytes: Buffer, at: number): number {
  const first = bytes[at] as number
  const length =
    first < 0x80 ? 1 : first < 0xc2 ? 0 : first < 0xe0 ? 2 : first < 0xf0 ? 3 : first < 0xf5 ? 4 : 0
  if (length <= 1) return length
  const second = bytes[at + 1] ?? 0
  // Rejects overlong forms, surrogates and code points above U+10FFFF.
  const least = first === 0xe0 ? 0xa0 : first === 0xf0 ? 0x90 : 0x80
  const most = first === 0xed ? 0x9f : first === 0xf4 ? 0x8f : 0xbf
  if (second < least || second > most) return 0
  for (let i = 2; i < length; i++) if (((bytes[at + i] ?? 0) & 0xc0) !== 0x80) return 0
  return length
}

function encodeEscaped(name: string): Buffer {
  // A character of one unit has three bytes at most, one of two has four.
  const bytes = Buffer.allocUnsafe(name.length * 3)
  let length = 0
  for (const character of name) {
    const code = character.codePointAt(0) as number
    if (code < 0x80) bytes[length++] = code
    else if (code >= 0xdc80 && code <= 0xdcff) bytes[length++] = code - 0xdc00
    else length += bytes.write(character, length, 'utf8')
  }
  return bytes.subarray(0, length)
}
