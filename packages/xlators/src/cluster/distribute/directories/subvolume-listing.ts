/**
 * Lists a directory on one subvolume, including the linkto files and subdirectories that
 * distribute's readdir hides.
 */

import {
  type Ctx,
  Dict,
  type DirentPlus,
  Errno,
  type Failure,
  failure,
  type Gfid,
  type Inode,
  inodeLoc,
  isGone,
  listDirectory,
  type Loc,
  type Subvolume,
} from '@ashlar/core'
import { LINKTO_BYTES_MAX } from '../linkto.ts'
import { type Distribution, internalCtx } from '../volume.ts'

type Pages = AsyncGenerator<readonly DirentPlus[] | Failure, void>

/** Yields the entries page by page, without `.` and `..`. A failure is the last value. */
export function listSubvolume(
  { self, linktoKey }: Distribution,
  ctx: Ctx,
  { child, loc }: { readonly child: Subvolume; readonly loc: Loc },
): Pages {
  const xdata = new Dict().setUint(linktoKey, LINKTO_BYTES_MAX)
  return listDirectory({ self, child, ctx, loc, plus: true, xdata }) as Pages
}

/** The first page of a directory on one subvolume; empty if the directory is missing there. */
export async function firstEntries(
  volume: Distribution,
  ctx: Ctx,
  inode: Inode,
  child: Subvolume,
): Promise<readonly DirentPlus[] | Failure> {
  for await (const entries of listSubvolume(volume, internalCtx(ctx), {
    child,
    loc: inodeLoc(inode),
  }))
    return 'ok' in entries && isGone(entries) ? [] : entries
  return []
}

/** Returns ENOTEMPTY if the directory to be replaced has entries on any subvolume. */
export async function isOccupied(
  volume: Distribution,
  ctx: Ctx,
  gfid: Gfid,
): Promise<Failure | undefined> {
  const inode = volume.self.inodes.obtain(gfid)
  const copies = await Promise.all(
    volume.children.map(child => firstEntries(volume, ctx, inode, child)),
  )
  const refused = copies.find(copy => 'ok' in copy)
  if (refused !== undefined) return refused
  return copies.some(copy => 'length' in copy && copy.length > 0)
    ? failure(Errno.ENOTEMPTY)
    : undefined
}
