/**
 * Removal: a directory goes together with the lock of what is in it, in one message to each brick:
 *
 *   lock it without waiting ─▶ rmdir ─▶ unlock
 *
 * A brick where somebody else is at work in it stops at the lock, and one where somebody was meanwhile
 * finds something in it: the locks are not held on all bricks at one time. Others may have removed it by
 * then: they have to note that, and the rest is decided under locks that are waited for in their order.
 */

import { type Ctx, Errno, type Failure, type Inode, type Reply, type Step } from '@ashlar/core'
import { type Members, NOBODY, without } from '../members.ts'
import { internalCtx, type ReplicaSet, succeeded } from '../replica-set.ts'
import { gfidLoc, lockStep, type LockRequest, unlockAll } from './lock-calls.ts'
import { whose } from './outcome.ts'

/** What has come of it, by brick. */
export interface Removed<R> {
  readonly replies: readonly (R | Failure | undefined)[]
  readonly done: Members
  /** Bricks that did not give the lock; with others that have done it, also those that had names left. */
  readonly refused: Members
}

/** `step` removes `directory`. All bricks are asked. */
export async function removeUnderLock<R extends { readonly ok: true }>(
  set: ReplicaSet,
  ctx: Ctx,
  directory: Inode,
  step: Step,
): Promise<Removed<R>> {
  const owner = internalCtx(ctx, set.nextOwner())
  const request: LockRequest = {
    kind: 'entry',
    loc: gfidLoc(directory),
    name: undefined,
    guards: true,
  }
  const steps = [
    lockStep(set.name, owner, request, 'try'),
    step,
    lockStep(set.name, owner, request, 'unlock'),
  ]
  const answers = await set.onAll(set.all, child => child.compound(ctx, { steps }))
  const replies = answers.map(answer => removalIn<R>(answer))
  const done = succeeded(replies)
  if (done === set.all) return { replies, done, refused: NOBODY }
  const unlocked = whose(answers, set.all, answer => answer.ok && answer.replies.length < 2)
  const filled = whose(
    replies,
    set.all,
    reply => !reply.ok && (reply as Failure).errno === Errno.ENOTEMPTY,
  )
  const refused = done === NOBODY ? unlocked : unlocked | filled
  const locked = whose(answers, set.all, answer => answer.ok && answer.replies.length > 1)
  unlockAll(set, without(locked, done), owner, [request])
  return { replies, done, refused }
}

/** The rmdir's own reply, or why it was not come to. */
function removalIn<R>(answer: Reply<'compound'> | undefined): R | Failure | undefined {
  if (answer === undefined || !answer.ok) return answer
  return answer.replies[answer.replies.length < 2 ? 0 : 1] as R | Failure
}

/** What came of a removal that was begun without waiting for anybody, and has to be gone on with. */
export type Begun<R> = Pick<Removed<R>, 'replies' | 'done'>

export const NOT_BEGUN: Begun<never> = { replies: [], done: NOBODY }
