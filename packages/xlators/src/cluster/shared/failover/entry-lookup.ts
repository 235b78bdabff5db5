/** Finds an entry on the bricks that are up, although they cannot serve its inode (`Ctx.entryOnly`). */

import { type Ctx, type FopArgs, type LookupReply, valueBytes } from '@ashlar/core'
import { OPEN_FD_COUNT } from '@ashlar/formats'
import type { ChildSet } from '../child-set.ts'

/** With the set-gid bit or alone, it marks a migration or a linkto file. */
const STICKY = 0o1000

/**
 * Undefined unless a quorum agrees on the gfid, and on all that distribute acts on. Such a quorum includes a
 * brick of each acknowledged change.
 */
export async function lookUpEntry(
  set: ChildSet,
  ctx: Ctx,
  args: FopArgs['lookup'],
): Promise<LookupReply | undefined> {
  if (!set.suffices(set.up)) return undefined
  const xdata = args.xdata?.clone()
  xdata?.delete('gfid-req')
  const replies = await set.onAll(set.up, child => child.lookup(ctx, { loc: args.loc, xdata }))
  const found = replies.filter(reply => reply !== undefined)
  if (!found.every(reply => reply.ok) || found.some(({ stat }) => stat.nlink === 0))
    return undefined
  const keys = [...(xdata?.keys() ?? [])].filter(key => key !== OPEN_FD_COUNT)
  if (new Set(found.map(reply => placementOf(reply, keys))).size > 1) return undefined
  return found.toSorted(
    ({ stat: a }, { stat: b }) => b.ctime - a.ctime || b.ctimeNsec - a.ctimeNsec,
  )[0]
}

/** Distribute copies a directory's owner and mode to other subvolumes. */
function placementOf({ stat, xdata }: LookupReply, keys: readonly string[]): string {
  const isPlain = stat.isRegular && (stat.mode & STICKY) === 0
  const values = keys
    .map(key => xdata?.get(key))
    .map(value => value && valueBytes(value)?.toString('hex'))
  return [stat.gfid, isPlain || [stat.mode, stat.uid, stat.gid], values].join()
}
