/**
 * Combines the bricks' replies to one fop into an outcome. Pure; outcome.test.ts has the cases.
 */

import { Errno, type Failure, failure, isOutcomeUnknown, type PlainFop } from '@ashlar/core'
import { type ChildMask, has, indices, NO_CHILDREN, where, without } from '@ashlar/formats'
import { reasonOf } from '../../shared/replies.ts'

export type Outcome =
  /** Every brick failed with the same errno: nothing has changed anywhere. */
  | { readonly kind: 'refused'; readonly failure: Failure }
  /**
   * The fop succeeded on some or all bricks, or may have. `failure` is the error to return if
   * `done` is no quorum.
   */
  | {
      readonly kind: 'attempted'
      readonly done: ChildMask
      readonly failed: ChildMask
      readonly failure: Failure | undefined
    }

/** Judges the replies of `members`. */
export function judge(
  fop: PlainFop,
  replies: readonly ({ readonly ok: true } | Failure | undefined)[],
  members: ChildMask,
): Outcome {
  const done = members & where(replies.length, index => replies[index]?.ok === true)
  if (done === members) return { kind: 'attempted', done, failed: NO_CHILDREN, failure: undefined }
  const failures: Failure[] = []
  for (const index of indices(members)) {
    const reply = replies[index] ?? failure(Errno.ENOTCONN)
    if (!reply.ok) failures.push(reply)
  }
  const worst = failures.length === 0 ? undefined : reasonOf(fop, failures)
  const alike = failures.every(each => each.errno === failures[0]?.errno)
  if (done === NO_CHILDREN && worst !== undefined && alike && !isOutcomeUnknown(fop, worst)) {
    return { kind: 'refused', failure: worst }
  }
  return { kind: 'attempted', done, failed: without(members, done), failure: worst }
}

/** Members on which the outcome is unknown: a hung brick may still run the fop. */
export function undecided(
  fop: PlainFop,
  replies: readonly ({ readonly ok: true } | Failure | undefined)[],
  members: ChildMask,
): ChildMask {
  return where(replies.length, index => {
    const reply = replies[index]
    return (
      has(members, index) && (reply === undefined || (!reply.ok && isOutcomeUnknown(fop, reply)))
    )
  })
}

/**
 * Errors that describe a replica's content (entries, inodes, xattrs), and so are only as reliable
 * as that replica. Errors such as ENOSPC or EACCES are valid from any brick.
 */
export const CONTENT_ERRORS: ReadonlySet<Errno> = new Set([
  Errno.ENOENT,
  Errno.ENODATA,
  Errno.EEXIST,
  Errno.ESTALE,
  Errno.ENOTEMPTY,
])
