/**
 * Veto: when an entry operation does not count though enough bricks have done it. Where one brick is enough for an
 * operation, as of two copies without a quorum, those that refused may know better, and to blame them would have a heal
 * throw away what was acknowledged. Where quorums overlap there is never one.
 */

import { type Ctx, Errno, type Failure, type Inode, type Step } from '@ashlar/core'
import { type ChildMask, NO_CHILDREN, without } from '../../shared/child-mask.ts'
import { succeeded, whose } from '../../shared/replies.ts'
import type { Copies } from '../copies.ts'
import type { ReplicaSet } from '../replica-set.ts'

/** An operation that some bricks have done and others have not. */
export interface Disputed {
  readonly step: Step
  /** The directories whose names it changes. */
  readonly directories: readonly Inode[]
  readonly replies: readonly ({ readonly ok: true } | Failure | undefined)[]
  /** Bricks that have missed names of these directories: what they say does not count. */
  readonly accused: ChildMask
}

/** True when the operation must fail, and nobody be blamed for it. */
export async function isVetoed(
  set: ReplicaSet,
  copies: Copies,
  ctx: Ctx,
  { step, directories, replies, accused }: Disputed,
): Promise<boolean> {
  const enoughSay = (says: (errno: Errno) => boolean): boolean =>
    set.hasQuorum(
      whose(replies, without(set.all, accused), reply => !reply.ok && says(reply.errno)),
    )
  if (enoughSay(errno => isInTheWay(step, errno))) return true
  if (!enoughSay(errno => errno === Errno.ESTALE || errno === Errno.ENOENT)) return false
  for (const directory of directories)
    if (await mayHaveMissedRemoval(copies, ctx, directory, succeeded(replies))) return true
  return false
}

/** The refusal of a brick that has something under the name, or in it, which others lack. */
function isInTheWay({ fop }: Step, errno: Errno): boolean {
  if (errno === Errno.ESTALE) return fop === 'rmdir'
  return errno === Errno.EEXIST || errno === Errno.EISDIR || errno === Errno.ENOTEMPTY
}

/** All of `holders` have missed names of a directory above this one, which others lack: it may be one that is gone. */
async function mayHaveMissedRemoval(
  copies: Copies,
  ctx: Ctx,
  directory: Inode,
  holders: ChildMask,
): Promise<boolean> {
  for (let above = directory.firstDentry; above !== undefined; above = above.parent.firstDentry) {
    const state = await copies.refresh(ctx, above.parent)
    if (!('ok' in state) && without(holders, state.accused) === NO_CHILDREN) return true
  }
  return false
}
