/**
 * Verifies a cached layout before a new entry is placed by it. Bricks do this themselves for create
 * and mkdir (`withParentCheck`), but not for rename, link and symlink. After a fix-layout such an
 * entry would be on a subvolume where no other client looks for it.
 */

import {
  type Ctx,
  Dict,
  type Failure,
  type Inode,
  inodeLoc,
  isGone,
  type Loc,
  type Reply,
  type Step,
  type Subvolume,
} from '@ashlar/core'
import { LAYOUT_BYTES, parseRange } from '../layout.ts'
import { type Distribution, internalCtx } from '../volume.ts'

/** The lookup that returns the directory's range on one subvolume. */
export function rangeLookup(volume: Distribution, directory: Inode): Step & { fop: 'lookup' } {
  const xdata = new Dict().setUint(volume.layoutKey, LAYOUT_BYTES)
  return { fop: 'lookup', args: { loc: inodeLoc(directory), xdata } }
}

/** Whether a name still hashes to the subvolume that the cached layout has chosen. A failure proves neither. */
export type Placement = 'current' | 'outdated' | Failure

/** Judges the reply to `rangeLookup`. If `child` lacks the directory, the caller's fop reports that. */
export function placementIn(
  volume: Distribution,
  name: string,
  child: Subvolume,
  reply: Reply<'lookup'>,
): Placement {
  if (!reply.ok && !isGone(reply)) return reply
  const value = reply.ok ? reply.xdata?.getBytes(volume.layoutKey) : undefined
  const range = value === undefined ? undefined : parseRange(child.index, value)
  if (range === undefined) return 'current'
  const hash = volume.names.hash(name)
  const isOutside = range.start === range.stop || hash < range.start || hash > range.stop
  return isOutside ? 'outdated' : 'current'
}

/**
 * Reads the parent's range on `hashed`. Under an outdated layout no lookup would find a new entry there. Nor do the
 * locks of a directory heal and of an rmdir or rename exclude each other then, so the heal would recreate the name.
 */
export async function placementOn(
  volume: Distribution,
  ctx: Ctx,
  { parent, name }: Loc,
  hashed: Subvolume,
): Promise<Placement> {
  if (volume.single || parent === undefined) return 'current'
  const range = await hashed.lookup(internalCtx(ctx), rangeLookup(volume, parent).args)
  return placementIn(volume, name, hashed, range)
}
