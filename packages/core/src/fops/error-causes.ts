/**
 * The one rule for what a failed fop says about a brick. Each fop lists the errnos that describe its
 * request, and every other errno is the brick's fault. A list of disk errors is never complete: besides
 * EIO, Linux's block layer returns ENODATA for a medium error, ENOLINK, EREMOTEIO, EILSEQ and more
 * (block/blk-core.c), and file systems add EUCLEAN and EBADMSG.
 */

import { Errno } from '../base/errno.ts'
import type { Failure, PlainFop } from './fops.ts'

/**
 * - `request`: the arguments, the caller or the object. Every good brick would return that errno.
 * - `absence`: the brick does not have the inode or the entry.
 * - `connection`: the brick is unreachable, or has lost the descriptor.
 * - `shortage`: the brick lacks space, memory or descriptors.
 * - `disk`: anything else.
 */
export type Cause = 'request' | 'absence' | 'connection' | 'shortage' | 'disk'

const { E2BIG, EACCES, EAGAIN, EBUSY, EDEADLK, EEXIST, EFBIG, EINTR, EINVAL, EISDIR } = Errno
const { ELOOP, EMLINK, ENAMETOOLONG, ENODATA, ENOLCK, ENOSYS, ENOTDIR, ENOTEMPTY, ENXIO } = Errno
const { EOPNOTSUPP, EOVERFLOW, EPERM, ERANGE, EREMOTE, EROFS, ETXTBSY, EXDEV } = Errno

const ANY = [EACCES, EAGAIN, EINTR, EINVAL, ENOSYS, EPERM]
const OBJECT = [...ANY, EISDIR, ELOOP, ENAMETOOLONG, ENOTDIR]
/** A read-only volume and WORM refuse with EROFS, and a migration with EBUSY. */
const CHANGE = [...OBJECT, EBUSY, EOPNOTSUPP, EROFS, ETXTBSY]
/** A new inode gets xattrs too. */
const ENTRY = [...CHANGE, E2BIG, EEXIST, EMLINK, ENOTEMPTY, ERANGE, EXDEV]
const DATA = [...CHANGE, EFBIG, EOVERFLOW]
const XATTR_READ = [...OBJECT, E2BIG, ENODATA, EOPNOTSUPP, ERANGE]
const XATTR_CHANGE = [...CHANGE, E2BIG, EEXIST, ENODATA, ERANGE]
const LOCK = [...OBJECT, EDEADLK, ENOLCK, EOPNOTSUPP, EREMOTE]
/** Linux reports a failed writeback once, with the device's errno, whichever that is. */
const SYNC: readonly Errno[] = []

const REQUEST_ERRORS: Readonly<Record<PlainFop, readonly Errno[]>> = {
  // ENODATA: the entry has no gfid.
  lookup: [...OBJECT, ENODATA],
  stat: OBJECT,
  fstat: OBJECT,
  access: [...OBJECT, EROFS],
  readlink: OBJECT,
  statfs: OBJECT,
  open: [...CHANGE, ENXIO],
  opendir: OBJECT,
  readdir: OBJECT,
  readdirp: OBJECT,
  readv: OBJECT,
  rchecksum: OBJECT,
  seek: [...OBJECT, ENXIO, EOPNOTSUPP],
  mknod: ENTRY,
  mkdir: ENTRY,
  symlink: ENTRY,
  create: ENTRY,
  link: ENTRY,
  unlink: ENTRY,
  rmdir: ENTRY,
  rename: ENTRY,
  writev: DATA,
  truncate: DATA,
  ftruncate: DATA,
  fallocate: DATA,
  discard: DATA,
  zerofill: DATA,
  copy_file_range: [...DATA, EXDEV],
  flush: ANY,
  fsync: SYNC,
  fsyncdir: SYNC,
  setattr: CHANGE,
  fsetattr: CHANGE,
  getxattr: XATTR_READ,
  fgetxattr: XATTR_READ,
  setxattr: XATTR_CHANGE,
  fsetxattr: XATTR_CHANGE,
  removexattr: XATTR_CHANGE,
  fremovexattr: XATTR_CHANGE,
  xattrop: [...CHANGE, E2BIG, ERANGE],
  fxattrop: [...CHANGE, E2BIG, ERANGE],
  lk: LOCK,
  inodelk: LOCK,
  finodelk: LOCK,
  entrylk: LOCK,
  fentrylk: LOCK,
  lease: LOCK,
  getactivelk: LOCK,
  setactivelk: LOCK,
  ipc: [...ANY, EOPNOTSUPP],
}

const OTHER_CAUSES: ReadonlyMap<Errno, Cause> = new Map([
  [Errno.ENOENT, 'absence'],
  [Errno.ESTALE, 'absence'],
  [Errno.ENOTCONN, 'connection'],
  [Errno.EBADF, 'connection'],
  [Errno.EBADFD, 'connection'],
  [Errno.ENOSPC, 'shortage'],
  [Errno.EDQUOT, 'shortage'],
  [Errno.ENOMEM, 'shortage'],
  [Errno.EMFILE, 'shortage'],
  [Errno.ENFILE, 'shortage'],
])

/** A brick's own system call counts as the fop of the same kind. */
export function causeOf(fop: PlainFop, errno: Errno): Cause {
  return REQUEST_ERRORS[fop].includes(errno) ? 'request' : (OTHER_CAUSES.get(errno) ?? 'disk')
}

/** True if another brick may succeed, so that a read should be sent to it. */
export function isBrickFault(fop: PlainFop, { errno }: Failure): boolean {
  return causeOf(fop, errno) !== 'request'
}

/** True if a write or sync that has failed like this may have left part of the data off the disk. */
export function mayLoseData(fop: PlainFop, { errno }: Failure): boolean {
  const cause = causeOf(fop, errno)
  return cause === 'disk' || cause === 'shortage'
}

/** True if the fop may or may not have been applied: the brick disconnected or failed midway. */
export function isOutcomeUnknown(fop: PlainFop, { errno }: Failure): boolean {
  return errno === Errno.ENOTCONN || causeOf(fop, errno) === 'disk'
}

/** True if `result`, that of a system call, is −errno of a failing disk. */
export function isDiskError(fop: PlainFop, result: unknown): result is number {
  return typeof result === 'number' && result < 0 && causeOf(fop, -result) === 'disk'
}
