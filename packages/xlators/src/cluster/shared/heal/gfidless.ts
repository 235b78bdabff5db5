/** Entries without a gfid, which a crash during a create leaves on a brick. */

import {
  type Ctx,
  Errno,
  failure,
  type Iatt,
  type Loc,
  type Reply,
  type Subvolume,
} from '@ashlar/core'

/** In the xdata of a lookup: such an entry is returned with the null gfid, instead of ENODATA. */
export const GFIDLESS_LOOKUP = 'gfidless-lookup'

/** Removes an object unless it has entries or data. */
export async function removeEmpty(
  child: Subvolume,
  ctx: Ctx,
  loc: Loc,
  stat: Iatt,
): Promise<Reply<'unlink' | 'rmdir'>> {
  if (stat.isDirectory) return child.rmdir(ctx, { loc, xflags: 0 })
  const hasData = stat.isRegular && stat.size > 0
  return hasData ? failure(Errno.ENOTEMPTY) : child.unlink(ctx, { loc, xflags: 0 })
}
