/** A file that is deleted but open has no name, and needs its redundancy all the same. */

import { Dict, type Reply, UNLINKED_LOOKUP } from '@ashlar/core'
import { isGone } from '../replies.ts'

type Lookups = (Reply<'lookup'> | undefined)[]

/**
 * Looks an inode up by its gfid on several bricks. It finds a deleted, open file only if all of them have it so:
 * where one still has a name for it, the entry heal decides.
 */
export async function lookupEvenIfDeleted(
  xdata: Dict | undefined,
  lookup: (xdata: Dict | undefined) => Promise<Lookups>,
): Promise<Lookups> {
  const replies = await lookup(xdata)
  if (!replies.every(reply => reply === undefined || (!reply.ok && isGone(reply)))) return replies
  const deleted = await lookup((xdata?.clone() ?? new Dict()).setUint(UNLINKED_LOOKUP, 1))
  return deleted.every(reply => reply?.ok !== false) ? deleted : replies
}
