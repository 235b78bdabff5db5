/**
 * unlink: removes the data file on the cached subvolume, then the linkto file on the hashed one.
 * Another client may rename a file to the name in between, and neither step may touch that file.
 * Facts: `dht_unlink`, xlators/cluster/dht/src/dht-common.c.
 */

import {
  type Ctx,
  Dict,
  Errno,
  failure,
  type Failure,
  type FopArgs,
  hasLinktoMode,
  isGone,
  isOutcomeUnknown,
  type Loc,
  NULL_GFID,
  type Reply,
  S_IFREG,
  type Subvolume,
  UNLINK_GFID,
  UNLINK_LAST,
  UNLINK_NO_LINKTO,
} from '@ashlar/core'
import { markedPhase, RETURN_REMOVED_IATT } from '@ashlar/formats'
import { parentLoc } from './directories/directories.ts'
import { awaitName } from './entries.ts'
import { acquire } from './locks/held-locks.ts'
import { linktoTarget, removeLinkto } from './linkto.ts'
import { isFailure, locate } from './locate.ts'
import { migrateLock, namespaceLocks } from './locks/locks.ts'
import { confirmCommitHash, repairName } from './lookup.ts'
import { releaseWithTimeout } from './locks/lock-timeout.ts'
import { lookupOn } from './migration/migration-target.ts'
import { isDurablyGone } from './name-sync.ts'
import { tidyParents } from './directories/remove-directory.ts'
import { type Distribution, internalCtx, newInodeLoc } from './volume.ts'

/** Attempts of an unlink whose file keeps moving to another subvolume. */
const ATTEMPTS_MAX = 10

export async function unlink(
  volume: Distribution,
  ctx: Ctx,
  args: FopArgs['unlink'],
): Promise<Reply<'unlink'>> {
  if (volume.single) return tidyParents(await (volume.children[0] as Subvolume).unlink(ctx, args))
  let { loc } = args
  for (let look = 1; ; look++) {
    const state = await locate(volume, ctx, loc.inode)
    if (isFailure(state) && !isGone(state)) return state
    const up = volume.upChildren()
    // A special file has no marks that could name its destination.
    const absent = isSpecial(loc) ? [] : volume.children.filter(child => !up.includes(child))
    const source = isFailure(state) ? undefined : state.cached
    if (absent.length > 0 && source && (await mayMigrateTo(volume, ctx, loc, source, absent)))
      return failure(Errno.ENOTCONN)
    const reply = isFailure(state)
      ? failure(Errno.ENOENT)
      : await unlinkFrom(volume, ctx, { ...args, loc }, state.cached)
    if (reply.ok && !isFailure(state) && (wasCopying(reply.xdata) || mayHaveCopy(volume, loc))) {
      const kept = await unlinkCopies(volume, ctx, loc, state.cached, absent)
      if (kept !== undefined) return kept
    }
    const missed = reply.ok ? hasTakenLinkto(reply.xdata) : reply.errno === Errno.ENOENT
    if (!missed || look === ATTEMPTS_MAX) return tidyParents(reply)
    // The removed linkto file may be that of a running rename, whose data file no lookup returns yet.
    if (reply.ok) await awaitName(volume, ctx, loc)
    // The file may have migrated since its lookup, or another file may have the name now.
    volume.states.set(loc.inode, undefined)
    loc = newInodeLoc(loc)
    const found = await repairName(volume, ctx, loc)
    if (!found.ok) return isGone(found) ? tidyParents(reply) : found
    loc = { ...loc, gfid: found.stat.gfid }
  }
}

/**
 * If the name hashes elsewhere, another file could take it between the two steps and lose its
 * linkto file. Ashlar bricks prevent that by unlinking conditionally on the gfid. Otherwise both
 * steps run under the locks of a rename.
 */
async function unlinkFrom(
  volume: Distribution,
  ctx: Ctx,
  args: FopArgs['unlink'],
  cached: Subvolume | undefined,
): Promise<Reply<'unlink'>> {
  if (cached === undefined) return failure(Errno.EISDIR)
  const { loc } = args
  const hashed = volume.hashedChild(loc.parent, loc.name)
  const xdata = (args.xdata?.clone() ?? new Dict())
    .setUint(UNLINK_NO_LINKTO, 1)
    .setUint(RETURN_REMOVED_IATT, 1)
  if (isSpecial(loc)) await confirmCommitHash(volume, ctx, cached)
  if (mayHaveUnreachableCopy(volume, loc)) return failure(Errno.ENOTCONN)
  // A running migration would create its copy after this unlink.
  const mayMigrate = mayHaveCopy(volume, loc)
  if (hashed === undefined || (hashed === cached && !mayMigrate)) {
    // Disperse ignores UNLINK_NO_LINKTO. Without a rename's linkto file, the name would look free to a create.
    if (
      !cached.capabilities().conditionalUnlink &&
      loc.gfid !== NULL_GFID &&
      !xdata.has(UNLINK_GFID)
    )
      xdata.setGfid(UNLINK_GFID, loc.gfid)
    return cached.unlink(ctx, { ...args, xdata })
  }
  if (!mayMigrate && [cached, hashed].every(child => child.capabilities().conditionalUnlink)) {
    const reply = await unlinkLast(volume, ctx, { ...args, xdata }, cached, hashed)
    if (reply.ok || reply.errno !== Errno.EMLINK) return reply
  }
  const locks = await acquire(volume, ctx, [
    migrateLock(cached, loc, true),
    ...namespaceLocks(hashed, parentLoc(loc), loc.name),
  ])
  // The linkto file on a brick that is down becomes stale, and a later lookup removes it.
  if (!locks.ok)
    return locks.errno === Errno.ENOTCONN ? cached.unlink(ctx, { ...args, xdata }) : locks
  const release = releaseWithTimeout(volume, ctx, locks, [loc])
  try {
    // A GlusterFS brick delays the unlink of a file that another client has locked, and that client
    // may be waiting for this entry lock. The same check covers subvolumes that ignore
    // UNLINK_NO_LINKTO.
    if (!cached.capabilities().conditionalUnlink && !(await leadsTo(ctx, cached, loc)))
      return failure(Errno.ENOENT)
    const guarded = locks.guard(ctx)
    const reply = await cached.unlink(guarded, { ...args, xdata })
    if (reply.ok && hashed !== cached && (await isDurablyGone(volume, ctx, cached, loc)))
      await removeLinkto(guarded, loc, hashed)
    return reply
  } finally {
    await release()
  }
}

/**
 * Unlinks a file's last link without locks: the file cannot get a name again, so its linkto file is
 * stale for good. With other links left, the name could be recreated in between; that fails with
 * EMLINK.
 */
async function unlinkLast(
  volume: Distribution,
  ctx: Ctx,
  args: FopArgs['unlink'],
  cached: Subvolume,
  hashed: Subvolume,
): Promise<Reply<'unlink'>> {
  const { gfid } = args.loc
  if (gfid === NULL_GFID) return failure(Errno.EMLINK)
  const xdata = (args.xdata?.clone() ?? new Dict())
    .setGfid(UNLINK_GFID, gfid)
    .setUint(UNLINK_LAST, 1)
  const reply = await cached.unlink(ctx, { ...args, xdata })
  if (reply.ok && (await isDurablyGone(volume, ctx, cached, args.loc)))
    await removeLinkto(ctx, args.loc, hashed, gfid)
  return reply
}

/**
 * False if the name is missing or belongs to another file, which another client may have locked.
 */
async function leadsTo(ctx: Ctx, on: Subvolume, loc: Loc): Promise<boolean> {
  const there = await on.lookup(internalCtx(ctx), { loc: newInodeLoc(loc) })
  return there.ok ? there.stat.gfid === loc.gfid : !isGone(there)
}

function wasCopying(xdata: Dict | undefined): boolean {
  const removed = xdata?.getIatt(RETURN_REMOVED_IATT)
  return removed !== undefined && markedPhase(removed) === 'copying'
}

export function isSpecial({ inode }: Loc): boolean {
  return inode.linked && inode.type !== S_IFREG
}

/**
 * A special file has no migration marks, so any can have a copy until rebalance has settled its
 * directory. Call `confirmCommitHash` first.
 */
export function mayHaveCopy(volume: Distribution, loc: Loc): boolean {
  const { volumeCommitHash, states } = volume
  if (volumeCommitHash === 0 || !isSpecial(loc)) return false
  const { parent } = loc
  return parent === undefined || states.get(parent)?.layout?.commitHash !== volumeCommitHash
}

/** The name must stay then, because that copy would bring it back. */
export function mayHaveUnreachableCopy(volume: Distribution, loc: Loc): boolean {
  return mayHaveCopy(volume, loc) && volume.upChildren().length < volume.children.length
}

/** Only the destination shows whether a migration has committed. Its copy would then bring the name back. */
async function mayMigrateTo(
  volume: Distribution,
  ctx: Ctx,
  { inode }: Loc,
  source: Subvolume,
  candidates: readonly Subvolume[],
): Promise<boolean> {
  const found = await lookupOn(volume, ctx, inode, source)
  if (!found.ok) return !isGone(found)
  if (markedPhase(found.stat) !== 'copying') return false
  const destination = linktoTarget(volume, found.xdata)
  return destination !== undefined && candidates.includes(destination)
}

/** Removes the name from a migrating file's copy outside `cached`, which would bring it back. Fails if one may remain. */
export async function unlinkCopies(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  cached: Subvolume | undefined,
  withoutCopy: readonly Subvolume[] = [],
): Promise<Failure | undefined> {
  const xdata = new Dict().setGfid(UNLINK_GFID, loc.gfid)
  const unlinkOn = async (child: Subvolume): Promise<Failure | undefined> => {
    const there = await child.lookup(internalCtx(ctx), { loc: newInodeLoc(loc) })
    if (there.ok ? there.stat.gfid !== loc.gfid : isGone(there)) return undefined
    // The linkto file of a special file is no copy.
    if (there.ok && loc.inode.linked && there.stat.type !== loc.inode.type) return undefined
    const reply = await child.unlink(internalCtx(ctx), { loc, xflags: 0, xdata })
    return reply.ok || !isOutcomeUnknown('unlink', reply) ? undefined : failure(reply.errno)
  }
  const failures = await Promise.all(
    volume.children.filter(child => child !== cached && !withoutCopy.includes(child)).map(unlinkOn),
  )
  return failures.find(each => each !== undefined)
}

/** A GlusterFS brick or a disperse set also removes a linkto file, and can only report that afterwards. */
function hasTakenLinkto(xdata: Dict | undefined): boolean {
  const removed = xdata?.getIatt(RETURN_REMOVED_IATT)
  return removed !== undefined && hasLinktoMode(removed)
}
