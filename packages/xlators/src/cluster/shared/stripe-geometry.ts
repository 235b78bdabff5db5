/**
 * Lets distribute give a linkto file the geometry of its striped file. A migration turns the linkto file into
 * the file, and clients cache the geometry by gfid, so a change of it would misplace their writes.
 */

import type { Ctx, Failure, Loc, Subvolume } from '@ashlar/core'

/** An xattr that stripe answers for a regular file, and a key in the xdata of a mknod. It reaches no brick. */
export const STRIPE_GEOMETRY = 'glusterfs.stripe-geometry'

/** Undefined unless `child` stripes the file. */
export async function geometryOn(
  child: Subvolume,
  ctx: Ctx,
  loc: Loc,
): Promise<{ readonly ok: true; readonly geometry: string | undefined } | Failure> {
  if (child.type !== 'cluster/stripe') return { ok: true, geometry: undefined }
  const reply = await child.getxattr(ctx, { loc, name: STRIPE_GEOMETRY })
  return reply.ok ? { ok: true, geometry: reply.dict.getString(STRIPE_GEOMETRY) } : reply
}
