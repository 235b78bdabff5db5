/**
 * Terms of a rename. The protocol has no flags for renames; keys of ours in the request's xdata say them.
 * Our bricks judge them in the same stroke as they would rename; GlusterFS's do not know the keys, and there
 * the look before it is all there is.
 */

import { Dict } from './dict.ts'
import type { FopArgs } from './fops.ts'
import type { Gfid } from './gfid.ts'

export const RENAME_NOREPLACE_KEY = 'ashlar.rename-noreplace'
export const RENAME_GFID = 'ashlar.rename-gfid'

/** xdata of a rename that must not replace anything (RENAME_NOREPLACE): else EEXIST. */
export function exclusiveXdata(xdata?: Dict): Dict {
  return (xdata?.clone() ?? new Dict()).setUint(RENAME_NOREPLACE_KEY, 1)
}

export function isExclusive({ xdata }: FopArgs['rename']): boolean {
  return xdata?.has(RENAME_NOREPLACE_KEY) === true
}

/** The same rename, of this object only: ESTALE when another has taken its name. */
export function renameOnly(args: FopArgs['rename'], gfid: Gfid): FopArgs['rename'] {
  return { ...args, xdata: (args.xdata?.clone() ?? new Dict()).setGfid(RENAME_GFID, gfid) }
}

/** True when the name has gone to another object than the one that is to be renamed. */
export function isOther({ xdata }: FopArgs['rename'], gfid: Gfid): boolean {
  const meant = xdata?.getGfid(RENAME_GFID)
  return meant !== undefined && meant !== gfid
}
