/** The kernel's side of FUSE's messages: it encodes requests and decodes replies (include/uapi/linux/fuse.h). */

import { gfidFromBytes, Iatt } from '@ashlar/core'
import { ENTRY_OUT, type Struct } from '@ashlar/fuse'
import type { ListedEntry } from './inode.ts'

export interface AttributesReply {
  readonly stat: Iatt
  readonly attributesMs: number
}

export interface EntryReply extends AttributesReply {
  readonly nodeid: number
  readonly entryMs: number
}

/** Fields that are left out are zero. */
export function encode<V>(layout: Struct<V>, fields: Partial<V>): Buffer {
  const buffer = Buffer.alloc(layout.size)
  layout.encode(buffer, 0, { ...layout.decode(buffer, 0), ...fields })
  return buffer
}

export function nameOf(name: string): Buffer {
  return Buffer.from(`${name}\0`)
}

/** `struct fuse_attr_out` */
export function attributesOf(body: Buffer): AttributesReply {
  return { attributesMs: timeoutAt(body, 0, 8), stat: statOf(body.subarray(16)) }
}

/** `struct fuse_entry_out` */
export function entryOf(body: Buffer): EntryReply {
  return {
    nodeid: longAt(body, 0),
    entryMs: timeoutAt(body, 16, 32),
    attributesMs: timeoutAt(body, 24, 36),
    stat: statOf(body.subarray(40)),
  }
}

/** A series of `struct fuse_direntplus`. */
export function listingOf(body: Buffer): (ListedEntry & EntryReply)[] {
  const entries: (ListedEntry & EntryReply)[] = []
  for (let rest = body; rest.length > 0;) {
    const dirent = rest.subarray(ENTRY_OUT.size)
    const end = 24 + dirent.readUInt32LE(16)
    entries.push({
      name: dirent.toString('utf8', 24, end),
      offset: dirent.readBigUInt64LE(8),
      ...entryOf(rest),
    })
    rest = dirent.subarray(8 * Math.ceil(end / 8))
  }
  return entries
}

export function longAt(body: Buffer, at: number): number {
  return Number(body.readBigInt64LE(at))
}

/** `struct fuse_attr`. The inode number is the second half of the gfid, whose first half stays zero. */
function statOf(attr: Buffer): Iatt {
  const gfid = Buffer.alloc(16)
  gfid.writeBigUInt64BE(attr.readBigUInt64LE(0), 8)
  return Object.assign(new Iatt(), {
    gfid: gfidFromBytes(gfid),
    size: longAt(attr, 8),
    mtime: longAt(attr, 32),
    mtimeNsec: attr.readUInt32LE(52),
    mode: attr.readUInt32LE(60),
    nlink: attr.readUInt32LE(64),
    uid: attr.readUInt32LE(68),
    gid: attr.readUInt32LE(72),
  })
}

function timeoutAt(body: Buffer, secondsAt: number, nanosecondsAt: number): number {
  return 1000 * longAt(body, secondsAt) + body.readUInt32LE(nanosecondsAt) / 1e6
}
