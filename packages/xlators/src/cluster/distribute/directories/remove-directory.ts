/**
 * rmdir: on every subvolume, the hashed one last, so that a partly removed directory can be healed
 * or removed again. Facts: `dht_rmdir`, xlators/cluster/dht/src/dht-common.c.
 */

import {
  type Ctx,
  Errno,
  failure,
  type Failure,
  type FopArgs,
  isGone,
  type Loc,
  type ParentReply,
  type Reply,
  type Subvolume,
} from '@ashlar/core'
import { asDirectory, mergeDirectoryStats } from './directory-stats.ts'
import { parentLoc, placeOf } from './directories.ts'
import { acquire, type HeldLocks } from '../locks/held-locks.ts'
import { placementOn } from './layout-check.ts'
import { dropLeftovers } from './leftovers.ts'
import { namespaceLocks } from '../locks/locks.ts'
import { confirmCommitHash, lookup, refreshLayout } from '../lookup.ts'
import { type Distribution, internalCtx, worstFailure } from '../volume.ts'

/** Rounds of one rmdir, each of which removes a page of stale linkto files per subvolume; then ENOTEMPTY. */
const ROUNDS_MAX = 1000

interface LockedName {
  readonly hashed: Subvolume | undefined
  readonly locks: HeldLocks | undefined
}

/** Gives the parent's attributes the fixed size of a directory. */
export function tidyParents(reply: Reply<'unlink'>): Reply<'unlink'> {
  if (reply.ok) {
    asDirectory(reply.preparent)
    asDirectory(reply.postparent)
  }
  return reply
}

export async function rmdir(
  volume: Distribution,
  ctx: Ctx,
  args: FopArgs['rmdir'],
): Promise<Reply<'rmdir'>> {
  if (volume.single) return tidyParents(await (volume.children[0] as Subvolume).rmdir(ctx, args))
  for (let round = 1; ; round++) {
    const reply = await rmdirEverywhere(volume, ctx, args)
    if (reply.ok || reply.errno !== Errno.ENOTEMPTY || round === ROUNDS_MAX) return reply
    if (!(await dropLeftovers(volume, ctx, args.loc.inode))) return reply
  }
}

async function rmdirEverywhere(
  volume: Distribution,
  ctx: Ctx,
  args: FopArgs['rmdir'],
): Promise<Reply<'rmdir'>> {
  if (volume.upChildren().length < volume.children.length) return failure(Errno.ENOTCONN)
  const locked = await lockName(volume, ctx, args.loc)
  if ('ok' in locked) return locked
  const { hashed, locks } = locked
  const { inode } = args.loc
  const layout = volume.states.get(inode)?.layout
  let reply: Reply<'rmdir'>
  try {
    reply = await rmdirLocked(volume, ctx, args, { hashed, locks })
  } finally {
    locks?.release()
  }
  // The rmdir succeeded on some subvolumes only. A lookup recreates the directory there before
  // another client needs it.
  if (reply.ok || reply.errno === Errno.ENOENT || volume.states.get(inode) !== undefined)
    return reply
  if (layout !== undefined) volume.formerLayouts.set(inode, layout)
  await lookup(volume, internalCtx(ctx), { loc: args.loc })
  volume.formerLayouts.delete(inode)
  return reply
}

/** Locks the name on its hashed subvolume. */
async function lockName(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  verify = true,
): Promise<LockedName | Failure> {
  const { parent, name } = loc
  if (parent === undefined) return { hashed: undefined, locks: undefined }
  // A layout that was read while a subvolume was down lacks that subvolume's range.
  const hashed = await placeOf(volume, ctx, loc)
  if ('ok' in hashed) return hashed
  await confirmCommitHash(volume, ctx, hashed)
  const locks = await acquire(volume, ctx, namespaceLocks(hashed, parentLoc(loc), name))
  if (!locks.ok) return locks
  const rebalanced = volume.volumeCommitHash !== 0
  const placement = verify && rebalanced ? await placementOn(volume, ctx, loc, hashed) : 'current'
  if (placement === 'current') return { hashed, locks }
  locks.release()
  if (placement !== 'outdated') return placement
  return (await refreshLayout(volume, ctx, parent)) ?? lockName(volume, ctx, loc, false)
}

async function rmdirLocked(
  volume: Distribution,
  ctx: Ctx,
  args: FopArgs['rmdir'],
  { hashed, locks }: LockedName,
): Promise<Reply<'rmdir'>> {
  if (hashed === undefined || locks === undefined)
    return removeFrom(volume, ctx, args, volume.children)
  const others = volume.children.filter(child => child !== hashed)
  const rest = await removeFrom(volume, ctx, args, others)
  if (!rest.ok && rest.errno !== Errno.ENOENT) return rest
  // Once the lock is lost, a lookup may have healed the directory on the others.
  const last = await locks.finish<'rmdir'>(locks.guard(ctx), hashed, { fop: 'rmdir', args })
  if (!last.ok) {
    if (rest.ok && last.errno !== Errno.ENOENT) volume.states.set(args.loc.inode, undefined)
    return last
  }
  return rest.ok ? mergeParents([rest, last]) : last
}

/** Removes an empty directory from some subvolumes. ENOENT on some of them is not a failure. */
async function removeFrom(
  volume: Distribution,
  ctx: Ctx,
  args: FopArgs['rmdir'],
  from: readonly Subvolume[],
): Promise<Reply<'rmdir'>> {
  const replies = await Promise.all(from.map(child => child.rmdir(ctx, args)))
  const removed = replies.filter((reply): reply is ParentReply => reply.ok)
  const failures = replies.filter((reply): reply is Failure => !reply.ok)
  const serious = failures.filter(reply => !isGone(reply))
  if (serious.length === 0 && removed.length > 0) return mergeParents(removed)
  // Partly removed: the cached layout is invalid.
  if (removed.length > 0) volume.states.set(args.loc.inode, undefined)
  return worstFailure(serious.length > 0 ? serious : failures)
}

function mergeParents(replies: readonly ParentReply[]): ParentReply {
  return {
    ok: true,
    preparent: mergeDirectoryStats(replies.map(reply => reply.preparent)),
    postparent: mergeDirectoryStats(replies.map(reply => reply.postparent)),
    xdata: replies[0]?.xdata,
  }
}
