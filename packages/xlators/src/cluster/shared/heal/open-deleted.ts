/** A file that is deleted but open has no name, and needs its redundancy all the same. */

import { Dict, isGone, type Reply, UNLINKED_LOOKUP } from '@ashlar/core'

type Lookups = (Reply<'lookup'> | undefined)[]

/**
 * Looks an inode up by its gfid on several bricks. It finds a deleted, open file only if all of them have it without a name:
 * where one still has a name for it, the entry heal decides.
 */
export async function lookupEvenIfDeleted(
  xdata: Dict | undefined,
  lookup: (xdata: Dict | undefined) => Promise<Lookups>,
): Promise<Lookups> {
  const replies = await lookup(xdata)
  const isNameless = (reply: Reply<'lookup'>): boolean =>
    reply.ok ? reply.stat.isRegular && reply.stat.nlink === 0 : isGone(reply)
  if (
    replies.every(reply => reply?.ok !== false) ||
    !replies.every(reply => reply === undefined || isNameless(reply))
  )
    return replies
  const deleted = await lookup((xdata?.clone() ?? new Dict()).setUint(UNLINKED_LOOKUP, 1))
  return deleted.every(reply => reply?.ok !== false) ? deleted : replies
}
