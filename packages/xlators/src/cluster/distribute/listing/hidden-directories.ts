/**
 * Heals the subdirectories that a listing would hide, because their hashed subvolume has lost an
 * unsynced mkdir in a power failure. Their files on other subvolumes may have been synced.
 */

import {
  type Ctx,
  entryLoc,
  type Fd,
  forEachConcurrently,
  isGone,
  type Loc,
  type Subvolume,
} from '@ashlar/core'
import { repairName } from '../lookup.ts'
import { type Distribution, internalCtx, namelessLoc, newInodeLoc } from '../volume.ts'

/** A listing with more subdirectories stops healing, usually before it has found a hidden one. */
const TRACKED_MAX = 20_000
const CONCURRENT_HEALS = 16

export interface SubdirectoryPage {
  readonly fd: Fd
  readonly child: Subvolume
  readonly names: readonly string[]
  /** It is the last page of `child`. */
  readonly ended: boolean
}

/** Records a page. Returns the subdirectories that their hashed subvolume should have listed by now. */
export function overdueNames(
  volume: Distribution,
  { fd, child, names, ended }: SubdirectoryPage,
): string[] {
  const listing = volume.listings.get(fd)
  if (listing === undefined) return []
  const { awaited, settled } = listing
  if (awaited.size + settled.size > TRACKED_MAX) return []
  const overdue: string[] = []
  for (const name of names) {
    const hashed = settled.has(name) ? undefined : volume.listedChild(fd, name)
    if (hashed === undefined) continue
    if (hashed.index > child.index) awaited.set(name, hashed)
    else {
      awaited.delete(name)
      settled.set(name, hashed)
      if (hashed !== child) overdue.push(name)
    }
  }
  for (const [name, hashed] of ended ? awaited : []) {
    if (hashed !== child) continue
    awaited.delete(name)
    settled.set(name, hashed)
    overdue.push(name)
  }
  return volume.childUp.includes(false) ? [] : overdue
}

/** Heals `names`, which the listing then shows from `child`. True if the page must be read again. */
export async function revealDirectories(
  volume: Distribution,
  ctx: Ctx,
  { fd, child, names }: Omit<SubdirectoryPage, 'ended'>,
): Promise<boolean> {
  let isPageStale = false
  await forEachConcurrently(names, CONCURRENT_HEALS, async name => {
    const hashed = volume.listedChild(fd, name) as Subvolume
    const loc = entryLoc(fd.inode, name, volume.self.inodes.create())
    if (!(await createOnHashed(volume, internalCtx(ctx), loc, hashed))) return
    volume.listings.get(fd)?.settled.set(name, child)
    isPageStale ||= hashed === child
  })
  return isPageStale
}

async function createOnHashed(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  hashed: Subvolume,
): Promise<boolean> {
  const lookUp = (on: Subvolume) => on.lookup(ctx, { loc: newInodeLoc(loc) })
  if (!isGone(await lookUp(hashed))) return false
  const named = await Promise.all(volume.children.map(lookUp))
  const found = named.find(reply => reply.ok)
  if (found === undefined) return false
  // If a subvolume has it under another name, the heal of this name could undo a rename.
  for (const child of volume.children.filter(({ index }) => named[index]?.ok !== true))
    if (!isGone(await child.lookup(ctx, { loc: namelessLoc(newInodeLoc(loc), found.stat.gfid) })))
      return false
  await repairName(volume, ctx, loc)
  return (await lookUp(hashed)).ok
}
