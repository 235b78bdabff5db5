/**
 * Composes the reply of an entry operation. The directories and the inode each get their attributes
 * from their own good replicas, which can be on different bricks.
 */

import type { Ctx, Failure, Gfid, Iatt, Inode } from '@ashlar/core'
import { type ChildMask, first, NO_CHILDREN } from '@ashlar/formats'
import type { ReadSelector } from '../read-selector.ts'
import type { ReplicaSet } from '../replica-set.ts'
import type { EntryChange } from './entry-changelog.ts'

/** An entry change whose replies are `R`. */
export interface RepliedChange<R> extends EntryChange {
  /** The gfid of the inode whose attributes the reply carries. */
  readonly gfidOf: (reply: R) => Gfid | undefined
}

interface Replies<R> {
  readonly replies: readonly (R | Failure | undefined)[]
  /** The bricks on which the operation has succeeded. */
  readonly done: ChildMask
}

/** By change, the fields of a reply that describe its directory. A rename removes, then creates. */
const PARENT_FIELDS = [['preparent', 'postparent']]
const RENAME_FIELDS = [
  ['preoldparent', 'postoldparent'],
  ['prenewparent', 'postnewparent'],
]

/** Returns a promise only if some brick may have a stale replica. */
export function bestReply<R extends object>(
  set: ReplicaSet,
  selector: ReadSelector,
  ctx: Ctx,
  operation: RepliedChange<R>,
  { replies, done }: Replies<R>,
): R | Promise<R> {
  const { parent } = operation.changes[0] as { parent: Inode }
  if (done !== set.all || !selector.inSync.holds())
    return compose(set, selector, ctx, operation, { replies, done })
  return replies[selector.choose(set.dataBricks, parent, ctx)] as R
}

async function compose<R extends object>(
  set: ReplicaSet,
  selector: ReadSelector,
  ctx: Ctx,
  { changes, creates, gfidOf }: RepliedChange<R>,
  { replies, done }: Replies<R>,
): Promise<R> {
  const holders = done & set.dataBricks
  let reply = replies[first(holders === NO_CHILDREN ? done : holders)] as R
  const gfid = gfidOf(reply)
  if (gfid !== undefined && gfid !== creates?.gfid) {
    const { type } = (reply as { stat: Iatt }).stat
    reply = await set.withInode(gfid, type, async inode =>
      selector.reply<R>(ctx, inode, { replies, done, fields: ['stat'] }),
    )
  }
  const composed = { ...reply } as Record<string, unknown>
  for (const [at, fields] of ('preparent' in reply ? PARENT_FIELDS : RENAME_FIELDS).entries()) {
    const { parent } = (changes[at] ?? changes[0]) as { parent: Inode }
    const own = await selector.reply<R>(ctx, parent, { replies, done, fields })
    for (const field of fields) composed[field] = own[field as keyof R]
  }
  return composed as R
}
