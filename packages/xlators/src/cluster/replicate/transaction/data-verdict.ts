/**
 * What follows from the replies to a change of data: the blame, the dirty state and the errno. Pure.
 *
 * Invariants, which data-verdict.test.ts checks for all cases:
 *
 * - A change is acknowledged only if a quorum with a good replica has it, and then every brick that
 *   has failed it is blamed.
 * - A change that fails blames no brick, and leaves the file dirty.
 */

import { Errno, type Failure, failure } from '@ashlar/core'
import { type ChildMask, NO_CHILDREN } from '@ashlar/formats'
import { failuresIn, NO_QUORUM, reasonOf } from '../../shared/replies.ts'
import { deletedByMajority, type Quorum } from './lock-calls.ts'
import { CONTENT_ERRORS } from './outcome.ts'

type Replies = readonly ({ readonly ok: boolean } | undefined)[]

export interface Attempt {
  readonly replies: Replies
  readonly done: ChildMask
  readonly failed: ChildMask
  /** `overruled`: a good replica has refused the change, and has blamed the bricks `done`. */
  readonly sources: 'good' | 'stale' | 'overruled'
}

export interface Verdict {
  /** The bricks that no longer match the others. They get no further fop under the lock. */
  readonly excluded: ChildMask
  /** The bricks whose blame a quorum must record before the acknowledgement. */
  readonly blamed: ChildMask
  /** If there is one, no post-op may follow. */
  readonly failure: Failure | undefined
}

export function verdictOn(set: Quorum, { replies, done, failed, sources }: Attempt): Verdict {
  if (sources === 'overruled')
    return { excluded: done, blamed: NO_CHILDREN, failure: failure(Errno.EROFS) }
  if (sources === 'good' && set.hasQuorum(done))
    return { excluded: failed, blamed: failed, failure: undefined }
  return { excluded: failed, blamed: NO_CHILDREN, failure: quorumError(set, done, replies) }
}

/**
 * The error when `done` is no quorum. ENOENT or ESTALE is returned only if a majority says so:
 * fewer bricks may just have missed the create.
 */
export function quorumError(set: Quorum, done: ChildMask, replies: Replies): Failure {
  const said = reasonOf('writev', failuresIn(replies))
  if (done === NO_CHILDREN || !CONTENT_ERRORS.has(said.errno)) return said
  const failures = replies.map(reply => (reply?.ok === false ? (reply as Failure) : undefined))
  return deletedByMajority(set, done, failures) ?? NO_QUORUM
}
