/** A data fop as the eager lock runs it, and the handling of short writes. */

import {
  Errno,
  type Failure,
  failure,
  type Iatt,
  type PlainFop,
  type Reply,
  type Step,
} from '@ashlar/core'
import type { ChildMask } from '@ashlar/formats'
import type { RangeClaim } from '../../shared/claims.ts'

/** One operation on a file's data. */
export interface DataOperation<R> {
  readonly range: RangeClaim
  /** The fop to send to brick `index`. */
  readonly step: (index: number) => Step
  /**
   * The bytes that a reply reports as written. A brick that wrote fewer than another has failed.
   */
  readonly done: (reply: R, index: number) => number
  /** An unstable write: its data may not be on disk when it is acknowledged. */
  readonly unstable: boolean
  /** Not idempotent: it must not run twice on a brick. */
  readonly once: boolean
  /** A brick may have applied a part of it before any error, so equal errors do not imply equal replicas. */
  readonly failsMidway?: boolean
  readonly followUp?: FollowUp | undefined
  /** Runs when `members` hold the lock, before anything is sent. A failure cancels the operation. It must wait for no lock. */
  readonly admit?: (members: ChildMask) => Promise<Failure | undefined>
}

/**
 * Steps of another transaction, which follow the fop in the compound that acquires the lock. They are
 * sent at most once, and only if all bricks take part.
 */
export interface FollowUp {
  readonly steps: readonly Step[]
  /** By brick, the replies of those steps that ran. Called before any wait for a lock. */
  replied(replies: readonly (readonly Reply<PlainFop>[])[]): void
}

/** The bytes that an operation has changed, given its replies. An append learns its offset from those. */
export function changedRange<R>(
  { range, once }: DataOperation<R>,
  replies: readonly ({ readonly ok: boolean; readonly prestat?: Iatt } | undefined)[],
): RangeClaim {
  if (!once) return range
  return { ...range, start: Math.max(0, ...replies.map(reply => reply?.prestat?.size ?? 0)) }
}

/** Turns a write that is shorter than the longest one into ENOSPC. */
export function shortAsFailures<R extends { readonly ok: true }>(
  operation: DataOperation<R>,
  replies: readonly (R | Failure | undefined)[],
): (R | Failure | undefined)[] {
  let best = 0
  for (const [index, reply] of replies.entries()) {
    if (reply?.ok === true) best = Math.max(best, operation.done(reply, index))
  }
  return replies.map((reply, index) =>
    reply?.ok === true && operation.done(reply, index) < best ? failure(Errno.ENOSPC) : reply,
  )
}
