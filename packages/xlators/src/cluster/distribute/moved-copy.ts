/**
 * A copy of a directory that has another name on one subvolume, since a rename was broken off: it is moved. Bricks of
 * ours do that when they are told to make the directory. GlusterFS's would make a second one with the same gfid, and
 * nobody would find what is in the first (`posix_mkdir`, xlators/storage/posix/src/posix-entry-ops.c).
 */

import {
  type Ctx,
  entryLoc,
  Errno,
  failure,
  type Loc,
  type Reply,
  S_IFDIR,
  type Subvolume,
} from '@ashlar/core'
import { directoryNames, placeByNames } from '../shared/paths-on-brick.ts'
import { isGone, namelessLoc, newInodeLoc } from './volume.ts'

/** Gives the copy on `on` of the directory `loc`, which has a gfid, that name. undefined: there is none. */
export async function moveCopy(
  ctx: Ctx,
  on: Subvolume,
  loc: Loc,
): Promise<Reply<'rename'> | undefined> {
  const { table } = loc.inode
  const directory = table.ref(table.link(table.create(), { gfid: loc.gfid, type: S_IFDIR }))
  try {
    const copy = await on.lookup(ctx, { loc: namelessLoc(loc, loc.gfid) })
    if (!copy.ok) return isGone(copy) ? undefined : copy
    const names = await directoryNames(on, ctx, directory)
    const old = await placeByNames(on, ctx, directory, names)
    if ('errno' in old) return old
    const target = loc.parent === undefined ? undefined : await directoryNames(on, ctx, loc.parent)
    // GlusterFS's brick loses sight of a directory that it is to move into itself.
    if (target === undefined || names?.every((name, depth) => target[depth] === name) !== false)
      return failure(Errno.EIO)
    const parent = table.obtain(old.parent)
    return await on.rename(ctx, {
      oldloc: entryLoc(parent, old.name, directory),
      newloc: newInodeLoc(loc),
    })
  } finally {
    table.unref(directory)
  }
}
