/** Whose reply an entry operation is answered with: that of a brick whose copies, of directory and object, are good. */

import type { Ctx, Failure, Gfid, Inode } from '@ashlar/core'
import { type ChildMask, first, NO_CHILDREN } from '../../shared/child-mask.ts'
import type { Copies } from '../copies.ts'
import type { ReplicaSet } from '../replica-set.ts'
import type { NamesChange } from './entry-marks.ts'

/** A change of names whose replies are `R`. */
export interface Answered<R> extends NamesChange {
  /** The object whose attributes the reply shows. */
  readonly shown: (reply: R) => Gfid | undefined
}

/** Of the replies of `done`, which have all succeeded. A promise only when bricks have to be asked who is good. */
export function bestReply<R>(
  set: ReplicaSet,
  copies: Copies,
  ctx: Ctx,
  operation: Answered<R>,
  { replies, done }: { replies: readonly (R | Failure | undefined)[]; done: ChildMask },
): R | Promise<R> {
  const { parent } = operation.changes[0] as { parent: Inode }
  let good = done & set.dataBricks
  if (good === NO_CHILDREN) good = done
  const narrowed = good & (copies.known(parent)?.data ?? good)
  if (narrowed !== NO_CHILDREN) good = narrowed
  const gfid = operation.shown(replies[first(good)] as R)
  const object = gfid === undefined ? undefined : set.self.inodes.find(gfid)
  if (object === undefined) return replies[copies.choose(good, parent, ctx)] as R
  const known = copies.knownTeller(ctx, object, good)
  if (known !== undefined) return replies[known] as R
  return copies.teller(ctx, object, good).then(index => replies[index] as R)
}
