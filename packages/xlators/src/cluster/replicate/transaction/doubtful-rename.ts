/**
 * A rename between two names of one file succeeds and keeps both. A stale replica can have such a target where the
 * others have none, and no heal would remove the source that it keeps.
 */

import { type EntryReply, Errno, type Failure, failure } from '@ashlar/core'
import { type ChildMask, has, without } from '@ashlar/formats'
import { succeeded } from '../../shared/replies.ts'
import type { ReplicaSet } from '../replica-set.ts'

/** Fails the rename of a file with hard links on the bricks `stale`, so that they are blamed for both names. */
export function withoutDoubtfulRenames<R extends { ok: true } & Partial<Pick<EntryReply, 'stat'>>>(
  set: ReplicaSet,
  replies: readonly (R | Failure | undefined)[],
  stale: ChildMask,
): readonly (R | Failure | undefined)[] {
  const hasLinks = replies.some(
    reply => reply?.ok === true && reply.stat?.isDirectory === false && reply.stat.nlink > 1,
  )
  const done = succeeded(replies)
  if (!hasLinks || !set.hasQuorum(without(done, stale))) return replies
  return replies.map((reply, index) => (has(done & stale, index) ? failure(Errno.ESTALE) : reply))
}
