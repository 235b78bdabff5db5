/**
 * What the bricks' replies to one operation mean together. Pure, with a table of cases beside it.
 */

import { Errno, type Failure, failure, isUnanswered } from '@ashlar/core'
import { has, indices, type Members, NOBODY, only, where, without } from '../members.ts'

export type Outcome =
  /** All answered, and all with the same refusal: nothing has changed anywhere. */
  | { readonly kind: 'refused'; readonly failure: Failure }
  /** Some did it, or it is not known who did. `failure` is what to answer when they are too few. */
  | {
      readonly kind: 'mixed'
      readonly done: Members
      readonly failed: Members
      readonly failure: Failure | undefined
    }

/** Judges the replies of `members`. */
export function judge(
  replies: readonly ({ readonly ok: true } | Failure | undefined)[],
  members: Members,
): Outcome {
  const done = members & where(replies.length, index => replies[index]?.ok === true)
  if (done === members) return { kind: 'mixed', done, failed: NOBODY, failure: undefined }
  const failures: Failure[] = []
  for (const index of indices(members)) {
    const reply = replies[index] ?? failure(Errno.ENOTCONN)
    if (!reply.ok) failures.push(reply)
  }
  const worst = failures.length === 0 ? undefined : worstOf(failures)
  const alike = failures.every(each => each.errno === failures[0]?.errno)
  if (done === NOBODY && worst !== undefined && alike && !isUnanswered(worst)) {
    return { kind: 'refused', failure: worst }
  }
  return { kind: 'mixed', done, failed: without(members, done), failure: worst }
}

/** Members of which it is not known whether they have done it, or will: one that hangs may yet. */
export function undecided(
  replies: readonly ({ readonly ok: true } | Failure | undefined)[],
  members: Members,
): Members {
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

/** The failures among replies; a brick that was not asked, or whose answer was lost, has none. */
export function failuresIn(replies: readonly ({ readonly ok: boolean } | undefined)[]): Failure[] {
  return replies.filter((reply): reply is Failure => reply?.ok === false)
}

/** What says most first (xlators/cluster/afr/src/afr-common.c). */
const TELLING: readonly Errno[] = [Errno.ENODATA, Errno.ENOENT, Errno.ESTALE, Errno.ENOSPC]

/** Of several failures the one that says most; ENOTCONN of none, as nobody answered. */
export function worstOf(failures: readonly Failure[]): Failure {
  for (const errno of TELLING) {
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
  members: Members,
  test: (reply: R) => boolean,
): Members {
  let found = NOBODY
  for (const [index, reply] of replies.entries()) {
    if (reply !== undefined && has(members, index) && test(reply)) found |= only(index)
  }
  return found
}
