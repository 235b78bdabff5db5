/** Tests whether a call would have to wait for the disk, and does that waiting on a thread. */

import { Errno } from '@ashlar/core'
import { O } from './constants.ts'
import { DIRECTORY_BUFFER_BYTES, seekDirectory } from './directory.ts'
import { close, openat } from './entries.ts'
import { native, outcome, outcomeLater } from './ffi.ts'
import { SYS_GETDENTS64, SYS_OPENAT2 } from './syscall-numbers.ts'
import { text } from './text.ts'

const openat2Call = native('long syscall(long, long, str, void *, size_t)')
const getdentsCall = native('long syscall(long, long, void *, size_t)')
const llistCall = native('long llistxattr(str, void *, size_t)')
const readlinkCall = native('long readlink(str, void *, size_t)')
const lremoveCall = native('int lremovexattr(str, str)')

const RESOLVE_CACHED = 0x20n
/** `struct open_how`: flags, mode, resolve. */
const ONLY_CACHED = Buffer.from(
  new BigUint64Array([BigInt(O.PATH | O.NOFOLLOW | O.CLOEXEC), 0n, RESOLVE_CACHED]).buffer,
)
/** Threads write into it, and it is never read. */
const DISCARDED = Buffer.allocUnsafeSlow(DIRECTORY_BUFFER_BYTES)

/** True if the kernel has cached the path, or its absence. Always false before Linux 5.12. */
export function isCached(dirfd: number, path: string): boolean {
  const fd = outcome(openat2Call(SYS_OPENAT2, dirfd, text(path), ONLY_CACHED, ONLY_CACHED.length))
  if (fd >= 0) close(fd)
  return fd >= 0 || fd === -Errno.ENOENT
}

/** Reads an object's inode, xattrs and link target. The call that needs them reports any error. */
export async function warmObject(path: string): Promise<void> {
  if ((await outcomeLater(llistCall, text(path), null, 0)) >= 0)
    await outcomeLater(readlinkCall, text(path), DISCARDED, 1)
}

/** Reads the blocks of a directory that follow a cookie. */
export async function warmEntries(dirfd: number, cookie: bigint): Promise<void> {
  const fd = openat(dirfd, '.', O.RDONLY | O.DIRECTORY | O.CLOEXEC)
  if (fd < 0) return
  if (seekDirectory(fd, cookie) === 0)
    await outcomeLater(getdentsCall, SYS_GETDENTS64, fd, DISCARDED, DISCARDED.length)
  close(fd)
}

/** Resolves when the path's file system is not frozen. The kernel waits for that before it rejects the name. */
export async function whenThawed(path: string): Promise<void> {
  await outcomeLater(lremoveCall, text(path), 'no-namespace')
}
