/**
 * Heals a directory that still has another name on one subvolume after an interrupted rename, by
 * renaming it there. An Ashlar brick does that itself on mkdir. A GlusterFS brick would create a
 * second directory with the same gfid, and the entries of the first would be unreachable
 * (`posix_mkdir`, xlators/storage/posix/src/posix-entry-ops.c).
 */

import {
  type Ctx,
  entryLoc,
  Errno,
  failure,
  isGone,
  type Loc,
  type Reply,
  S_IFDIR,
  type Subvolume,
} from '@ashlar/core'
import { directoryNames, placeByNames } from '../../shared/paths-on-brick.ts'
import { namelessLoc, newInodeLoc } from '../volume.ts'

/**
 * Renames the directory with the gfid of `loc` to that name on `on`. Returns undefined if `on` does
 * not have it.
 */
export async function moveDirectoryOn(
  ctx: Ctx,
  on: Subvolume,
  loc: Loc,
): Promise<Reply<'rename'> | undefined> {
  const { table } = loc.inode
  using directory = table.ref(table.link(table.create(), { gfid: loc.gfid, type: S_IFDIR }))
  const copy = await on.lookup(ctx, { loc: namelessLoc(loc, loc.gfid) })
  if (!copy.ok) return isGone(copy) ? undefined : copy
  const names = await directoryNames(on, ctx, directory)
  const old = await placeByNames(on, ctx, directory, names)
  if ('errno' in old) return old
  const target = loc.parent === undefined ? undefined : await directoryNames(on, ctx, loc.parent)
  // A GlusterFS brick loses the gfid handle of a directory that it is asked to move into itself.
  if (target === undefined || names?.every((name, depth) => target[depth] === name) !== false)
    return failure(Errno.EIO)
  const parent = table.obtain(old.parent)
  return await on.rename(ctx, {
    oldloc: entryLoc(parent, old.name, directory),
    newloc: newInodeLoc(loc),
  })
}
