/**
 * Gfid: the 16-byte identity of a file, directory or link on every brick of a volume.
 *
 * Held as a string of 16 characters, one per byte (latin-1), so that it is immutable, compares
 * with `===`, and is a Map key; `gfidText` gives the canonical 36-character form that people and
 * the brick's `.glusterfs` directory use.
 */

import './buffer.ts'
import { assert } from './assert.ts'
import { readLatin1, writeLatin1 } from './short-text.ts'

declare const brand: unique symbol
export type Gfid = string & { readonly [brand]: 'Gfid' }

export const GFID_BYTES = 16

/** All zeros: "not known", never the identity of a file. */
export const NULL_GFID = '\0'.repeat(16) as Gfid
/** 15 zeros and a one: the root of every volume. */
export const ROOT_GFID = ('\0'.repeat(15) + '\x01') as Gfid

const DIGITS = Buffer.from('0123456789abcdef')
/** Where each byte's digits are in the canonical text. */
const PLACES = [0, 2, 4, 6, 9, 11, 14, 16, 19, 21, 24, 26, 28, 30, 32, 34] as const
/** Scratch buffer for `gfidText`. String concatenation takes three times as long. */
const written = Buffer.from('00000000-0000-0000-0000-000000000000')

/** Reads 16 bytes at `offset`. */
export function gfidFromBytes(bytes: Buffer, offset = 0): Gfid {
  assert(offset + GFID_BYTES <= bytes.length, 'gfid beyond the end of its buffer')
  return readLatin1(bytes, offset, offset + GFID_BYTES) as Gfid
}

export function gfidToBytes(gfid: Gfid): Buffer {
  return Buffer.from(gfid, 'latin1')
}

/** Writes the 16 bytes at `offset` of `target`. */
export function writeGfid(gfid: Gfid, target: Buffer, offset: number): void {
  writeLatin1(gfid, target, offset)
}

/** Canonical lower-case text, 36 characters. */
export function gfidText(gfid: Gfid): string {
  for (let i = 0; i < GFID_BYTES; i++) {
    const byte = gfid.charCodeAt(i)
    const place = PLACES[i] as number
    written[place] = DIGITS[byte >> 4] as number
    written[place + 1] = DIGITS[byte & 15] as number
  }
  return readLatin1(written, 0, written.length)
}

const TEXT_FORM = /^[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}$/i

/** Undefined when `text` is not a UUID in canonical form. */
export function parseGfid(text: string): Gfid | undefined {
  if (!TEXT_FORM.test(text)) return undefined
  return Buffer.from(text.replaceAll('-', ''), 'hex').latin1Slice(0, 16) as Gfid
}

/**
 * The inode number shown to users: the last 8 bytes, big-endian (libglusterfs
 * `gfid_to_ino`); the null gfid gives 0.
 */
export function gfidInode(gfid: Gfid): bigint {
  let high = 0
  let low = 0
  for (let i = 8; i < 12; i++) high = high * 256 + gfid.charCodeAt(i)
  for (let i = 12; i < 16; i++) low = low * 256 + gfid.charCodeAt(i)
  return (BigInt(high) << 32n) | BigInt(low)
}

/** A version 4 UUID from the 16 random bytes at `offset`, as uuid_generate(3) makes them. */
export function gfidFromRandom(random: Buffer, offset = 0): Gfid {
  random[offset + 6] = ((random[offset + 6] as number) & 0x0f) | 0x40
  random[offset + 8] = ((random[offset + 8] as number) & 0x3f) | 0x80
  return gfidFromBytes(random, offset)
}
