/**
 * The gfids that Ashlar's snapshot daemon gives to everything below `.snaps`. Their prefix lets a
 * client route them without any state, and their UUID version keeps them apart from live files.
 */

import { type Gfid, GFID_BYTES, gfidFromBytes } from '../base/gfid.ts'

const PREFIX = 'snap'
const VERSION_AT = 6
/** RFC 9562's version for custom layouts. Live files have version 4. */
const VERSION = 0x80

export function isSnapshotGfid(gfid: Gfid): boolean {
  return (gfid.charCodeAt(VERSION_AT) & 0xf0) === VERSION && gfid.startsWith(PREFIX)
}

/** `mask` has 16 random bytes. The inode number is that of `gfid` XOR the last 8 of them. */
export function snapshotGfid(gfid: Gfid, mask: Buffer): Gfid {
  const bytes = Buffer.allocUnsafe(GFID_BYTES)
  for (let at = 0; at < GFID_BYTES; at++) bytes[at] = gfid.charCodeAt(at) ^ (mask[at] as number)
  bytes.writeInt32BE(bytes.readInt32BE(0) ^ bytes.readInt32BE(PREFIX.length), PREFIX.length)
  bytes.write(PREFIX, 'latin1')
  bytes[VERSION_AT] = ((bytes[VERSION_AT] as number) & 0x0f) | VERSION
  return gfidFromBytes(bytes)
}
