/** The preallocated and the shared ranges of a file. Facts: linux/fiemap.h, linux/fs.h, linux/magic.h. */

import { createHash } from 'node:crypto'
import type { ByteRange } from '@ashlar/core'
import { native } from './ffi.ts'
import { ioctl } from './sockets.ts'

const fstatfsCall = native('int fstatfs(int, void *)')

const FS_IOC_FIEMAP = 0xc020660b
const FS_IOC_FSGETXATTR = 0x801c581f
const FS_XFLAG_PREALLOC = 0x2
const XFS_SUPER_MAGIC = 0x58465342
const HEADER_BYTES = 32
const EXTENT_BYTES = 56
const EXTENT_LAST = 0x1
const EXTENT_UNKNOWN = 0x2
const EXTENT_INLINE = 0x200
const EXTENT_UNWRITTEN = 0x800
const EXTENT_SHARED = 0x2000
/** Extents of any kind that one call inspects. */
const EXTENTS_MAX = 1024

export interface UnwrittenRanges {
  readonly ranges: ByteRange[]
  /** Where the next call continues; 0 if the file has no further extent. */
  readonly next: number
}

/** Ranges from `offset` on that are allocated but not written, or −errno: tmpfs has no such map. */
export function unwrittenRanges(fd: number, offset: number): UnwrittenRanges | number {
  if (isOnlySpeculative(fd)) return { ranges: [], next: 0 }
  const map = extentMap(fd, offset)
  if (typeof map === 'number') return map
  const count = map.readUInt32LE(20)
  const ranges: ByteRange[] = []
  let end = 0
  for (let at = HEADER_BYTES; at < HEADER_BYTES + count * EXTENT_BYTES; at += EXTENT_BYTES) {
    const logical = Number(map.readBigUInt64LE(at))
    const start = Math.max(offset, logical)
    end = logical + Number(map.readBigUInt64LE(at + 16))
    if ((map.readUInt32LE(at + 40) & EXTENT_UNWRITTEN) !== 0) ranges.push([start, end - start])
  }
  return { ranges, next: count === EXTENTS_MAX ? end : 0 }
}

/** The part of a file's first extents that no other file shares, from 0 to 1, or −errno. */
export function unsharedShare(fd: number): number {
  const map = extentMap(fd, 0)
  if (typeof map === 'number') return map
  let [all, unshared] = [0, 0]
  for (let n = 0; n < map.readUInt32LE(20); n++) {
    const at = HEADER_BYTES + n * EXTENT_BYTES
    const length = Number(map.readBigUInt64LE(at + 16))
    all += length
    if ((map.readUInt32LE(at + 40) & EXTENT_SHARED) === 0) unshared += length
  }
  return all === 0 ? 0 : unshared / all
}

export interface DiskExtent {
  /** Addresses on the file system's disk, in bytes. */
  readonly start: number
  readonly end: number
  /** Another file has some of these blocks too. */
  readonly shared: boolean
}

/** All extents that have blocks of their own, or −errno. */
export function diskExtents(fd: number): DiskExtent[] | number {
  const extents: DiskExtent[] = []
  for (let offset = 0, count = EXTENTS_MAX; count === EXTENTS_MAX;) {
    const map = extentMap(fd, offset)
    if (typeof map === 'number') return map
    count = map.readUInt32LE(20)
    for (let at = HEADER_BYTES; at < HEADER_BYTES + count * EXTENT_BYTES; at += EXTENT_BYTES) {
      const start = Number(map.readBigUInt64LE(at + 8))
      const length = Number(map.readBigUInt64LE(at + 16))
      const flags = map.readUInt32LE(at + 40)
      offset = Number(map.readBigUInt64LE(at)) + length
      if ((flags & (EXTENT_UNKNOWN | EXTENT_INLINE)) === 0)
        extents.push({ start, end: start + length, shared: (flags & EXTENT_SHARED) !== 0 })
    }
  }
  return extents
}

/** Equal for two files of a file system only if they have the same blocks. Undefined if that is unknown. */
export function sharedExtentsDigest(fd: number): string | undefined {
  const hash = createHash('sha256')
  for (let offset = 0, count = EXTENTS_MAX; count === EXTENTS_MAX;) {
    const map = extentMap(fd, offset)
    if (typeof map === 'number') return undefined
    count = map.readUInt32LE(20)
    for (let at = HEADER_BYTES; at < HEADER_BYTES + count * EXTENT_BYTES; at += EXTENT_BYTES) {
      // The address of a compressed, inline or delayed extent does not identify its data.
      if ((map.readUInt32LE(at + 40) & ~EXTENT_LAST) !== EXTENT_SHARED) return undefined
      hash.update(map.subarray(at, at + 24))
      offset = Number(map.readBigUInt64LE(at) + map.readBigUInt64LE(at + 16))
    }
  }
  return hash.digest('hex')
}

function extentMap(fd: number, offset: number): Buffer | number {
  const map = Buffer.alloc(HEADER_BYTES + EXTENTS_MAX * EXTENT_BYTES)
  map.writeBigUInt64LE(BigInt(offset), 0)
  map.writeBigUInt64LE(BigInt(Number.MAX_SAFE_INTEGER - offset), 8)
  map.writeUInt32LE(EXTENTS_MAX, 24)
  const result = ioctl(fd, FS_IOC_FIEMAP, map)
  return result < 0 ? result : map
}

/**
 * XFS allocates gigabytes ahead of a growing file, and frees them later unless fallocate has flagged
 * the file. A copy of such a range would stay for ever.
 */
function isOnlySpeculative(fd: number): boolean {
  const reply = Buffer.alloc(128)
  if (fstatfsCall(fd, reply) < 0 || reply.readUInt32LE(0) !== XFS_SUPER_MAGIC) return false
  return (
    ioctl(fd, FS_IOC_FSGETXATTR, reply) >= 0 && (reply.readUInt32LE(0) & FS_XFLAG_PREALLOC) === 0
  )
}
