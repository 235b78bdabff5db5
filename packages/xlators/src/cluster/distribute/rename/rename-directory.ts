/**
 * Renames a directory on all subvolumes. The target's hashed subvolume goes first, or last if the
 * rename replaces an empty directory. A failure on any subvolume rolls the others back. Facts:
 * dht_rename_dir in xlators/cluster/dht/src/dht-rename.c.
 */

import {
  type Ctx,
  Errno,
  exclusiveXdata,
  failure,
  type Failure,
  type FopArgs,
  type Inode,
  isExclusive,
  isGone,
  type Loc,
  renameOnly,
  type Reply,
  type Subvolume,
} from '@ashlar/core'
import { parentLoc, placeOf } from '../directories/directories.ts'
import { acquire, type Work } from '../locks/held-locks.ts'
import { placementOn } from '../directories/layout-check.ts'
import { isOccupied } from '../directories/subvolume-listing.ts'
import { type LockRequest, namespaceLocks, namespaceOrder } from '../locks/locks.ts'
import { confirmCommitHash, lookup, refreshLayout } from '../lookup.ts'
import { syncName } from '../name-sync.ts'
import { STALE_PLACES, stalePlaces } from './rename-check.ts'
import { healDirectoryLater } from './rename-recovery.ts'
import { DirectoryRename } from './directory-progress.ts'
import { type Distribution, internalCtx, newInodeLoc } from '../volume.ts'

type RenameArgs = FopArgs['rename']

export async function renameDirectory(
  volume: Distribution,
  ctx: Ctx,
  args: RenameArgs,
): Promise<Reply<'rename'>> {
  const reply = await placeAndRename(volume, ctx, args)
  if (reply.ok || reply.xdata?.has(STALE_PLACES) !== true) return reply
  const directories = [...new Set([args.oldloc.parent, args.newloc.parent])] as Inode[]
  await Promise.all(directories.map(directory => refreshLayout(volume, ctx, directory)))
  return placeAndRename(volume, ctx, args)
}

async function placeAndRename(
  volume: Distribution,
  ctx: Ctx,
  args: RenameArgs,
): Promise<Reply<'rename'>> {
  if (volume.upChildren().length < volume.children.length) return failure(Errno.ENOTCONN)
  const { oldloc, newloc } = args
  const sourceHashed = await placeOf(volume, ctx, oldloc)
  if ('ok' in sourceHashed) return sourceHashed
  const targetHashed = await placeOf(volume, ctx, newloc)
  if ('ok' in targetHashed) return targetHashed
  const names = [
    { on: sourceHashed, loc: parentLoc(oldloc), name: oldloc.name },
    { on: targetHashed, loc: parentLoc(newloc), name: newloc.name },
  ].sort(namespaceOrder)
  const requests = names.flatMap(({ on, loc, name }) => namespaceLocks(on, loc, name))
  const places = { sourceHashed, targetHashed }
  const early = sourceHashed === targetHashed && targetHashed.capabilities().compounds
  await confirmCommitHash(volume, ctx, sourceHashed)
  // The fast path cannot check the layout before its first change.
  if (early && !newloc.inode.linked && volume.volumeCommitHash === 0) {
    const reply = await renameEarly(volume, ctx, args, { ...places, requests })
    // EEXIST: another client has created the target since its lookup.
    if (reply.ok || reply.errno !== Errno.EEXIST || isExclusive(args))
      return withRecovery(volume, ctx, args, reply)
  }
  const reply = await renameChecked(volume, ctx, args, { ...places, requests })
  return withRecovery(volume, ctx, args, reply)
}

/** After an unknown outcome, schedules a heal for when the subvolumes are back. */
function withRecovery(
  volume: Distribution,
  ctx: Ctx,
  args: RenameArgs,
  reply: Reply<'rename'>,
): Reply<'rename'> {
  if (!reply.ok && reply.errno === Errno.ENOTCONN) healDirectoryLater(volume, ctx, args)
  return reply
}

interface Places {
  readonly sourceHashed: Subvolume
  readonly targetHashed: Subvolume
  /** The locks of both names. */
  readonly requests: readonly LockRequest[]
}

/**
 * Fast path for a free target with all locks on one subvolume: the rename there shares their
 * compound.
 */
async function renameEarly(
  volume: Distribution,
  ctx: Ctx,
  args: RenameArgs,
  { sourceHashed, targetHashed, requests }: Places,
): Promise<Reply<'rename'>> {
  const terms = { ...args, xdata: exclusiveXdata(args.xdata) }
  const renaming: Work = {
    on: targetHashed,
    step: { fop: 'rename', args: renameOnly(terms, args.oldloc.gfid) },
  }
  const locks = await acquire(volume, ctx, requests, { work: [renaming] })
  if (!locks.ok) return locks
  using _held = locks
  const first = locks.reply(renaming, 'rename') ?? failure(Errno.ENOTCONN)
  if (!first.ok) return first
  const copies = new DirectoryRename(ctx, args, sourceHashed, [targetHashed, first])
  const refused = await copies.rename(volume.children.filter(child => child !== targetHashed))
  return refused ?? (await copies.finish(targetHashed))
}

async function renameChecked(
  volume: Distribution,
  ctx: Ctx,
  args: RenameArgs,
  { sourceHashed, targetHashed, requests }: Places,
): Promise<Reply<'rename'>> {
  const { oldloc, newloc } = args
  const look = (on: Subvolume, loc: Loc): Work => ({
    on,
    step: { fop: 'lookup', args: { loc: newInodeLoc(loc) }, ctx: internalCtx(ctx) },
  })
  const attempts = [look(sourceHashed, oldloc), look(targetHashed, newloc)] as const
  const locks = await acquire(volume, ctx, requests, { work: attempts })
  if (!locks.ok) return locks
  let reply: Reply<'rename'>
  let replaces: boolean
  try {
    if (volume.volumeCommitHash !== 0) {
      const placements = await Promise.all([
        placementOn(volume, ctx, oldloc, sourceHashed),
        placementOn(volume, ctx, newloc, targetHashed),
      ])
      const wrong = placements.find(placement => placement !== 'current')
      if (wrong !== undefined) return wrong === 'outdated' ? stalePlaces(Errno.EBUSY) : wrong
    }
    const [source, target] = attempts.map(
      each => locks.reply(each, 'lookup') ?? failure(Errno.ENOTCONN),
    ) as [Reply<'lookup'>, Reply<'lookup'>]
    // The name may belong to another directory by now, or to a file.
    if (!source.ok) return source
    if (source.stat.gfid !== oldloc.gfid) return failure(Errno.ESTALE)
    if (!target.ok && !isGone(target)) return target
    replaces = target.ok
    if (target.ok) {
      if (isExclusive(args)) return failure(Errno.EEXIST)
      if (!target.stat.isDirectory) return failure(Errno.ENOTDIR)
      const occupied = await isOccupied(volume, ctx, target.stat.gfid)
      if (occupied !== undefined) return occupied
    }
    const copies = new DirectoryRename(ctx, args, sourceHashed)
    const others = volume.children.filter(child => child !== targetHashed)
    // Lookups trust the hashed subvolumes. If a power failure undid the rename on only one of the two,
    // the directory would have no name, or both.
    const sync = async (on: Subvolume): Promise<Failure | undefined> =>
      sourceHashed === targetHashed ? undefined : syncName(volume, ctx, on, newloc)
    const renameHashed = async (): Promise<Failure | undefined> =>
      (await copies.rename([targetHashed])) ?? copies.rollBackAfter(await sync(targetHashed))
    // In this order the hashed subvolume has a directory under the target name whenever any other
    // has one.
    const refused = replaces
      ? ((await copies.rename(others)) ?? (await renameHashed()))
      : ((await renameHashed()) ?? (await copies.rename(others)))
    reply = refused ?? (await sync(sourceHashed)) ?? (await copies.finish(targetHashed))
  } finally {
    locks.release()
  }
  if (reply.ok || !replaces) return reply
  // The replaced directory keeps its name but is missing on some subvolumes; a lookup heals it.
  const healed = await lookup(volume, internalCtx(ctx), { loc: newInodeLoc(newloc) })
  // The rollback has failed somewhere, for example on a full brick.
  if (!healed.ok && healed.errno === Errno.EIO) healDirectoryLater(volume, ctx, args)
  return reply
}
