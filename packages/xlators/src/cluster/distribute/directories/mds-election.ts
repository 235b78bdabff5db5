/**
 * Gives a directory exactly one MDS. It has none if it was created while the volume had one subvolume, or if
 * its MDS was lost. It can have several after the heals of GlusterFS's clients or of older ones.
 */

import { type Ctx, Dict, type Iatt, type Loc, type Subvolume } from '@ashlar/core'
import { syncEntries } from '../../../barriers.ts'
import { hasSameAccess } from './directory-stats.ts'
import { type DirectoryView, lookupAgain, MDS_BYTES } from './directory-view.ts'
import { acquire } from '../locks/held-locks.ts'
import { electionLocks } from '../locks/locks.ts'
import { type Distribution, namelessLoc } from '../volume.ts'

/**
 * Returns the view after the election, or `view` itself if a subvolume fails. The next lookup then tries again.
 * A directory without an MDS gets `preferred`, if that subvolume has it.
 */
export async function electMds(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  view: DirectoryView,
  preferred = volume.hashedChild(loc.parent, loc.name),
): Promise<DirectoryView> {
  const target = namelessLoc(loc, view.gfid)
  const locks = await acquire(volume, ctx, electionLocks(holdersOf(volume, view), target))
  if (!locks.ok) return view
  using _held = locks
  // A lookup by name would miss an MDS that has already renamed the directory.
  const fresh = await lookupAgain(volume, ctx, target, view)
  if (fresh === undefined) return view
  const guarded = locks.guard(ctx)
  const { mds, counted, rivals } =
    fresh.mds === undefined
      ? await assignMds(volume, guarded, target, fresh, preferred)
      : await removeRivals(volume, guarded, target, fresh)
  return { ...view, mds, counted, rivals }
}

function holdersOf({ children }: Distribution, { stats }: DirectoryView): Subvolume[] {
  return children.filter(({ index }) => stats[index] !== undefined)
}

async function assignMds(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  view: DirectoryView,
  preferred: Subvolume | undefined,
): Promise<DirectoryView> {
  if (preferred === undefined) return view
  const holders = holdersOf(volume, view)
  const mds = holders.includes(preferred) ? preferred : (holders[0] as Subvolume)
  const dict = new Dict().setBytes(volume.mdsKey, Buffer.alloc(MDS_BYTES))
  const reply = await mds.setxattr(ctx, { loc, dict, flags: 0 })
  return reply.ok ? { ...view, mds } : view
}

async function removeRivals(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  view: DirectoryView,
): Promise<DirectoryView> {
  const removed = await Promise.all(
    view.rivals.map(rival => removeRival(volume, ctx, loc, view, rival)),
  )
  return { ...view, rivals: view.rivals.filter((_, index) => removed[index] !== true) }
}

/** The removal is synced. A power failure could otherwise restore the rival after the heal has reset the counter. */
async function removeRival(
  { self, mdsKey }: Distribution,
  ctx: Ctx,
  loc: Loc,
  { gfid, mds, stats }: DirectoryView,
  rival: Subvolume,
): Promise<boolean> {
  const { log } = self.env
  const where = { gfid, subvolume: rival.name }
  const lost = stats[rival.index] as Iatt
  // Clients that do not count their changes leave no proof of which owner and mode are current.
  if (!hasSameAccess(lost, stats[(mds as Subvolume).index] as Iatt)) {
    const access = { uid: lost.uid, gid: lost.gid, mode: lost.mode.toString(8) }
    log.warning('discarding the owner and mode of a second MDS', { ...where, ...access })
  }
  const reply = await rival.removexattr(ctx, { loc, name: mdsKey })
  const failed = reply.ok ? await syncEntries(self, ctx, rival, self.inodes.obtain(gfid)) : reply
  if (failed === undefined) return true
  log.warning('cannot remove the second MDS of a directory', { ...where, errno: failed.errno })
  return false
}
