/**
 * What the bricks' replies to one operation mean together. Pure, with a table of cases beside it.
 */

import { Errno, type Failure, failure, isUnanswered } from '@ashlar/core'
import {
  type ChildMask,
  has,
  indices,
  NO_CHILDREN,
  where,
  without,
} from '../../shared/child-mask.ts'
import { worstOf } from '../../shared/replies.ts'

export type Outcome =
  /** All answered, and all with the same refusal: nothing has changed anywhere. */
  | { readonly kind: 'refused'; readonly failure: Failure }
  /** Some did it, or it is not known who did. `failure` is what to answer when they are too few. */
  | {
      readonly kind: 'mixed'
      readonly done: ChildMask
      readonly failed: ChildMask
      readonly failure: Failure | undefined
    }

/** Judges the replies of `members`. */
export function judge(
  replies: readonly ({ readonly ok: true } | Failure | undefined)[],
  members: ChildMask,
): Outcome {
  const done = members & where(replies.length, index => replies[index]?.ok === true)
  if (done === members) return { kind: 'mixed', done, failed: NO_CHILDREN, failure: undefined }
  const failures: Failure[] = []
  for (const index of indices(members)) {
    const reply = replies[index] ?? failure(Errno.ENOTCONN)
    if (!reply.ok) failures.push(reply)
  }
  const worst = failures.length === 0 ? undefined : worstOf(failures)
  const alike = failures.every(each => each.errno === failures[0]?.errno)
  if (done === NO_CHILDREN && worst !== undefined && alike && !isUnanswered(worst)) {
    return { kind: 'refused', failure: worst }
  }
  return { kind: 'mixed', done, failed: without(members, done), failure: worst }
}

/** Members of which it is not known whether they have done it, or will: one that hangs may yet. */
export function undecided(
  replies: readonly ({ readonly ok: true } | Failure | undefined)[],
  members: ChildMask,
): ChildMask {
  return where(replies.length, index => {
    const reply = replies[index]
    return has(members, index) && (reply === undefined || (!reply.ok && isUnanswered(reply)))
  })
}

/**
 * Refusals that say what a copy has (names, objects, attributes): worth no more than the copy that says
 * it. Of a full disk or a missing permission any brick may speak.
 */
export const OF_CONTENT: ReadonlySet<Errno> = new Set([
  Errno.ENOENT,
  Errno.ENODATA,
  Errno.EEXIST,
  Errno.ESTALE,
  Errno.ENOTEMPTY,
])
