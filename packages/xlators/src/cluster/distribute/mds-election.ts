/**
 * Gives a directory exactly one MDS. It has none if it was created while the volume had one subvolume, or if
 * its MDS was lost. It can have several after the heals of GlusterFS's clients or of older ones.
 */

import { type Ctx, Dict, type Loc, type Subvolume } from '@ashlar/core'
import { type DirectoryView, lookupAgain, MDS_BYTES } from './directory-view.ts'
import { acquire } from './held-locks.ts'
import { electionLocks } from './locks.ts'
import { type Distribution, namelessLoc } from './volume.ts'

/** Returns the view after the election, or `view` itself if a subvolume fails. The next lookup then tries again. */
export async function electMds(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  view: DirectoryView,
): Promise<DirectoryView> {
  const target = namelessLoc(loc, view.gfid)
  const locks = await acquire(volume, ctx, electionLocks(holdersOf(volume, view), target))
  if (!locks.ok) return view
  try {
    // A lookup by name would miss an MDS that has already renamed the directory.
    const fresh = await lookupAgain(volume, ctx, target, view)
    if (fresh === undefined) return view
    const guarded = locks.guard(ctx)
    const { mds, counted, rivals } =
      fresh.mds === undefined
        ? await assignMds(volume, guarded, loc, fresh)
        : await removeRivals(volume, guarded, target, fresh)
    return { ...view, mds, counted, rivals }
  } finally {
    locks.release()
  }
}

function holdersOf({ children }: Distribution, { stats }: DirectoryView): Subvolume[] {
  return children.filter(({ index }) => stats[index] !== undefined)
}

/** The hashed subvolume is preferred. */
async function assignMds(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  view: DirectoryView,
): Promise<DirectoryView> {
  const hashed = volume.hashedChild(loc.parent, loc.name)
  if (hashed === undefined) return view
  const holders = holdersOf(volume, view)
  const mds = holders.includes(hashed) ? hashed : (holders[0] as Subvolume)
  const dict = new Dict().setBytes(volume.mdsKey, Buffer.alloc(MDS_BYTES))
  const reply = await mds.setxattr(ctx, { loc: namelessLoc(loc, view.gfid), dict, flags: 0 })
  return reply.ok ? { ...view, mds } : view
}

async function removeRivals(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  view: DirectoryView,
): Promise<DirectoryView> {
  const replies = await Promise.all(
    view.rivals.map(rival => rival.removexattr(ctx, { loc, name: volume.mdsKey })),
  )
  return { ...view, rivals: view.rivals.filter((_, index) => replies[index]?.ok !== true) }
}
