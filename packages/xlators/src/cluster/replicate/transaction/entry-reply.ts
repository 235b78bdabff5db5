/**
 * Chooses the reply of an entry operation: that of a brick with good replicas of both the directory
 * and the inode.
 */

import type { Ctx, Failure, Gfid, Inode } from '@ashlar/core'
import { type ChildMask, first, NO_CHILDREN } from '@ashlar/formats'
import type { ReadSelector } from '../read-selector.ts'
import type { ReplicaSet } from '../replica-set.ts'
import type { EntryChange } from './entry-changelog.ts'

/** An entry change whose replies are `R`. */
export interface RepliedChange<R> extends EntryChange {
  /** The gfid of the inode whose attributes the reply carries. */
  readonly gfidOf: (reply: R) => Gfid | undefined
}

/**
 * Picks among the replies of `done`, which all succeeded. Returns a promise only if it needs an
 * inode refresh.
 */
export function bestReply<R>(
  set: ReplicaSet,
  selector: ReadSelector,
  ctx: Ctx,
  operation: RepliedChange<R>,
  { replies, done }: { replies: readonly (R | Failure | undefined)[]; done: ChildMask },
): R | Promise<R> {
  const { parent } = operation.changes[0] as { parent: Inode }
  let good = done & set.dataBricks
  if (good === NO_CHILDREN) good = done
  const narrowed = good & (selector.known(parent)?.data ?? good)
  if (narrowed !== NO_CHILDREN) good = narrowed
  const gfid = operation.gfidOf(replies[first(good)] as R)
  const object = gfid === undefined ? undefined : set.self.inodes.find(gfid)
  if (object === undefined) return replies[selector.choose(good, parent, ctx)] as R
  const known = selector.cachedReplyChild(ctx, object, good)
  if (known !== undefined) return replies[known] as R
  return selector.replyChild(ctx, object, good).then(index => replies[index] as R)
}
