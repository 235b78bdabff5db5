/**
 * Converts short strings to and from bytes in JavaScript. Node's native conversion wins in a tight
 * loop, but is slower in a daemon that wakes for each message with cold CPU caches.
 */

import './buffer.ts'

/** Longer strings use Node's conversion. */
export const SHORT_TEXT_BYTES = 48

/** One scratch array of character codes for each length. */
const CODES = Array.from({ length: SHORT_TEXT_BYTES + 1 }, (_, length) =>
  Array.from({ length }, () => 0),
)

/** `bytes[start, end)`, a character for each byte. */
export function readLatin1(bytes: Buffer, start: number, end: number): string {
  if (end - start > SHORT_TEXT_BYTES) return bytes.latin1Slice(start, end)
  const codes = CODES[end - start] as number[]
  for (let at = start; at < end; at++) codes[at - start] = bytes[at] as number
  return String.fromCharCode.apply(undefined, codes)
}

/** Writes one byte per character at `offset`. Returns the offset after them. */
export function writeLatin1(text: string, target: Buffer, offset: number): number {
  for (let i = 0; i < text.length; i++) target[offset + i] = text.charCodeAt(i)
  return offset + text.length
}
