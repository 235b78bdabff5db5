/**
 * A mkdir has succeeded on its hashed subvolume, but another subvolume has the name. That is a file whose linkto file
 * is missing, or a directory whose removal or rename a power failure has undone there. The caller has the name's lock.
 */

import { type Ctx, Dict, type Gfid, type Loc, RMDIR_GFID, type Subvolume } from '@ashlar/core'
import { lookupXdata } from './directory-view.ts'
import { createDirectoryOn } from './heal.ts'
import { isLinkto, makeLinkto } from '../linkto.ts'
import { type Distribution, newInodeLoc, ownTimesOnly } from '../volume.ts'

/** Removes an empty directory of that name, unless it is the `created` one. Returns true if the name is free now. */
export async function removeLeftover(
  root: Ctx,
  on: Subvolume,
  loc: Loc,
  created: Gfid,
): Promise<boolean> {
  const fresh = newInodeLoc(loc)
  const there = await on.lookup(root, { loc: fresh })
  if (!there.ok || !there.stat.isDirectory || there.stat.gfid === created) return false
  const { gfid } = there.stat
  const xdata = new Dict().setGfid(RMDIR_GFID, gfid)
  return (await on.rmdir(root, { loc: { ...fresh, gfid }, xflags: 0, xdata })).ok
}

interface Collision {
  readonly created: Gfid
  readonly hashed: Subvolume
  readonly taken: readonly Subvolume[]
}

/** Rolls the mkdir back, and lets lookups find the earlier object. Returns false if there is none. */
export async function yieldName(
  volume: Distribution,
  root: Ctx,
  loc: Loc,
  { created, hashed, taken }: Collision,
): Promise<boolean> {
  for (const to of taken) {
    const there = await to.lookup(root, {
      loc: newInodeLoc(loc),
      xdata: lookupXdata(volume, undefined),
    })
    if (!there.ok || there.stat.gfid === created || isLinkto(volume, there.stat, there.xdata))
      continue
    const { gfid, uid, gid } = there.stat
    const made = volume.children.filter(child => !taken.includes(child))
    const removed = await Promise.all(made.map(on => on.rmdir(root, { loc, xflags: 0 })))
    // Another client may already have created an entry in it.
    if (removed.some(reply => !reply.ok)) return false
    const fresh = newInodeLoc(loc)
    await (there.stat.isDirectory
      ? createDirectoryOn(
          { ...root, time: ownTimesOnly(volume) },
          hashed,
          { ...fresh, gfid },
          there.stat,
        )
      : makeLinkto(volume, root, { loc: fresh, gfid, on: hashed, to, owner: { uid, gid } }))
    return true
  }
  return false
}
