/** The model of the calls that read and set attributes and xattrs. */

import { encodeName, Errno, S_IFMT, type Statfs } from '@ashlar/core'
import { AT_FDCWD, XATTR_CREATE, XATTR_REPLACE } from '../constants.ts'
import { KEEP_ID, type Times, UTIME_OMIT } from '../entries.ts'
import type { Stat } from '../stat.ts'
import { XATTR_SIZE_MAX } from '../xattr.ts'
import { PAGE_BYTES } from './pages.ts'
import { type Found, withObject, withOpen } from './paths.ts'

const [S_ISUID, S_ISGID, S_IXGRP] = [0o4000, 0o2000, 0o010]
const XATTR_NAME_MAX = 255
const NAMESPACE = /^(user|trusted|security)\.|^system\.posix_acl_(access|default)$/
export const CAPACITY_BYTES = 16 * 1024 ** 3
const INODES = 1_000_000

export function statat(dirfd: number, path: string, out: Stat, follow = false): number {
  return withObject(dirfd, path, 'inspect', found => describe(found, out), follow)
}

export function fstat(fd: number, out: Stat): number {
  return withOpen(fd, 'inspect', open => describe(open, out))
}

export function statvfs(path: string): Statfs | number {
  return withObject(AT_FDCWD, path, 'inspect', totals, true)
}

export function fstatvfs(fd: number): Statfs | number {
  return withOpen(fd, 'inspect', totals)
}

export function fchmodat(dirfd: number, path: string, mode: number): number {
  return withObject(dirfd, path, 'change', found => setMode(found, mode), true)
}

export function fchmod(fd: number, mode: number): number {
  return withOpen(fd, 'change', open => setMode(open, mode))
}

export function fchownat(dirfd: number, path: string, uid: number, gid: number): number {
  return withObject(dirfd, path, 'change', found => setOwner(found, uid, gid))
}

export function fchown(fd: number, uid: number, gid: number): number {
  return withOpen(fd, 'change', open => setOwner(open, uid, gid))
}

export function utimensat(dirfd: number, path: string, times: Times): number {
  return withObject(dirfd, path, 'change', found => setTimes(found, times))
}

export function futimens(fd: number, times: Times): number {
  return withOpen(fd, 'change', open => setTimes(open, times))
}

function setTimes(
  { machine, inode }: Found,
  { atime, atimeNsec, mtime, mtimeNsec }: Times,
): number {
  machine.files.setAttributes(inode, {
    ...(atimeNsec !== UTIME_OMIT && { atime: { sec: atime, nsec: atimeNsec } }),
    ...(mtimeNsec !== UTIME_OMIT && { mtime: { sec: mtime, nsec: mtimeNsec } }),
  })
  return 0
}

export function getxattrat(dirfd: number, path: string, name: string): Buffer | number {
  return withObject(dirfd, path, 'inspect', found => getXattr(found, name))
}

export function lgetxattr(path: string, name: string): Buffer | number {
  return getxattrat(AT_FDCWD, path, name)
}

export function fgetxattr(fd: number, name: string): Buffer | number {
  return withOpen(fd, 'inspect', open => getXattr(open, name))
}

export function setxattrat(
  dirfd: number,
  path: string,
  name: string,
  value: Buffer,
  flags = 0,
): number {
  return withObject(dirfd, path, 'change', found => setXattr(found, name, value, flags))
}

export function lsetxattr(path: string, name: string, value: Buffer, flags = 0): number {
  return setxattrat(AT_FDCWD, path, name, value, flags)
}

export function fsetxattr(fd: number, name: string, value: Buffer, flags = 0): number {
  return withOpen(fd, 'change', open => setXattr(open, name, value, flags))
}

export function removexattrat(dirfd: number, path: string, name: string): number {
  return withObject(dirfd, path, 'change', found => setXattr(found, name, undefined, XATTR_REPLACE))
}

export function lremovexattr(path: string, name: string): number {
  return removexattrat(AT_FDCWD, path, name)
}

export function fremovexattr(fd: number, name: string): number {
  return withOpen(fd, 'change', open => setXattr(open, name, undefined, XATTR_REPLACE))
}

export function listxattrat(dirfd: number, path: string): string[] | number {
  return withObject(dirfd, path, 'inspect', ({ inode }) => {
    const names = [...inode.xattrs.keys()]
    return names.join(' ').length >= XATTR_SIZE_MAX ? -Errno.E2BIG : names
  })
}

export function llistxattr(path: string): string[] | number {
  return listxattrat(AT_FDCWD, path)
}

function describe({ machine, inode }: Found, out: Stat): number {
  const pages = inode.isRegular ? inode.content.cached : undefined
  out.mode = inode.mode
  out.nlink = inode.isDirectory ? linksOfDirectory({ machine, inode }) : inode.links
  out.uid = inode.uid
  out.gid = inode.gid
  out.size = pages?.size ?? (inode.isDirectory ? PAGE_BYTES : encodeName(inode.target).length)
  out.blocks = (pages?.allocatedBytes ?? 0) / 512
  out.blksize = PAGE_BYTES
  out.ino = inode.ino
  out.dev = machine.device
  out.rdev = inode.rdev
  out.atime = inode.atime.sec
  out.atimeNsec = inode.atime.nsec
  out.mtime = inode.mtime.sec
  out.mtimeNsec = inode.mtime.nsec
  out.ctime = inode.ctime.sec
  out.ctimeNsec = inode.ctime.nsec
  out.btime = inode.btime.sec
  out.btimeNsec = inode.btime.nsec
  return 0
}

/** btrfs does not count subdirectories. */
function linksOfDirectory({ machine, inode }: Found): number {
  if (inode.links === 0 || machine.files.type === 'btrfs') return inode.links
  let links = 2
  for (const entry of inode.entries.values()) if (entry.inode.isDirectory) links += 1
  return links
}

/** The disk is either nearly empty or full. */
function totals({ machine }: Found): Statfs {
  const blocks = CAPACITY_BYTES / PAGE_BYTES
  const free = machine.troubles.full ? 0 : blocks - 1
  return {
    ...{ bsize: PAGE_BYTES, frsize: PAGE_BYTES, blocks, bfree: free, bavail: free },
    ...{ files: INODES, ffree: INODES, favail: INODES },
    ...{ fsid: BigInt(machine.device), flag: 0, namemax: 255 },
  }
}

function setMode({ machine, inode }: Found, mode: number): number {
  machine.files.setAttributes(inode, { mode: (inode.mode & S_IFMT) | (mode & ~S_IFMT) })
  return 0
}

function setOwner({ machine, inode }: Found, uid: number, gid: number): number {
  const cleared = inode.isDirectory ? 0 : S_ISUID | ((inode.mode & S_IXGRP) === 0 ? 0 : S_ISGID)
  machine.files.setAttributes(inode, {
    uid: uid === KEEP_ID ? inode.uid : uid,
    gid: gid === KEEP_ID ? inode.gid : gid,
    mode: inode.mode & ~cleared,
  })
  return 0
}

function refusalOfName(name: string): number {
  if (name === '' || name.length > XATTR_NAME_MAX) return -Errno.ERANGE
  return NAMESPACE.test(name) ? 0 : -Errno.EOPNOTSUPP
}

function getXattr({ inode }: Found, name: string): Buffer | number {
  const value = inode.xattrs.get(name)
  return value === undefined ? refusalOfName(name) || -Errno.ENODATA : Buffer.from(value)
}

function setXattr(found: Found, name: string, value: Buffer | undefined, flags: number): number {
  const { machine, inode } = found
  const refused = refusalOfName(name)
  if (refused < 0) return refused
  if ((value?.length ?? 0) > XATTR_SIZE_MAX) return -Errno.E2BIG
  if (name.startsWith('user.') && !inode.isRegular && !inode.isDirectory) return -Errno.EPERM
  const exists = inode.xattrs.has(name)
  if (exists && (flags & XATTR_CREATE) !== 0) return -Errno.EEXIST
  if (!exists && (flags & XATTR_REPLACE) !== 0) return -Errno.ENODATA
  machine.files.setXattr(inode, name, value && Buffer.from(value))
  return 0
}
