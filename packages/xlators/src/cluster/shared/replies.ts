/** Helpers for the replies of several children, indexed by child. */

import { Errno, type Failure, failure } from '@ashlar/core'
import { type ChildMask, has, NO_CHILDREN, only, where } from '@ashlar/formats'

/** The error of a set without quorum, as in GlusterFS. */
export const NO_QUORUM: Failure = Object.freeze(failure(Errno.ENOTCONN))

/** The children whose reply is a success. */
export function succeeded(replies: readonly ({ readonly ok: boolean } | undefined)[]): ChildMask {
  return where(replies.length, index => replies[index]?.ok === true)
}

/** The brick does not have the inode or entry. */
export function isGone({ errno }: Failure): boolean {
  return errno === Errno.ENOENT || errno === Errno.ESTALE
}

/** Errors that describe the request or the object, so that every good brick would return them. */
const REQUEST_ERRORS: ReadonlySet<Errno> = new Set([
  Errno.E2BIG,
  Errno.EACCES,
  Errno.EAGAIN,
  Errno.EINTR,
  Errno.EINVAL,
  Errno.EISDIR,
  Errno.ENAMETOOLONG,
  Errno.ENODATA,
  Errno.ENOSYS,
  Errno.ENOTDIR,
  Errno.ENXIO,
  Errno.EOPNOTSUPP,
  Errno.EOVERFLOW,
  Errno.EPERM,
  Errno.ERANGE,
])

/**
 * True if a read should be retried on another brick. Failing disks and servers return many errors
 * besides EIO, such as EUCLEAN, EBADMSG, EROFS and EMFILE.
 */
export function isBrickFault({ errno }: Failure): boolean {
  return !REQUEST_ERRORS.has(errno)
}

/** The failures among the replies. */
export function failuresIn(replies: readonly ({ readonly ok: boolean } | undefined)[]): Failure[] {
  return replies.filter((reply): reply is Failure => reply?.ok === false)
}

/** Most informative first (xlators/cluster/afr/src/afr-common.c). */
const ERRNO_PRIORITY: readonly Errno[] = [Errno.ENODATA, Errno.ENOENT, Errno.ESTALE, Errno.ENOSPC]

/** The most informative failure; ENOTCONN if there is none. */
export function worstOf(failures: readonly Failure[]): Failure {
  for (const errno of ERRNO_PRIORITY) {
    const found = failures.find(each => each.errno === errno)
    if (found !== undefined) return found
  }
  return (
    failures.find(each => each.errno !== Errno.ENOTCONN) ?? failures[0] ?? failure(Errno.ENOTCONN)
  )
}

/** The members that satisfy a test of their reply. */
export function whose<R>(
  replies: readonly (R | undefined)[],
  members: ChildMask,
  test: (reply: R) => boolean,
): ChildMask {
  let found = NO_CHILDREN
  for (const [index, reply] of replies.entries()) {
    if (reply !== undefined && has(members, index) && test(reply)) found |= only(index)
  }
  return found
}
