/**
 * Verifies a cached layout before a new entry is placed by it. Bricks do this themselves for create
 * and mkdir (`withParentCheck`), but not for rename, link and symlink. After a fix-layout such an
 * entry would be on a subvolume where no other client looks for it.
 */

import {
  type Ctx,
  Dict,
  type Inode,
  inodeLoc,
  type Loc,
  type Reply,
  type Step,
  type Subvolume,
} from '@ashlar/core'
import { LAYOUT_BYTES, parseRange } from './layout.ts'
import { type Distribution, internalCtx } from './volume.ts'

/** The lookup that returns the directory's range on one subvolume. */
export function rangeLookup(volume: Distribution, directory: Inode): Step & { fop: 'lookup' } {
  const xdata = new Dict().setUint(volume.layoutKey, LAYOUT_BYTES)
  return { fop: 'lookup', args: { loc: inodeLoc(directory), xdata } }
}

/** True if the reply to `rangeLookup` shows that `name` no longer hashes to `child`. */
export function hashesElsewhere(
  volume: Distribution,
  name: string,
  child: Subvolume,
  reply: Reply<'lookup'>,
): boolean {
  const value = reply.ok ? reply.xdata?.getBytes(volume.layoutKey) : undefined
  const range = value === undefined ? undefined : parseRange(child.index, value)
  if (range === undefined) return false
  const hash = volume.names.hash(name)
  return range.start === range.stop || hash < range.start || hash > range.stop
}

/**
 * For a name that is locked on `hashed`. Under an outdated layout no lookup would find a linkto file there. Nor do the
 * locks of a directory heal and of an rmdir or rename exclude each other then, so the heal would recreate the name.
 */
export async function isLockMisplaced(
  volume: Distribution,
  ctx: Ctx,
  { parent, name }: Loc,
  hashed: Subvolume,
): Promise<boolean> {
  if (parent === undefined) return false
  const range = await hashed.lookup(internalCtx(ctx), rangeLookup(volume, parent).args)
  return hashesElsewhere(volume, name, hashed, range)
}
