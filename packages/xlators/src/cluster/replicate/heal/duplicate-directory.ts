/**
 * A brick that has lost a directory's gfid handle gets the directory a second time if it was renamed
 * meanwhile. The old one must not be renamed: it would take the handle, and the entry heal of the
 * new, empty one would find nothing to do.
 */

import type { Inode } from '@ashlar/core'
import { namesOn, type Place, placeByNames } from '../../shared/paths-on-brick.ts'
import type { Removal } from './tree-removal.ts'

/** True if the brick's handle of `inode` leads to another directory than `entry`. */
export async function isDuplicate(
  { set, ctx, on }: Removal,
  inode: Inode,
  entry: Place,
): Promise<boolean> {
  const child = set.child(on)
  const place = await placeByNames(child, ctx, inode, await namesOn(child, ctx, inode))
  return 'name' in place && (place.parent !== entry.parent || place.name !== entry.name)
}
