/** Numbers in the kernel's byte order. Buffer's own methods check their arguments, in more code than all of this. */

import { highWord, longOf } from '@ashlar/core'

export function readI32(buffer: Buffer, at: number): number {
  return readU32(buffer, at) | 0
}

export function readU32(buffer: Buffer, at: number): number {
  const low = (buffer[at] as number) | ((buffer[at + 1] as number) << 8)
  return (low | ((buffer[at + 2] as number) << 16) | ((buffer[at + 3] as number) << 24)) >>> 0
}

/** Rounded above 2^53. */
export function readU64(buffer: Buffer, at: number): number {
  return longOf(readU32(buffer, at + 4), readU32(buffer, at))
}

export function readI64(buffer: Buffer, at: number): number {
  return longOf(readI32(buffer, at + 4), readU32(buffer, at))
}

/** The lowest 32 bits of an integer, signed or not. */
export function write32(buffer: Buffer, at: number, value: number): void {
  buffer[at] = value
  buffer[at + 1] = value >> 8
  buffer[at + 2] = value >> 16
  buffer[at + 3] = value >> 24
}

export function write64(buffer: Buffer, at: number, value: number): void {
  write32(buffer, at, value)
  write32(buffer, at + 4, highWord(value))
}

/** In the upper word of the id of a request that the kernel has sent again. */
const RESENT = 1 << 31

/** The id of a request. That of a resent one is negative, because a double would round bit 63. */
export function readUnique(buffer: Buffer, at: number): number {
  const high = readI32(buffer, at + 4)
  const unique = longOf(high & ~RESENT, readU32(buffer, at))
  return high < 0 ? -unique : unique
}

export function writeUnique(buffer: Buffer, at: number, unique: number): void {
  write64(buffer, at, Math.abs(unique))
  if (unique < 0) write32(buffer, at + 4, highWord(-unique) | RESENT)
}
