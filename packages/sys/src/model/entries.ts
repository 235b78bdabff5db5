/** The model of ../entries.ts and ../directory.ts. */

import { type Dirent, encodeName, Errno, S_IFDIR, S_IFLNK, S_IFMT, S_IFREG } from '@ashlar/core'
import { AT_REMOVEDIR, O, RENAME_NOREPLACE } from '../constants.ts'
import { DIRECTORY_BUFFER_BYTES } from '../directory.ts'
import type { ModelInode } from './inode.ts'
import { Machine } from './machine.ts'
import { type Place, withObject, withOpen, withPlace } from './paths.ts'

const S_ISGID = 0o2000
const PERMISSION_BITS = 0o7777
/** linux/posix_acl.h. */
const AclTag = { OWNER: 0x01, GROUP: 0x04, MASK: 0x10, OTHER: 0x20 } as const
/** Of a `struct linux_dirent64` without its name. */
const DIRENT_BYTES = 24

export function openat(dirfd: number, path: string, flags: number, mode = 0): number {
  const has = (flag: number): boolean => (flags & flag) !== 0
  const exclusive = has(O.CREAT) && has(O.EXCL)
  const open = (place: Place): number => {
    const { machine } = place
    if (place.inode !== undefined && exclusive) return -Errno.EEXIST
    const inode =
      place.inode ??
      (has(O.CREAT) ? create(place, S_IFREG | (mode & PERMISSION_BITS)) : -Errno.ENOENT)
    if (typeof inode === 'number') return inode
    if (has(O.DIRECTORY) && !inode.isDirectory) return -Errno.ENOTDIR
    if (inode.isSymlink && !has(O.PATH)) return -Errno.ELOOP
    if (inode.isDirectory && has(O.ACCMODE | O.CREAT)) return -Errno.EISDIR
    if (has(O.TRUNC) && place.inode?.isRegular === true)
      machine.files.edit(inode, { kind: 'resize', size: 0 })
    return machine.open({
      machine,
      inode,
      flags,
      position: 0,
      seenFailures: inode.content.failures,
    })
  }
  const access = has(O.CREAT | O.TRUNC) ? 'change' : 'inspect'
  return withPlace(dirfd, path, access, open, !has(O.NOFOLLOW) && !exclusive)
}

export function close(fd: number): number {
  const open = Machine.descriptor(fd)
  open?.machine.close(fd)
  return open === undefined ? -Errno.EBADF : 0
}

export function closeRemoved(fds: readonly number[]): void {
  for (const fd of fds) close(fd)
}

export function dup(fd: number): number {
  const open = Machine.descriptor(fd)
  return open === undefined ? -Errno.EBADF : open.machine.open(open)
}

export function mkdirat(dirfd: number, path: string, mode: number): number {
  return mknodat(dirfd, path, S_IFDIR | (mode & 0o1777), 0)
}

export function mknodat(dirfd: number, path: string, mode: number, rdev: number): number {
  if (rdev >= 2 ** 32) return -Errno.EINVAL
  return createAt(dirfd, path, (mode & S_IFMT) === 0 ? mode | S_IFREG : mode, { rdev })
}

export function symlinkat(target: string, dirfd: number, path: string): number {
  return target === '' ? -Errno.ENOENT : createAt(dirfd, path, S_IFLNK | 0o777, { target })
}

export function readlinkat(dirfd: number, path: string, target: Buffer): number {
  return withObject(dirfd, path, 'inspect', ({ inode }) =>
    inode.isSymlink ? encodeName(inode.target).copy(target) : -Errno.EINVAL,
  )
}

export function linkat(oldDirfd: number, oldPath: string, dirfd: number, path: string): number {
  return withPair(oldDirfd, oldPath, dirfd, path, (_, inode, place) => {
    const refused = refusalOfEntry(place)
    if (refused < 0) return refused
    if (inode.isDirectory) return -Errno.EPERM
    place.machine.files.setEntries([place, inode])
    return 0
  })
}

export function unlinkat(dirfd: number, path: string, flags = 0): number {
  return withPlace(dirfd, path, 'change', place => {
    if (place.inode === undefined) return -Errno.ENOENT
    const refused = refusalOfRemoval(place.inode, (flags & AT_REMOVEDIR) !== 0)
    if (refused < 0) return refused
    if (isDots(place)) return -Errno.EINVAL
    place.machine.files.setEntries([place, undefined])
    return 0
  })
}

export function renameat2(
  oldDirfd: number,
  oldPath: string,
  dirfd: number,
  path: string,
  flags = 0,
): number {
  return withPair(oldDirfd, oldPath, dirfd, path, (from, inode, to) => {
    if (isDots(from) || isDots(to)) return -Errno.EBUSY
    if (to.inode !== undefined && (flags & RENAME_NOREPLACE) !== 0) return -Errno.EEXIST
    if (to.inode === inode) return 0
    if (to.parent.links === 0) return -Errno.ENOENT
    for (let above = to.parent; above !== above.parent; above = above.parent)
      if (above === inode) return -Errno.EINVAL
    const refused = to.inode === undefined ? 0 : refusalOfRemoval(to.inode, inode.isDirectory)
    if (refused === 0) to.machine.files.setEntries([from, undefined], [to, inode])
    return refused
  })
}

export function seekDirectory(fd: number, cookie: bigint): number {
  return withOpen(fd, 'inspect', open => {
    if (cookie < 0n) return -Errno.EINVAL
    open.position = Number(cookie)
    return 0
  })
}

export class DirectoryReader {
  readonly #bytes: number

  constructor(size = DIRECTORY_BUFFER_BYTES) {
    this.#bytes = size
  }

  read(fd: number): Dirent[] | number {
    return withOpen(fd, 'inspect', open => {
      const directory = open.inode
      if ((open.flags & O.PATH) !== 0) return -Errno.EBADF
      if (!directory.isDirectory) return -Errno.ENOTDIR
      if (directory.links === 0) return -Errno.ENOENT
      const all = [
        { name: '.', inode: directory, cookie: 1 },
        { name: '..', inode: directory.parent, cookie: 2 },
        ...Array.from(directory.entries, ([name, entry]) => ({ name, ...entry })),
      ]
      let room = this.#bytes
      const page = all
        .filter(({ cookie }) => cookie > open.position)
        .sort((one, other) => one.cookie - other.cookie)
        .filter(({ name }) => (room -= DIRENT_BYTES + name.length) >= 0)
      open.position = page.at(-1)?.cookie ?? open.position
      return page.map(({ name, inode, cookie }) => ({
        name,
        ino: BigInt(inode.ino),
        offset: BigInt(cookie),
        type: (inode.mode & S_IFMT) >> 12,
      }))
    })
  }
}

function createAt(
  dirfd: number,
  path: string,
  mode: number,
  fields: Partial<Pick<ModelInode, 'rdev' | 'target'>>,
): number {
  return withPlace(dirfd, path, 'change', place => {
    const inode = create(place, mode)
    if (typeof inode === 'number') return inode
    Object.assign(inode, fields)
    return 0
  })
}

function create(place: Place, mode: number): ModelInode | number {
  const refused = refusalOfEntry(place)
  if (refused < 0) return refused
  const { machine, parent } = place
  const inode = machine.files.createInode(mode)
  if (!inode.isSymlink) inode.mode &= ~(maskOfDefaultAcl(parent) ?? machine.umask)
  if ((parent.mode & S_ISGID) !== 0) {
    inode.gid = parent.gid
    if (inode.isDirectory) inode.mode |= S_ISGID
  }
  machine.files.setEntries([place, inode])
  return inode
}

/** The only effect of ACLs in this model: a default ACL takes the place of the umask (acl(5)). */
function maskOfDefaultAcl({ xattrs }: ModelInode): number | undefined {
  const acl = xattrs.get('system.posix_acl_default')
  if (acl === undefined) return undefined
  const granted = new Map<number, number>()
  for (let at = 4; at < acl.length; at += 8)
    granted.set(acl.readUInt16LE(at), acl.readUInt16LE(at + 2))
  const group = granted.get(AclTag.MASK) ?? granted.get(AclTag.GROUP) ?? 0
  const bits =
    ((granted.get(AclTag.OWNER) ?? 0) << 6) | (group << 3) | (granted.get(AclTag.OTHER) ?? 0)
  return 0o777 & ~bits
}

function withPair(
  oldDirfd: number,
  oldPath: string,
  dirfd: number,
  path: string,
  call: (from: Place, inode: ModelInode, to: Place) => number,
): number {
  return withPlace(oldDirfd, oldPath, 'change', from =>
    withPlace(dirfd, path, undefined, to => {
      if (from.inode === undefined) return -Errno.ENOENT
      return from.machine === to.machine ? call(from, from.inode, to) : -Errno.EXDEV
    }),
  )
}

function refusalOfEntry({ machine, parent, inode }: Place): number {
  if (inode !== undefined) return -Errno.EEXIST
  if (parent.links === 0) return -Errno.ENOENT
  return machine.troubles.full ? -Errno.ENOSPC : 0
}

function refusalOfRemoval(inode: ModelInode, asDirectory: boolean): number {
  if (inode.isDirectory !== asDirectory) return asDirectory ? -Errno.ENOTDIR : -Errno.EISDIR
  return inode.entries.size > 0 ? -Errno.ENOTEMPTY : 0
}

function isDots({ name }: Place): boolean {
  return name === '.' || name === '..'
}
