/**
 * Conditional renames. The protocol's rename has no flags, so Ashlar passes conditions in xdata.
 * Ashlar bricks check them atomically with the rename. GlusterFS bricks ignore them, which leaves
 * only the client's racy lookup beforehand.
 */

import { Dict } from '../base/dict.ts'
import { CONDITION, extensionKey } from '../base/extension-keys.ts'
import type { FopArgs } from '../fops/fops.ts'
import type { Gfid } from '../base/gfid.ts'

export const RENAME_NOREPLACE_KEY = extensionKey('rename-noreplace', CONDITION)
export const RENAME_GFID = extensionKey('rename-gfid', CONDITION)

/** Returns xdata for RENAME_NOREPLACE: the rename fails with EEXIST if the target exists. */
export function exclusiveXdata(xdata?: Dict): Dict {
  return (xdata?.clone() ?? new Dict()).setUint(RENAME_NOREPLACE_KEY, 1)
}

export function isExclusive({ xdata }: FopArgs['rename']): boolean {
  return xdata?.has(RENAME_NOREPLACE_KEY) === true
}

/** Adds a condition: the rename fails with ESTALE unless the source has this gfid. */
export function renameOnly(args: FopArgs['rename'], gfid: Gfid): FopArgs['rename'] {
  return { ...args, xdata: (args.xdata?.clone() ?? new Dict()).setGfid(RENAME_GFID, gfid) }
}

/** True if the rename expects a gfid other than `gfid`. */
export function isOther({ xdata }: FopArgs['rename'], gfid: Gfid): boolean {
  const meant = xdata?.getGfid(RENAME_GFID)
  return meant !== undefined && meant !== gfid
}
