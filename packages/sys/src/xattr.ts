/**
 * Extended attributes of paths, of entries in open directories, and of open files. Symbolic links
 * are never followed.
 *
 * Values and lists are read into one scratch buffer and copied out. The kernel allocates and clears
 * a buffer of the size offered, so a small size is tried first, and the maximum only after ERANGE.
 */

import { decodeName, Errno } from '@ashlar/core'
import { AT_FDCWD, AT_SYMLINK_NOFOLLOW } from './constants.ts'
import { addressOf, native, outcome } from './ffi.ts'
import { text } from './text.ts'

/** Largest value, and largest list of names (linux/limits.h XATTR_SIZE_MAX, XATTR_LIST_MAX). */
export const XATTR_SIZE_MAX = 65_536

const lgetCall = native('long lgetxattr(str, str, void *, size_t)')
const fgetCall = native('long fgetxattr(int, str, void *, size_t)')
const lsetCall = native('int lsetxattr(str, str, void *, size_t, int)')
const fsetCall = native('int fsetxattr(int, str, void *, size_t, int)')
const lremoveCall = native('int lremovexattr(str, str)')
const fremoveCall = native('int fremovexattr(int, str)')
const llistCall = native('long llistxattr(str, void *, size_t)')
const flistCall = native('long flistxattr(int, void *, size_t)')

const scratch = Buffer.allocUnsafeSlow(XATTR_SIZE_MAX)
/** Large enough for a brick's xattrs on most files. */
const FIRST_BYTES = 512
/** Up to this size a loop copies faster than Buffer.copy. */
const LOOP_BYTES = 64

/** Runs `call`, retrying with the maximum size after ERANGE. Returns the length or −errno. */
function read(call: (size: number) => number): number {
  const length = call(FIRST_BYTES)
  if (length >= 0) return length
  const error = outcome(length)
  return error === -Errno.ERANGE ? outcome(call(XATTR_SIZE_MAX)) : error
}

function copyOut(length: number): Buffer | number {
  if (length < 0) return length
  const value = Buffer.allocUnsafe(length)
  if (length > LOOP_BYTES) scratch.copy(value, 0, 0, length)
  else for (let i = 0; i < length; i++) value[i] = scratch[i] as number
  return value
}

/** A fresh copy of the value, or −errno. */
export function lgetxattr(path: string, name: string): Buffer | number {
  return copyOut(read(size => lgetCall(text(path), text(name), scratch, size)))
}

/** A fresh copy of the value, or −errno. */
export function fgetxattr(fd: number, name: string): Buffer | number {
  return copyOut(read(size => fgetCall(fd, text(name), scratch, size)))
}

/** `flags`: XATTR_CREATE, XATTR_REPLACE, or 0. */
export function lsetxattr(path: string, name: string, value: Buffer, flags = 0): number {
  return outcome(lsetCall(text(path), text(name), value, value.length, flags))
}

export function fsetxattr(fd: number, name: string, value: Buffer, flags = 0): number {
  return outcome(fsetCall(fd, text(name), value, value.length, flags))
}

export function lremovexattr(path: string, name: string): number {
  return outcome(lremoveCall(text(path), text(name)))
}

export function fremovexattr(fd: number, name: string): number {
  return outcome(fremoveCall(fd, text(name)))
}

function names(length: number): string[] | number {
  if (length < 0) return length
  const list: string[] = []
  for (let start = 0; start < length;) {
    const end = scratch.indexOf(0, start)
    list.push(decodeName(scratch, start, end))
    start = end + 1
  }
  return list
}

/** The names of all attributes that the caller may see, or −errno. */
export function llistxattr(path: string): string[] | number {
  return names(read(size => llistCall(text(path), scratch, size)))
}

export function flistxattr(fd: number): string[] | number {
  return names(read(size => flistCall(fd, scratch, size)))
}

/** Calls of Linux 6.13 that the C library has no names for; the same on x86-64 and arm64 (asm-generic/unistd.h). */
const At = { SET: 463, GET: 464, LIST: 465, REMOVE: 466 } as const
const valueAtCall = native('long syscall(long, long, str, long, str, void *, size_t)')
const listAtCall = native('long syscall(long, long, str, long, void *, size_t)')
/** `struct xattr_args` (linux/xattr.h): the value's address, always that of `scratch`, then its size and flags. */
const atArguments = Buffer.from(BigUint64Array.of(addressOf(scratch), 0n).buffer)
const sizeAndFlags = new Uint32Array(atArguments.buffer, 8)
let hasAtCalls: boolean | undefined

/** Older kernels lack these calls and containers may forbid them. The fallback is via /proc. */
function atCallsWork(): boolean {
  hasAtCalls ??= listAtCall(At.LIST, AT_FDCWD, '/', 0, null, 0) >= 0
  return hasAtCalls
}

/** A path of a name in an open directory. */
export function pathAt(dirfd: number, entry: string): string {
  return `/proc/self/fd/${dirfd}/${entry}`
}

function valueAt(
  call: number,
  dirfd: number,
  entry: string,
  name: string,
  size: number,
  flags = 0,
): number {
  sizeAndFlags[0] = size
  sizeAndFlags[1] = flags
  return valueAtCall(
    call,
    dirfd,
    text(entry),
    AT_SYMLINK_NOFOLLOW,
    text(name),
    atArguments,
    atArguments.length,
  )
}

/** As `lgetxattr`, of a name in an open directory. */
export function getxattrat(dirfd: number, entry: string, name: string): Buffer | number {
  if (!atCallsWork()) return lgetxattr(pathAt(dirfd, entry), name)
  return copyOut(read(size => valueAt(At.GET, dirfd, entry, name, size)))
}

/** As `lsetxattr`, of a name in an open directory. */
export function setxattrat(
  dirfd: number,
  entry: string,
  name: string,
  value: Buffer,
  flags = 0,
): number {
  if (!atCallsWork()) return lsetxattr(pathAt(dirfd, entry), name, value, flags)
  if (value.length > XATTR_SIZE_MAX) return -Errno.E2BIG
  scratch.set(value)
  return outcome(valueAt(At.SET, dirfd, entry, name, value.length, flags))
}

/** As `lremovexattr`, of a name in an open directory. */
export function removexattrat(dirfd: number, entry: string, name: string): number {
  if (!atCallsWork()) return lremovexattr(pathAt(dirfd, entry), name)
  return outcome(valueAt(At.REMOVE, dirfd, entry, name, 0))
}

/** As `llistxattr`, of a name in an open directory. */
export function listxattrat(dirfd: number, entry: string): string[] | number {
  if (!atCallsWork()) return llistxattr(pathAt(dirfd, entry))
  return names(
    read(size => listAtCall(At.LIST, dirfd, text(entry), AT_SYMLINK_NOFOLLOW, scratch, size)),
  )
}
