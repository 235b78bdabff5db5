/**
 * Short texts from bytes, and back, without a call into Node's own code. In a loop by itself such a call is
 * the quicker way; a daemon that is woken for each message finds nothing of it in the processor's caches.
 */

import './buffer.ts'

/** Longer texts are Node's to make. */
export const SHORT_TEXT_BYTES = 48

/** By length: room for so many character codes. */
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

/** Writes a byte for each character at `offset`; gives the offset behind them. */
export function writeLatin1(text: string, target: Buffer, offset: number): number {
  for (let i = 0; i < text.length; i++) target[offset + i] = text.charCodeAt(i)
  return offset + text.length
}
