/**
 * Gfid handles: `.glusterfs/<g0>/<g1>/<gfid>` leads from a gfid to its object. For a directory it
 * is a symbolic link into the parent's handle, for everything else a hard link to the object.
 * Facts: xlators/storage/posix/src/posix-handle.c.
 *
 * Directories are reached through a cache of open descriptors. A descriptor survives a rename,
 * reaches any entry in one step, and works at any depth.
 */

import { decodeName, Errno, type Gfid, gfidText, parseGfid, ROOT_GFID } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { DirectoryCache } from './directory-cache.ts'
import { isReadError, type Place, type XattrSpace } from './xattr-space.ts'

const TARGET_BYTES_MAX = 512
/** A chain of parents longer than this is a loop. */
const DEPTH_MAX = 4096
export const GFID_KEY = 'trusted.gfid'

const TARGET = /^\.\.\/\.\.\/[0-9a-f]{2}\/[0-9a-f]{2}\/([0-9a-f-]{36})\/(.+)$/s

/** The handle that a directory is about to get. A failed rename leaves it for the next one to replace. */
const STAGED_HANDLE = '.glusterfs/unlink/.handle'
/** The link that is about to replace an entry. The brick deletes it at its start. */
const STAGED_LINK = '.glusterfs/unlink/.link'

/** The target of a directory's handle: its parent, and its name there. */
export interface DirectoryHandle {
  readonly parent: Gfid
  readonly name: string
}

/** A brick that has been opened and checked. */
export interface OpenedBrick {
  readonly root: string
  readonly rootFd: number
  readonly xattrs: XattrSpace
  /** The process runs as root, so modes do not restrict it. */
  readonly isRoot: boolean
  /** Nothing in the directory may change, not even to repair it. */
  readonly readOnly: boolean
}

export class Handles {
  readonly root: string
  /** Negative once the brick is closed: the number may belong to another brick of the process by then. */
  rootFd: number
  readonly #readOnly: boolean
  readonly #xattrs: XattrSpace
  readonly #isRoot: boolean
  readonly #scratch = Buffer.alloc(TARGET_BYTES_MAX)
  /** Caches the last path, which one fop needs several times. */
  #lastGfid: Gfid | undefined
  #lastPath = ''
  readonly #directories = new DirectoryCache()

  constructor(opened: OpenedBrick) {
    this.root = opened.root
    this.rootFd = opened.rootFd
    this.#xattrs = opened.xattrs
    this.#isRoot = opened.isRoot
    this.#readOnly = opened.readOnly
  }

  close(): void {
    this.#directories.close()
    sys.close(this.rootFd)
    this.rootFd = -Errno.ENOTCONN
  }

  /** Path of a gfid's handle. */
  path(gfid: Gfid): string {
    if (gfid !== this.#lastGfid) {
      this.#lastGfid = gfid
      this.#lastPath = `${this.root}/.glusterfs/${handleName(gfid)}`
    }
    return this.#lastPath
  }

  /** Where an unlinked file is stored while it is open. */
  unlinkedPath(gfid: Gfid): string {
    return `${this.root}/.glusterfs/unlink/${gfidText(gfid)}`
  }

  /** Where a file is now, with or without a name. For callers that have no inode. */
  currentPath(gfid: Gfid): string {
    const path = this.path(gfid)
    const isGone = sys.statat(sys.AT_FDCWD, path, new sys.Stat()) === -Errno.ENOENT
    return isGone ? this.unlinkedPath(gfid) : path
  }

  /**
   * A path to an open directory for system calls that do not follow a final symbolic link. `.`
   * needs search permission, which the mode may deny to an unprivileged brick, so that uses the
   * directory's name.
   */
  directoryPath(directoryFd: number, gfid: Gfid): string {
    return (this.#isRoot ? undefined : this.#namedPath(gfid)) ?? `/proc/self/fd/${directoryFd}/.`
  }

  /** Descriptor of a directory; −ESTALE when the gfid names none. */
  directory(gfid: Gfid): number {
    if (gfid === ROOT_GFID) return this.rootFd
    const open = this.#directories.get(gfid)
    if (open !== undefined) return open
    return this.#openDirectory(gfid)
  }

  /** True if `directory` returns without a system call. */
  isOpen(gfid: Gfid): boolean {
    return gfid === ROOT_GFID || this.#directories.get(gfid) !== undefined
  }

  /** Evicts the descriptor of a directory that was deleted, or whose handle has changed. */
  dropDirectory(gfid: Gfid): void {
    this.#directories.delete(gfid)
  }

  /** Evicts all descriptors, after a whole tree was moved out of the volume. */
  dropAllDirectories(): void {
    this.#directories.clear()
  }

  /**
   * Repairs the handle of a directory that was found under this name, if it is missing or points to
   * an old name. 0 or −errno.
   */
  repairDirectory(gfid: Gfid, parent: Gfid, name: string): number {
    if (this.leadsTo(gfid, parent, name)) return 0
    const handle = this.readDirectoryHandle(gfid)
    const opened = typeof handle === 'number' ? handle : this.directory(gfid)
    if (opened >= 0) return 0
    // An unreadable handle may be right. The failing disk could remove it, and refuse its successor.
    return isReadError(opened) ? opened : this.linkDirectory(gfid, parent, name)
  }

  /** The handle of the directory leads to this name. */
  leadsTo(gfid: Gfid, parent: Gfid, name: string): boolean {
    const length = sys.readlinkat(sys.AT_FDCWD, this.path(gfid), this.#scratch)
    return length > 0 && decodeName(this.#scratch, 0, length) === targetOf(parent, name)
  }

  /** The parts of a directory's handle; a number −errno when there is no such handle. */
  readDirectoryHandle(gfid: Gfid): DirectoryHandle | number {
    const length = sys.readlinkat(sys.AT_FDCWD, this.path(gfid), this.#scratch)
    if (length < 0) return length
    return parseTarget(this.#scratch, length) ?? -Errno.ENOTDIR
  }

  /** Creates a directory's handle, replacing one that leads elsewhere. 0 or −errno. */
  linkDirectory(gfid: Gfid, parent: Gfid, name: string): number {
    if (this.#readOnly) return -Errno.EROFS
    const path = this.path(gfid)
    const target = targetOf(parent, name)
    let result = sys.symlinkat(target, sys.AT_FDCWD, path)
    if (result === -Errno.ENOENT)
      result = this.#makeHome(gfid) || sys.symlinkat(target, sys.AT_FDCWD, path)
    if (result === -Errno.EEXIST) {
      // The cached descriptor is of another directory, or of the same one under an older name.
      this.dropDirectory(gfid)
      result = sys.unlinkat(sys.AT_FDCWD, path) || sys.symlinkat(target, sys.AT_FDCWD, path)
    }
    return result
  }

  /**
   * Call before a directory is renamed: on a full disk it would lose its handle, and with that all fops on
   * its entries. `replaceByStaged` needs no space. 0 or −errno.
   */
  stageDirectory(parent: Gfid, name: string): number {
    const staged = `${this.root}/${STAGED_HANDLE}`
    const result = sys.symlinkat(targetOf(parent, name), sys.AT_FDCWD, staged)
    if (result !== -Errno.EEXIST) return result
    const removed = sys.unlinkat(sys.AT_FDCWD, staged)
    return removed < 0 ? removed : sys.symlinkat(targetOf(parent, name), sys.AT_FDCWD, staged)
  }

  /** 0 or −errno. */
  replaceByStaged(gfid: Gfid): number {
    const replace = (): number =>
      sys.renameat2(sys.AT_FDCWD, `${this.root}/${STAGED_HANDLE}`, sys.AT_FDCWD, this.path(gfid))
    this.dropDirectory(gfid)
    const result = replace()
    return result === -Errno.ENOENT ? this.#makeHome(gfid) || replace() : result
  }

  /** Creates the handle of a non-directory. An existing handle of the same inode is accepted. */
  linkFile(gfid: Gfid, directoryFd: number, name: string): number {
    if (this.#readOnly) return -Errno.EROFS
    const path = this.path(gfid)
    let result = sys.linkat(directoryFd, name, sys.AT_FDCWD, path)
    if (result === -Errno.ENOENT)
      result = this.#makeHome(gfid) || sys.linkat(directoryFd, name, sys.AT_FDCWD, path)
    if (result !== -Errno.EEXIST) return result
    const here = new sys.Stat()
    const there = new sys.Stat()
    if (sys.statat(directoryFd, name, here) < 0 || sys.statat(sys.AT_FDCWD, path, there) < 0)
      return -Errno.EEXIST
    return here.ino === there.ino && here.dev === there.dev ? 0 : -Errno.EEXIST
  }

  /** Atomically replaces the entry of another inode by a link to this gfid's file. 0 or −errno. */
  replaceByLink(gfid: Gfid, { directoryFd, name }: Place): number {
    if (this.#readOnly) return -Errno.EROFS
    const stage = (): number => sys.linkat(sys.AT_FDCWD, this.path(gfid), this.rootFd, STAGED_LINK)
    let result = stage()
    if (result === -Errno.EEXIST) result = sys.unlinkat(this.rootFd, STAGED_LINK) || stage()
    if (result < 0) return result
    result = sys.renameat2(this.rootFd, STAGED_LINK, directoryFd, name)
    return result < 0 ? sys.unlinkat(this.rootFd, STAGED_LINK) || result : 0
  }

  /** Gives an unlinked file its handle again. One that a heal has created never had a handle, or its directory. */
  restore(gfid: Gfid): number {
    return (
      this.#makeHome(gfid) ||
      sys.renameat2(sys.AT_FDCWD, this.unlinkedPath(gfid), sys.AT_FDCWD, this.path(gfid))
    )
  }

  unlink(gfid: Gfid): number {
    return sys.unlinkat(sys.AT_FDCWD, this.path(gfid))
  }

  /**
   * A directory's path from the brick's root, for display; undefined if its chain of handles is
   * broken.
   */
  pathOf(gfid: Gfid): string | undefined {
    const names: string[] = []
    let at = gfid
    for (let depth = 0; depth < DEPTH_MAX; depth++) {
      if (at === ROOT_GFID) return `/${names.reverse().join('/')}`
      const handle = this.readDirectoryHandle(at)
      if (typeof handle === 'number') return undefined
      names.push(handle.name)
      at = handle.parent
    }
    return undefined
  }

  #namedPath(gfid: Gfid): string | undefined {
    const handle = gfid === ROOT_GFID ? -Errno.EINVAL : this.readDirectoryHandle(gfid)
    if (typeof handle === 'number') return undefined
    const parent = this.directory(handle.parent)
    return parent < 0 ? undefined : sys.pathAt(parent, handle.name)
  }

  #openDirectory(gfid: Gfid): number {
    if (this.rootFd < 0) return this.rootFd
    // Up to the nearest ancestor that is open, then down again.
    const chain: { gfid: Gfid; name: string }[] = []
    let at = gfid
    let fd = -1
    for (let depth = 0; fd < 0; depth++) {
      if (depth === DEPTH_MAX) return -Errno.ELOOP
      const handle = this.readDirectoryHandle(at)
      if (typeof handle === 'number')
        return handle === -Errno.ENOENT || handle === -Errno.EINVAL ? -Errno.ESTALE : handle
      chain.push({ gfid: at, name: handle.name })
      at = handle.parent
      fd = at === ROOT_GFID ? this.rootFd : (this.#directories.get(at) ?? -1)
    }
    for (const step of chain.reverse()) {
      const place = { directoryFd: fd, name: step.name }
      fd = sys.openat(fd, step.name, sys.O.PATH | sys.O.DIRECTORY | sys.O.NOFOLLOW | sys.O.CLOEXEC)
      if (fd < 0) return fd === -Errno.ENOENT || fd === -Errno.ENOTDIR ? -Errno.ESTALE : fd
      const stored = this.#xattrs.get(place, GFID_KEY)
      if (typeof stored === 'number' || stored.latin1Slice() !== step.gfid) {
        sys.close(fd)
        return isReadError(stored) ? stored : -Errno.ESTALE
      }
      this.#directories.set(step.gfid, fd)
    }
    return fd
  }

  /** 0 or −errno. */
  #makeHome(gfid: Gfid): number {
    const text = gfidText(gfid)
    const first = `${this.root}/.glusterfs/${text.slice(0, 2)}`
    const second = `${first}/${text.slice(2, 4)}`
    const create = (path: string): number => sys.mkdirat(sys.AT_FDCWD, path, 0o700)
    const result = create(second)
    // The first level is created when the brick is opened, but may have been removed since.
    if (result === -Errno.ENOENT) return create(first) || create(second)
    return result === -Errno.EEXIST ? 0 : result
  }
}

/** A handle's path below `.glusterfs`. */
function handleName(gfid: Gfid): string {
  const text = gfidText(gfid)
  return `${text.slice(0, 2)}/${text.slice(2, 4)}/${text}`
}

function targetOf(parent: Gfid, name: string): string {
  return `../../${handleName(parent)}/${name}`
}

function parseTarget(bytes: Buffer, length: number): DirectoryHandle | undefined {
  const match = TARGET.exec(decodeName(bytes, 0, length))
  if (match === null) return undefined
  const parent = parseGfid(match[1] as string)
  return parent === undefined ? undefined : { parent, name: match[2] as string }
}
