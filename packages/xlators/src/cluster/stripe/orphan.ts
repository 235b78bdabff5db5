/** Removes the piece that an interrupted creation has left, when the same gfid is created again. */

import {
  type Ctx,
  Dict,
  entryLoc,
  type Gfid,
  S_IFDIR,
  S_IFREG,
  type Subvolume,
  UNLINK_GFID,
} from '@ashlar/core'
import { directoryNames, placeByNames } from '../shared/paths-on-brick.ts'
import { asRoot, isAbsent, type StripeSet } from './stripe-set.ts'

/**
 * Geo-replication and rebalance repeat a creation with its gfid, which the piece would occupy for
 * good. No file has the piece if the first child lacks the gfid. Returns true if it was removed.
 */
export async function removeOrphan(
  set: StripeSet,
  caller: Ctx,
  child: Subvolume,
  gfid: Gfid,
): Promise<boolean> {
  const { inodes } = set.self
  const ctx = asRoot(caller)
  if (!isAbsent(await set.first.lookup(ctx, { loc: set.gfidLoc(gfid) }))) return false
  const piece = inodes.ref(inodes.link(inodes.create(), { gfid, type: S_IFREG }))
  const place = await placeByNames(child, ctx, piece, await directoryNames(child, ctx, piece))
  let removed = false
  if (!('ok' in place)) {
    const parent = inodes.ref(inodes.link(inodes.create(), { gfid: place.parent, type: S_IFDIR }))
    const xdata = new Dict().setGfid(UNLINK_GFID, gfid)
    const loc = entryLoc(parent, place.name, piece)
    removed = (await child.unlink(ctx, { loc, xflags: 0, xdata })).ok
    inodes.unref(parent)
  }
  inodes.unref(piece)
  return removed
}
