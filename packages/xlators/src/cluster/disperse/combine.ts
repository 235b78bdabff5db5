/** Pure functions that derive one result from the replies of several bricks. */

import { Errno, type Failure, failure, type Iatt, isGone, type StatReply } from '@ashlar/core'
import {
  type ChildMask,
  decodeState,
  first,
  type Geometry,
  groupBy,
  NO_CHILDREN,
  size,
} from '@ashlar/formats'
import { withLikeliestLinks } from '../shared/link-changes.ts'
import { failuresIn } from '../shared/replies.ts'

export type Replies<R> = readonly (R | Failure | undefined)[]
export interface Success {
  readonly ok: true
}

/** Successes match if `keyOf` does, failures if their errno does. ENOTCONN matches nothing. */
export function groupReplies<R extends Success>(
  replies: Replies<R>,
  members: ChildMask,
  keyOf: (reply: R) => string = () => '',
): ChildMask[] {
  return groupBy(members, index => {
    const reply = replies[index]
    if (reply === undefined) return undefined
    if (reply.ok) return keyOf(reply)
    if (reply.errno === Errno.ENOTCONN) return undefined
    return isGone(reply) ? Errno.ENOENT : reply.errno
  })
}

export interface Verdict<R> {
  readonly reply: R | Failure
  /** The bricks that returned it; none if too few agree. */
  readonly agreeing: ChildMask
}

/** One reply of `members`. A brick whose directory awaits its heal can report another link count after a change. */
export function replyOf<R extends Success>(replies: Replies<R>, members: ChildMask): R | Failure {
  const reply = replies[first(members)] as R | Failure
  if (!('poststat' in reply)) return reply
  const statOf = (index: number): Iatt => (replies[index] as R & { poststat: Iatt }).poststat
  return replies[first(withLikeliestLinks(members, statOf))] as R
}

/** Errors that explain a missing majority better than EIO. */
const CAUSES: ReadonlySet<Errno> = new Set([Errno.ENOSPC, Errno.EDQUOT, Errno.EROFS])

/**
 * The reply on which `dataCount` of `members` agree. That is a majority, so there is at most one.
 */
export function vote<R extends Success>(
  { dataCount }: Geometry,
  replies: Replies<R>,
  members: ChildMask,
  keyOf?: (reply: R) => string,
): Verdict<R> {
  const [agreeing = NO_CHILDREN] = groupReplies(replies, members, keyOf)
  if (size(agreeing) >= dataCount) {
    const reply = replyOf(replies, agreeing)
    if (reply.ok || !isGone(reply)) return { reply, agreeing }
    // ESTALE can mean that the name has another gfid now, which a stale brick reports as ENOENT.
    const [common = agreeing] = groupBy(agreeing, index => (replies[index] as Failure).errno)
    return { reply: replies[first(common)] as Failure, agreeing }
  }
  const failures = failuresIn(replies)
  const reached = replies.filter(reply => reply && (reply.ok || reply.errno !== Errno.ENOTCONN))
  const fallback = failure(reached.length < dataCount ? Errno.ENOTCONN : Errno.EIO)
  return { reply: failures.find(each => CAUSES.has(each.errno)) ?? fallback, agreeing: NO_CHILDREN }
}

/** One of the `members` with the most common attributes: a brick may have missed a hard link. */
export function typical(members: ChildMask, statOf: (index: number) => Iatt): number {
  const [common = members] = groupBy(members, index => {
    const { mode, uid, gid } = statOf(index)
    return `${mode} ${uid} ${gid}`
  })
  return first(withLikeliestLinks(common, statOf))
}

/** True if all of `bricks` report the same attributes and state, and none is being rebuilt. */
export function isUnanimous(
  set: Geometry,
  replies: Replies<StatReply>,
  bricks: ChildMask,
): boolean {
  const { reply, agreeing } = vote(set, replies, bricks, ({ stat, xdata }) => {
    const { version, size, healing } = decodeState(xdata)
    const { gfid, mode, uid, gid, nlink, mtime, mtimeNsec, ctime, ctimeNsec } = stat
    // Bricks stamp a change that carries no time themselves. Times must not depend on the choice.
    const times = [mtime, mtimeNsec, ctime, ctimeNsec]
    return [gfid, mode, uid, gid, nlink, times, version, size, healing].join()
  })
  if (agreeing !== bricks) return false
  // A brick that lacks the parent returns ESTALE, which must not stand for the others' ENOENT.
  if (!reply.ok) return replies.every(each => each?.ok !== false || each.errno === reply.errno)
  return !decodeState(reply.xdata).healing
}
