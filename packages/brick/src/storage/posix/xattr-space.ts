/**
 * The namespace of the brick's own xattrs.
 *
 * As root they are in `trusted.*`, as in GlusterFS. Without root that namespace is closed, and each
 * `trusted.NAME` is stored as `user.trusted.NAME`; nothing else differs. Linux allows no `user.*`
 * on symbolic links and special files, so their xattrs are stored on a sidecar file,
 * `.glusterfs/sidecar/<inode number>`. It also requires the owner's read or write permission, which
 * linkto files and many others lack, so those bits are set for the duration of the call.
 */

import { Errno, type Failure, failure, isDiskError } from '@ashlar/core'
import * as sys from '@ashlar/sys'

const HIDDEN_PREFIX = 'user.trusted.'

/** A name in an open directory. */
export interface Place {
  readonly directoryFd: number
  readonly name: string
}

/**
 * An object by path, by directory and name, or by a regular file's descriptor, from slowest to
 * fastest.
 */
export type Subject = string | Place | number

export interface XattrSpace {
  get(subject: Subject, name: string): Buffer | number
  set(subject: Subject, name: string, value: Buffer, flags: number): number
  remove(subject: Subject, name: string): number
  list(subject: string | Place): string[] | number
  /** Call before the object's last link is removed. */
  forget(subject: string | Place): void
}

/** True if a `get` or `list` has failed because of the disk. The xattr may well exist. */
export function isReadError(result: unknown): result is number {
  return isDiskError('getxattr', result)
}

/**
 * The failure for −errno of a call that reads no xattr. Its ENODATA is a medium error, which a client
 * would take for a missing xattr or gfid.
 */
export function unreadable(result: number): Failure {
  return failure(result === -Errno.ENODATA ? Errno.EIO : -result)
}

function pathOf(subject: string | Place): string {
  return typeof subject === 'string' ? subject : sys.pathAt(subject.directoryFd, subject.name)
}

/** `trusted.*` as such. */
export const trustedSpace: XattrSpace = {
  get(subject, name) {
    if (typeof subject === 'object') return sys.getxattrat(subject.directoryFd, subject.name, name)
    return typeof subject === 'string' ? sys.lgetxattr(subject, name) : sys.fgetxattr(subject, name)
  },
  set(subject, name, value, flags) {
    if (typeof subject === 'string') return sys.lsetxattr(subject, name, value, flags)
    if (typeof subject === 'number') return sys.fsetxattr(subject, name, value, flags)
    return sys.setxattrat(subject.directoryFd, subject.name, name, value, flags)
  },
  remove(subject, name) {
    if (typeof subject === 'number') return sys.fremovexattr(subject, name)
    if (typeof subject === 'string') return sys.lremovexattr(subject, name)
    return sys.removexattrat(subject.directoryFd, subject.name, name)
  },
  list(subject) {
    if (typeof subject === 'object') return sys.listxattrat(subject.directoryFd, subject.name)
    return sys.llistxattr(subject)
  },
  forget: () => {},
}

/** Returns `space` with every change failing with EROFS. */
export function readOnlySpace(space: XattrSpace): XattrSpace {
  return {
    get: space.get.bind(space),
    list: space.list.bind(space),
    set: () => -Errno.EROFS,
    remove: () => -Errno.EROFS,
    forget: () => {},
  }
}

/** Each hard link of a file has an xattr with this prefix (names-record.ts). */
export const NAME_RECORD_PREFIX = 'trusted.gfid2path.'

/**
 * Returns `space` with a `set` that evicts name records when the inode has no room. ext4 keeps one
 * block of xattrs per inode; some 40 hard links fill it and would block changelogs, ACLs and user
 * xattrs. The records are only hints, and one is always kept.
 */
export function evictingNameRecords(space: XattrSpace): XattrSpace {
  return {
    get: space.get.bind(space),
    remove: space.remove.bind(space),
    list: space.list.bind(space),
    forget: space.forget.bind(space),
    set(subject, name, value, flags) {
      let result = space.set(subject, name, value, flags)
      if (result !== -Errno.ENOSPC || typeof subject === 'number') return result
      const names = name.startsWith(NAME_RECORD_PREFIX) ? [] : space.list(subject)
      if (typeof names === 'number') return result
      for (const record of names.filter(each => each.startsWith(NAME_RECORD_PREFIX)).slice(1)) {
        space.remove(subject, record)
        result = space.set(subject, name, value, flags)
        if (result !== -Errno.ENOSPC) break
      }
      return result
    },
  }
}

function stored(name: string): string {
  return name.startsWith('trusted.') ? `user.${name}` : name
}

function shown(name: string): string {
  return name.startsWith(HIDDEN_PREFIX) ? name.slice('user.'.length) : name
}

/** For a brick served without root; `sidecars` is the directory for objects that can hold none. */
export class UserSpace implements XattrSpace {
  readonly #sidecars: string
  readonly #stat = new sys.Stat()

  constructor(sidecars: string) {
    this.#sidecars = sidecars
  }

  /**
   * The path that stores the xattrs of `path`: itself, or a sidecar, created if `create` is set.
   */
  #bearer(path: string, create: boolean): string | number {
    const result = sys.statat(sys.AT_FDCWD, path, this.#stat)
    if (result < 0) return result
    const type = this.#stat.mode & 0o170000
    if (type === 0o100000 || type === 0o040000) return path
    const sidecar = `${this.#sidecars}/${this.#stat.ino}`
    if (create) {
      const fd = sys.openat(
        sys.AT_FDCWD,
        sidecar,
        sys.O.CREAT | sys.O.RDONLY | sys.O.CLOEXEC,
        0o600,
      )
      if (fd < 0) return fd
      sys.close(fd)
    }
    return sidecar
  }

  get(subject: Subject, name: string): Buffer | number {
    if (typeof subject === 'number')
      return withOwnerAccess(subject, () => sys.fgetxattr(subject, stored(name)))
    const path = pathOf(subject)
    const bearer = this.#bearer(path, false)
    if (typeof bearer === 'number') return bearer
    const value = withOwnerAccess(bearer, () => sys.lgetxattr(bearer, stored(name)))
    return value === -Errno.ENOENT && bearer !== path ? -Errno.ENODATA : value
  }

  set(subject: Subject, name: string, value: Buffer, flags: number): number {
    if (typeof subject === 'number')
      return withOwnerAccess(subject, () => sys.fsetxattr(subject, stored(name), value, flags))
    const bearer = this.#bearer(pathOf(subject), true)
    if (typeof bearer === 'number') return bearer
    return withOwnerAccess(bearer, () => sys.lsetxattr(bearer, stored(name), value, flags))
  }

  remove(subject: Subject, name: string): number {
    if (typeof subject === 'number')
      return withOwnerAccess(subject, () => sys.fremovexattr(subject, stored(name)))
    const bearer = this.#bearer(pathOf(subject), false)
    if (typeof bearer === 'number') return bearer
    return withOwnerAccess(bearer, () => sys.lremovexattr(bearer, stored(name)))
  }

  list(subject: string | Place): string[] | number {
    const path = pathOf(subject)
    const bearer = this.#bearer(path, false)
    if (typeof bearer === 'number') return bearer
    const names = sys.llistxattr(bearer)
    if (typeof names === 'number') return names === -Errno.ENOENT && bearer !== path ? [] : names
    return names.map(shown)
  }

  forget(subject: string | Place): void {
    const path = pathOf(subject)
    const bearer = this.#bearer(path, false)
    if (typeof bearer === 'string' && bearer !== path) sys.unlinkat(sys.AT_FDCWD, bearer)
  }
}

const OWNER_BITS = 0o600
const PERMISSION_BITS = 0o7777

/** Runs a call; after EACCES, retries with the owner's permission bits set temporarily. */
function withOwnerAccess<R extends Buffer | number>(
  object: string | number,
  call: () => R,
): R | number {
  const result = call()
  if (result !== -Errno.EACCES) return result
  const stat = new sys.Stat()
  const found =
    typeof object === 'number' ? sys.fstat(object, stat) : sys.statat(sys.AT_FDCWD, object, stat)
  if (found < 0) return result
  const mode = stat.mode & PERMISSION_BITS
  if (setMode(object, mode | OWNER_BITS) < 0) return result
  try {
    return call()
  } finally {
    setMode(object, mode)
  }
}

/** Of a regular file or directory: nothing here follows a symbolic link. */
function setMode(object: string | number, mode: number): number {
  return typeof object === 'number'
    ? sys.fchmod(object, mode)
    : sys.fchmodat(sys.AT_FDCWD, object, mode)
}
