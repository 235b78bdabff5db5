/**
 * Internal fops: those that a translator sends on its own behalf. They are flagged in xdata, as in
 * GlusterFS (libglusterfs glusterfs.h, `GLUSTERFS_INTERNAL_FOP_KEY`).
 */

import { Dict } from '../base/dict.ts'
import type { Ctx } from './fops.ts'

/** The key in a request's xdata. */
export const INTERNAL_FOP = 'glusterfs-internal-fop'

/** Adds the flag to `xdata`. */
export function internalFop(xdata = new Dict()): Dict {
  return xdata.setString(INTERNAL_FOP, 'yes')
}

/** True for a fop of a daemon or a translator rather than of a user. */
export function isInternal(ctx: Ctx, xdata: Dict | undefined): boolean {
  return ctx.pid < 0 || xdata?.has(INTERNAL_FOP) === true
}
