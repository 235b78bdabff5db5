/**
 * Veto: fails an entry operation although it succeeded on enough bricks. Where one brick is enough,
 * as in replica 2 without a quorum, the brick that failed may be the up-to-date one, and blaming it
 * would make self-heal discard acknowledged changes. Where quorums overlap there is never a veto.
 */

import { type Ctx, Errno, type Failure, type Inode, type Step } from '@ashlar/core'
import { type ChildMask, NO_CHILDREN, without } from '@ashlar/formats'
import { succeeded, whose } from '../../shared/replies.ts'
import type { ReadSelector } from '../read-selector.ts'
import type { ReplicaSet } from '../replica-set.ts'

/** An operation that succeeded on some bricks and failed on others. */
export interface Disputed {
  readonly step: Step
  /** The parents whose entries it changes. */
  readonly directories: readonly Inode[]
  readonly replies: readonly ({ readonly ok: true } | Failure | undefined)[]
  /** Bricks that are blamed for the entries of these parents; their errors are ignored. */
  readonly accused: ChildMask
}

/** True if the operation must fail without blaming any brick. */
export async function isVetoed(
  set: ReplicaSet,
  selector: ReadSelector,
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
    if (await mayHaveMissedRemoval(selector, ctx, directory, succeeded(replies))) return true
  return false
}

/**
 * True for the error of a brick that has a conflicting entry, or a non-empty directory, which the
 * others lack.
 */
function isInTheWay({ fop }: Step, errno: Errno): boolean {
  if (errno === Errno.ESTALE) return fop === 'rmdir'
  return errno === Errno.EEXIST || errno === Errno.EISDIR || errno === Errno.ENOTEMPTY
}

/**
 * True if all `holders` are blamed for the entries of an ancestor. The directory, which the other
 * bricks lack, may then have been deleted.
 */
async function mayHaveMissedRemoval(
  selector: ReadSelector,
  ctx: Ctx,
  directory: Inode,
  holders: ChildMask,
): Promise<boolean> {
  for (let above = directory.firstDentry; above !== undefined; above = above.parent.firstDentry) {
    const state = await selector.refresh(ctx, above.parent)
    if (!('ok' in state) && without(holders, state.accused) === NO_CHILDREN) return true
  }
  return false
}
