/** Helpers for the replies of several children, indexed by child. */

import {
  type Cause,
  causeOf,
  Errno,
  type Failure,
  failure,
  type PlainFop,
  type Reply,
  reportsLinkto,
} from '@ashlar/core'
import { type ChildMask, first, has, NO_CHILDREN, only, where } from '@ashlar/formats'

/** One inode's lookups, by child. */
export type Lookups = readonly (Reply<'lookup'> | undefined)[]

/** The error of a set without quorum, as in GlusterFS. */
export const NO_QUORUM: Failure = Object.freeze(failure(Errno.ENOTCONN))

/** The children whose reply is a success. */
export function succeeded(replies: readonly ({ readonly ok: boolean } | undefined)[]): ChildMask {
  return where(replies.length, index => replies[index]?.ok === true)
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

/** Like `worstOf`, but a failing or full disk does not hide why the other bricks have refused `fop`. */
export function reasonOf(fop: PlainFop, failures: readonly Failure[]): Failure {
  const causedBy = (...causes: Cause[]): Failure[] =>
    failures.filter(({ errno }) => causes.includes(causeOf(fop, errno)))
  const ranks = [causedBy('request', 'absence'), causedBy('shortage')]
  return worstOf(ranks.find(rank => rank.length > 0) ?? failures)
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

/**
 * The set's reply to an open that has succeeded on `opened`. Any brick's report of a linkto xattr counts, because
 * a stale brick can have the file as it was before it left this set.
 */
export function openReply(
  replies: readonly (Reply<'open'> | undefined)[],
  opened: ChildMask,
): Reply<'open'> {
  const reporting = whose(replies, opened, reply => reply.ok && reportsLinkto(reply))
  return replies[first(reporting || opened)] as Reply<'open'>
}
