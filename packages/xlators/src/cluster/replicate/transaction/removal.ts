/**
 * Removal: a directory goes together with the lock of what is in it, in one fop on each brick
 * (core/rmdir-terms.ts):
 *
 *   lock it without waiting ─▶ rmdir ─▶ unlock
 *
 * A brick where somebody else is at work in it stops at the lock, and one where somebody was meanwhile
 * finds something in it: the locks are not held on all bricks at one time. Others may have removed it by
 * then: they have to note that, and the rest is decided under locks that are waited for in their order.
 *
 * Only for sets whose quorums overlap. In others a file could be made in it on some bricks, and be acknowledged,
 * while it goes from the rest.
 */

import {
  type Ctx,
  Errno,
  type Failure,
  type FopArgs,
  type Inode,
  type Step,
  withRmdirTerms,
} from '@ashlar/core'
import { type Members, NOBODY } from '../members.ts'
import { type ReplicaSet, succeeded } from '../replica-set.ts'
import { whose } from './outcome.ts'
import { callStep } from './steps.ts'

/** What has come of it, by brick. */
export interface Removed<R> {
  readonly replies: readonly (R | Failure | undefined)[]
  readonly done: Members
  /** Bricks that did not give the lock; with others that have done it, also those that had names left. */
  readonly refused: Members
}

/** Asks all bricks to remove `directory`, which `args` name. */
export async function removeUnderLock<R extends { readonly ok: true }>(
  set: ReplicaSet,
  ctx: Ctx,
  directory: Inode,
  { loc, xflags, xdata }: FopArgs['rmdir'],
): Promise<Removed<R>> {
  const terms = { directory: directory.gfid, lockDomain: set.name }
  const step: Step = { fop: 'rmdir', args: { loc, xflags, xdata: withRmdirTerms(xdata, terms) } }
  const replies = await set.onAll(set.all, child => callStep<R>(child, ctx, step))
  const done = succeeded(replies)
  if (done === set.all) return { replies, done, refused: NOBODY }
  const saying = (errno: Errno): Members =>
    whose(replies, set.all, reply => !reply.ok && reply.errno === errno)
  const filled = done === NOBODY ? NOBODY : saying(Errno.ENOTEMPTY)
  return { replies, done, refused: saying(Errno.EAGAIN) | filled }
}

/** What came of a removal that was begun without waiting for anybody, and has to be gone on with. */
export type Begun<R> = Pick<Removed<R>, 'replies' | 'done'>

export const NOT_BEGUN: Begun<never> = { replies: [], done: NOBODY }
