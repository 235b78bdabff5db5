/**
 * Iatt: the attributes of an inode as translators exchange them.
 * Source: libglusterfs/src/glusterfs/iatt.h (`struct iatt`), rpc/xdr glusterfs4-xdr.x (`gfx_iattx`).
 */

import { NULL_GFID, type Gfid } from './gfid.ts'

/** The `IATT_*` bits (iatt.h) that a brick's stat sets: everything that struct stat has, the inode number and the gfid. */
export const IATT_FLAGS_STAT = 0x17ff
/**
 * Ashlar's own bits of `flags`: whether the object has an ACL or a file capability. Only a lookup, a
 * stat, a listing, a create and a mkdir set one. If merged attributes have both, `PRESENT` counts.
 * GlusterFS ignores them.
 */
export const KernelXattrs = { ABSENT: 1 << 28, PRESENT: 1 << 29 } as const

/** File type bits of `mode` (st_mode). */
export const S_IFMT = 0o170000
export const S_IFSOCK = 0o140000
export const S_IFLNK = 0o120000
export const S_IFREG = 0o100000
export const S_IFBLK = 0o060000
export const S_IFDIR = 0o040000
export const S_IFCHR = 0o020000
export const S_IFIFO = 0o010000

/**
 * Sizes in bytes, `blocks` in units of 512 bytes, times in seconds since 1970 with a nanosecond
 * part. `mode` holds type and permission bits; 0 means "nothing is known".
 */
export class Iatt {
  gfid: Gfid = NULL_GFID
  flags = 0
  /** Inode number when it is not the one derived from the gfid (see `gfidInode`). */
  ino: bigint | undefined = undefined
  dev = 0
  rdev = 0
  size = 0
  blocks = 0
  attributes = 0
  attributesMask = 0
  atime = 0
  mtime = 0
  ctime = 0
  btime = 0
  atimeNsec = 0
  mtimeNsec = 0
  ctimeNsec = 0
  btimeNsec = 0
  nlink = 0
  uid = 0
  gid = 0
  blksize = 0
  mode = 0

  get isDirectory(): boolean {
    return (this.mode & S_IFMT) === S_IFDIR
  }

  get isRegular(): boolean {
    return (this.mode & S_IFMT) === S_IFREG
  }

  get isSymlink(): boolean {
    return (this.mode & S_IFMT) === S_IFLNK
  }

  /** File type bits, S_IFREG and so on; 0 when the attributes are empty. */
  get type(): number {
    return this.mode & S_IFMT
  }

  /** True for the all-zero attributes of write-behind's early replies and of failed calls. */
  get isEmpty(): boolean {
    return this.mode === 0 && this.ctime === 0
  }

  /** True if size, mtime and ctime are equal. The ctime reveals an overwrite that restores the mtime. */
  hasVersionOf(other: Iatt): boolean {
    const sameMtime = this.mtime === other.mtime && this.mtimeNsec === other.mtimeNsec
    const sameCtime = this.ctime === other.ctime && this.ctimeNsec === other.ctimeNsec
    return sameMtime && sameCtime && this.size === other.size
  }

  clone(): Iatt {
    const copy = new Iatt()
    copy.gfid = this.gfid
    copy.flags = this.flags
    copy.ino = this.ino
    copy.dev = this.dev
    copy.rdev = this.rdev
    copy.size = this.size
    copy.blocks = this.blocks
    copy.attributes = this.attributes
    copy.attributesMask = this.attributesMask
    copy.atime = this.atime
    copy.mtime = this.mtime
    copy.ctime = this.ctime
    copy.btime = this.btime
    copy.atimeNsec = this.atimeNsec
    copy.mtimeNsec = this.mtimeNsec
    copy.ctimeNsec = this.ctimeNsec
    copy.btimeNsec = this.btimeNsec
    copy.nlink = this.nlink
    copy.uid = this.uid
    copy.gid = this.gid
    copy.blksize = this.blksize
    copy.mode = this.mode
    return copy
  }
}

/** True if the mtime is later than the ctime: utimes has set it to a time in the future. */
export function isPostdated(
  times: Pick<Iatt, 'mtime' | 'mtimeNsec' | 'ctime' | 'ctimeNsec'>,
): boolean {
  const { mtime, ctime } = times
  return mtime > ctime || (mtime === ctime && times.mtimeNsec > times.ctimeNsec)
}

/** Shared empty attributes: never change them. */
export const EMPTY_IATT: Iatt = Object.freeze(new Iatt())

/** Bits of SETATTR's `valid` (`GF_SET_ATTR_*` in glusterfs-fops.h). */
export const SetAttr = {
  MODE: 0x1,
  UID: 0x2,
  GID: 0x4,
  SIZE: 0x8,
  ATIME: 0x10,
  MTIME: 0x20,
  CTIME: 0x40,
  ATIME_NOW: 0x80,
  MTIME_NOW: 0x100,
} as const

/** directory-entry types (DT_*) of readdir. */
export function direntType(mode: number): number {
  return (mode & S_IFMT) >> 12
}
