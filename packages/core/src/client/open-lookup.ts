/** Finds an open file by its gfid, for a graph that does not know it yet. */

import { Dict } from '../base/dict.ts'
import { Errno, isGone } from '../base/errno.ts'
import { causeOf } from '../fops/error-causes.ts'
import { UNLINKED_LOOKUP } from '../fops/fd.ts'
import type { Ctx, Failure, FopArgs, Fops, Reply } from '../fops/fops.ts'

/** Prefers a file that has a name. ENOTCONN can come from a subvolume that never had the file. */
export async function lookUpOpenFile(
  on: Pick<Fops, 'lookup'>,
  ctx: Ctx,
  args: FopArgs['lookup'],
): Promise<Reply<'lookup'>> {
  const named = await on.lookup(ctx, args)
  if (named.ok || !(isGone(named) || named.errno === Errno.ENOTCONN)) return named
  return on.lookup(ctx, { loc: args.loc, xdata: reopenXdata() })
}

/** Marks a lookup or an open of a file that a program has open already, and that therefore exists without a name. */
export function reopenXdata(): Dict {
  return new Dict().setUint(UNLINKED_LOOKUP, 1)
}

/**
 * True if a failed reopen may succeed later. Only a file that is gone, or that the bricks refuse to
 * this client, is lost. EIO also comes from a set whose current bricks are down.
 */
export function mayReopenLater({ errno }: Failure): boolean {
  if (errno === Errno.EAGAIN || errno === Errno.EINTR || errno === Errno.EBUSY) return true
  const cause = causeOf('open', errno)
  return cause !== 'request' && cause !== 'absence'
}
