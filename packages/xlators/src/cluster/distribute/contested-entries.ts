/**
 * Decides which file keeps the name after an interrupted rename: the one to which the hashed
 * subvolume leads. The other entry is superseded. Every client that meets its mark
 * (contested-mark.ts) hides and removes it, so the repair does not depend on the renaming client.
 */

import {
  type Ctx,
  Dict,
  entryLoc,
  Errno,
  failure,
  type Failure,
  type FopArgs,
  type Iatt,
  inodeLoc,
  isGone,
  type LookupReply,
  type Reply,
  type Subvolume,
  UNLINK_GFID,
} from '@ashlar/core'
import { syncEntries } from '../../barriers.ts'
import { fenceXdata, ReadFence } from '../shared/read-fence.ts'
import {
  CONTESTED_KEY,
  type ContestedEntry,
  contestedEntry,
  isSameName,
  modifiedAt,
  type Name,
  removeMark,
} from './contested-mark.ts'
import { lookupXdata } from './directories/directory-view.ts'
import { acquire } from './locks/held-locks.ts'
import { placementIn, rangeLookup } from './directories/layout-check.ts'
import { isLinkto, linktoTarget, makeLinkto } from './linkto.ts'
import { migrateLock, namespaceLocks } from './locks/locks.ts'
import { type Distribution, internalCtx } from './volume.ts'

/** `unreachable`: the file keeps the name, but lacks its linkto file. */
type Verdict = 'valid' | 'unreachable' | 'superseded'

/** A subvolume's lookup, in which a superseded entry does not exist. */
export async function lookupValid(
  volume: Distribution,
  ctx: Ctx,
  on: Subvolume,
  args: FopArgs['lookup'],
): Promise<Reply<'lookup'>> {
  const reply = await on.lookup(ctx, args)
  if (!reply.ok || args.loc.name === '') return reply
  const entry = contestedEntry(volume, on, reply.stat, reply.xdata)
  if (entry === undefined) return reply
  if ((await settleEntry(volume, ctx, entry, { wait: false })) === undefined)
    return on.lookup(ctx, args)
  if (!isSameName(entry, args.loc)) return reply
  const verdict = await judge(volume, ctx, entry, reply.stat)
  if (typeof verdict !== 'string') return verdict
  return verdict === 'superseded' ? failure(Errno.ENOENT) : reply
}

/** For a marked file in a listing. A running rename may yet leave it the name, and a listing must not omit that. */
export async function mayKeepName(
  volume: Distribution,
  ctx: Ctx,
  on: Subvolume,
  name: Name,
): Promise<boolean> {
  const isInUse = async (): Promise<boolean> => {
    const hashed = volume.hashedChild(volume.self.inodes.find(name.pargfid), name.name)
    return hashed !== undefined && (await lookupName(volume, ctx, hashed, name)).ok
  }
  const found = await lookupName(volume, ctx, on, name)
  if (!found.ok) return isInUse()
  const entry = contestedEntry(volume, on, found.stat, found.xdata)
  // A repair through another link would remove an entry that this page still has, and that would then be shown.
  if (entry === undefined || !isSameName(entry, name)) return true
  const failed = await settleEntry(volume, ctx, entry, { wait: false })
  if (failed === undefined) return !isGone(await lookupName(volume, ctx, on, name))
  if (failed.errno === Errno.EAGAIN && (await isInUse())) return true
  const verdict = await judge(volume, ctx, entry, found.stat)
  return verdict === 'valid' || verdict === 'unreachable'
}

/**
 * Removes the entry if it is superseded, and then its mark. The locks are those of the rename, so
 * this fails with EAGAIN, or waits, while that still runs.
 */
export async function settleEntry(
  volume: Distribution,
  ctx: Ctx,
  entry: ContestedEntry,
  { wait }: { readonly wait: boolean },
): Promise<Failure | undefined> {
  const { inodes } = volume.self
  const inode = inodes.ref(inodes.link(inodes.create(), entry.inode))
  const parent = inodes.ref(inodes.obtain(entry.pargfid))
  try {
    return await lockAndRepair(volume, ctx, { ...entry, inode }, wait)
  } finally {
    inodes.unref(inode)
    inodes.unref(parent)
  }
}

async function lockAndRepair(
  volume: Distribution,
  ctx: Ctx,
  entry: ContestedEntry,
  wait: boolean,
): Promise<Failure | undefined> {
  const hashed = volume.childByName(entry.hashed)
  const parent = inodeLoc(volume.self.inodes.obtain(entry.pargfid))
  const file = migrateLock(entry.on, inodeLoc(entry.inode))
  const name = hashed === undefined ? [] : namespaceLocks(hashed, parent, entry.name)
  const both = await acquire(volume, ctx, [file, ...name], { wait })
  // The file may have outlived the directory.
  const locks = isGone(both) ? await acquire(volume, ctx, [file], { wait }) : both
  if (!locks.ok) return isGone(locks) ? undefined : locks
  using _held = locks
  const root = locks.guard(internalCtx(ctx))
  const xdata = lookupXdata(volume, fenceXdata(ReadFence.OWN_READS))
  const found = await entry.on.lookup(root, { loc: file.loc, xdata })
  if (!found.ok) return isGone(found) ? undefined : found
  // The rename may have ended since the caller has read its mark, and another may have been interrupted.
  const stored = contestedEntry(volume, entry.on, found.stat, found.xdata)
  const isMarked =
    stored !== undefined && isSameName(stored, entry) && stored.hashed === entry.hashed
  if (!isMarked && entry.modified !== undefined) return undefined
  const current = isMarked ? stored : entry
  return (await repair(volume, root, current)) ?? (await removeMark(root, current))
}

async function repair(
  volume: Distribution,
  root: Ctx,
  entry: ContestedEntry,
): Promise<Failure | undefined> {
  const { on, inode } = entry
  const found = await lookupName(volume, root, on, entry)
  if (!found.ok) return isGone(found) ? undefined : found
  if (found.stat.gfid !== inode.gfid || isLinkto(volume, found.stat, found.xdata)) return undefined
  const verdict = await judge(volume, root, entry, found.stat)
  if (typeof verdict !== 'string') return verdict
  const { self } = volume
  const hashed = volume.childByName(entry.hashed)
  const parent = self.inodes.obtain(entry.pargfid)
  const loc = entryLoc(parent, entry.name, inode)
  if (verdict === 'unreachable' && hashed !== undefined)
    return makeLinkto(volume, root, {
      loc,
      gfid: inode.gfid,
      on: hashed,
      to: on,
      owner: found.stat,
    })
  // A power failure must not undo the entry that has decided.
  const unsynced = hashed && (await syncEntries(self, root, hashed, parent))
  if (unsynced !== undefined && !isGone(unsynced)) return unsynced
  if (verdict !== 'superseded') return undefined
  const xdata = new Dict().setGfid(UNLINK_GFID, inode.gfid)
  const removed = await on.unlink(root, { loc, xflags: 0, xdata })
  // A file that WORM has committed since the rename stays hidden until it may be deleted.
  if (!removed.ok) return isGone(removed) ? undefined : removed
  self.env.log.info('removed the entry that an interrupted rename has left', { path: loc.path })
  return syncEntries(self, root, on, parent)
}

async function judge(
  volume: Distribution,
  ctx: Ctx,
  entry: ContestedEntry,
  stat: Iatt,
): Promise<Verdict | Failure> {
  const hashed = volume.childByName(entry.hashed)
  if (hashed === undefined) return judgeByRivals(volume, ctx, entry)
  const leader = await lookupName(volume, ctx, hashed, entry)
  if (leader.ok) {
    if (leader.stat.gfid === stat.gfid) return 'valid'
    if (!isLinkto(volume, leader.stat, leader.xdata)) return 'superseded'
    const cached = linktoTarget(volume, leader.xdata)
    const rival = cached && (await lookupName(volume, ctx, cached, entry))
    if (rival?.ok === false && !isGone(rival)) return rival
    if (rival?.ok === true && rival.stat.gfid === leader.stat.gfid) return 'superseded'
    return isDispensable(entry, stat) ? 'superseded' : 'valid'
  }
  if (!isGone(leader)) return leader
  const { args } = rangeLookup(volume, volume.self.inodes.obtain(entry.pargfid))
  const range = await hashed.lookup(internalCtx(ctx), args)
  const placement = placementIn(volume, entry.name, hashed, range)
  if (typeof placement !== 'string') return placement
  if (range.xdata?.has(volume.layoutKey) !== true || placement === 'outdated')
    return judgeByRivals(volume, ctx, entry)
  return isDispensable(entry, stat) ? 'superseded' : 'unreachable'
}

/**
 * For a name that leads to no file. A rename syncs the target's linkto file before the mark, so a program has
 * removed that name. A client that ignores marks may have written to the file since, and that data stays.
 */
function isDispensable({ modified }: ContestedEntry, stat: Iatt): boolean {
  return modified !== undefined && (stat.nlink > 1 || modified === modifiedAt(stat))
}

/** After a change of the layout a missing linkto file proves nothing. Only an unmarked file of that name does. */
async function judgeByRivals(
  volume: Distribution,
  ctx: Ctx,
  entry: ContestedEntry,
): Promise<Verdict | Failure> {
  if (entry.modified === undefined) return 'valid'
  const replies = await Promise.all(volume.children.map(on => lookupName(volume, ctx, on, entry)))
  const isRival = ({ stat, xdata }: LookupReply): boolean =>
    stat.gfid !== entry.inode.gfid &&
    !isLinkto(volume, stat, xdata) &&
    xdata?.has(CONTESTED_KEY) !== true
  if (replies.some(reply => reply.ok && isRival(reply))) return 'superseded'
  return replies.find((reply): reply is Failure => !reply.ok && !isGone(reply)) ?? 'valid'
}

/** Asks all replicas, because the reply can decide a deletion. */
export function lookupName(
  volume: Distribution,
  ctx: Ctx,
  on: Subvolume,
  { pargfid, name }: Name,
): Promise<Reply<'lookup'>> {
  const { inodes } = volume.self
  const loc = entryLoc(inodes.obtain(pargfid), name, inodes.create())
  const xdata = lookupXdata(volume, fenceXdata(ReadFence.OWN_READS))
  return on.lookup(internalCtx(ctx), { loc, xdata })
}
