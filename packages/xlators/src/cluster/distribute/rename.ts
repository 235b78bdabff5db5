/**
 * Renames a file, whose names may hash to other subvolumes than the cached one. Facts:
 * xlators/cluster/dht/src/dht-rename.c.
 *
 *   SC, SH  the source's cached and hashed subvolumes; DC, DH those of the target
 *
 *   SC = DH     rename on SC
 *   SC = DC     rename on SC, linkto file on DH
 *   no target   linkto file on DH, rename on SC
 *   otherwise   link the target name on SC, rename a linkto file over it on DH, unlink the old name
 *
 * A step is synced before a step on another subvolume depends on it. Otherwise a power failure of one
 * server could leave the name with neither file, or with both. A rename within one subvolume syncs nothing.
 */

import {
  type Ctx,
  Dict,
  EMPTY_IATT,
  Errno,
  failure,
  isExclusive,
  isOutcomeUnknown,
  type Failure,
  type FopArgs,
  type Inode,
  type Loc,
  type RenameReply,
  type Reply,
  type Subvolume,
} from '@ashlar/core'
import { parentLoc, placeOf } from './directories.ts'
import { acquire, type HeldLocks } from './held-locks.ts'
import { makeLinkto, removeLinkto, removeStaleLinkto } from './linkto.ts'
import { isFailure, locate } from './locate.ts'
import { migrateLock, namespaceLocks, namespaceOrder } from './locks.ts'
import { refreshLayout } from './lookup.ts'
import { releaseWithTimeout } from './lock-timeout.ts'
import {
  type Places,
  RenameChecks,
  settle,
  STALE_PLACES,
  stalePlaces,
  unchanged,
} from './rename-check.ts'
import { renameDirectory } from './rename-directory.ts'
import { rollBackLink, rollBackRename } from './rename-undo.ts'
import { tidy } from './directory-rename.ts'
import { type FailedUnlink, failedUnlink, recoverLater } from './rename-recovery.ts'
import { syncName } from './sync.ts'
import { type Distribution, internalCtx, isGone, newInodeLoc } from './volume.ts'

type RenameArgs = FopArgs['rename']

/** Attempts of a rename whose target other clients keep replacing; then EBUSY. */
const ATTEMPTS_MAX = 1000
/** Retries of a rename whose file or directory layout rebalance keeps changing. */
const RELOCATIONS_MAX = 3

export async function rename(
  volume: Distribution,
  ctx: Ctx,
  args: RenameArgs,
): Promise<Reply<'rename'>> {
  if (volume.single) return tidy(await (volume.children[0] as Subvolume).rename(ctx, args))
  const { oldloc, newloc } = args
  let source = await locate(volume, ctx, oldloc.inode)
  if (isFailure(source)) return source
  if (source.cached === undefined) return renameDirectory(volume, ctx, args)
  for (let cached = source.cached, attempt = 0; ; attempt++) {
    const reply = await placeAndRename(volume, ctx, args, cached)
    if (reply.ok || reply.xdata?.has(STALE_PLACES) !== true) return reply
    if (attempt === RELOCATIONS_MAX) return failure(reply.errno)
    volume.states.set(oldloc.inode, undefined)
    volume.listed.forget(oldloc.inode.gfid)
    source = await locate(volume, ctx, oldloc.inode)
    if (isFailure(source) || source.cached === undefined) return failure(reply.errno)
    // The file has not migrated, so it has really lost this name.
    if (source.cached === cached && isGone(reply)) return failure(reply.errno)
    cached = source.cached
    const directories = [...new Set([oldloc.parent, newloc.parent])] as Inode[]
    await Promise.all(directories.map(directory => refreshLayout(volume, ctx, directory)))
  }
}

async function placeAndRename(
  volume: Distribution,
  ctx: Ctx,
  args: RenameArgs,
  sourceCached: Subvolume,
): Promise<Reply<'rename'>> {
  const sourceHashed = await placeOf(volume, ctx, args.oldloc)
  if ('ok' in sourceHashed) return sourceHashed
  const targetHashed = await placeOf(volume, ctx, args.newloc)
  if ('ok' in targetHashed) return targetHashed
  let targetCached: Subvolume | undefined
  if (args.newloc.inode.linked) {
    const target = await locate(volume, ctx, args.newloc.inode)
    if (isFailure(target)) {
      if (!isGone(target)) return target
    } else {
      if (target.cached === undefined)
        return failure(isExclusive(args) ? Errno.EEXIST : Errno.EISDIR)
      targetCached = target.cached
    }
  }
  return renameFile(volume, ctx, args, {
    sourceCached,
    sourceHashed,
    targetCached,
    targetHashed,
  })
}

async function renameFile(
  volume: Distribution,
  ctx: Ctx,
  args: RenameArgs,
  places: Places,
  attempt = 1,
): Promise<Reply<'rename'>> {
  if (attempt > ATTEMPTS_MAX) return failure(Errno.EBUSY)
  const { oldloc, newloc } = args
  const names = [
    { on: places.sourceHashed, loc: parentLoc(oldloc), name: oldloc.name },
    { on: places.targetHashed, loc: parentLoc(newloc), name: newloc.name },
  ].sort(namespaceOrder)
  const files = [
    { on: places.sourceCached, loc: oldloc, name: '' },
    ...(places.targetCached === undefined
      ? []
      : [{ on: places.targetCached, loc: newloc, name: '' }]),
  ].sort(namespaceOrder)
  const checks = new RenameChecks(volume, ctx, args, places)
  const requests = [
    ...files.map(({ on, loc }) => migrateLock(on, loc, loc === newloc)),
    ...names.flatMap(({ on, loc, name }) => namespaceLocks(on, loc, name)),
  ]
  const locks = await acquire(volume, ctx, requests, { work: checks.early })
  // The migration lock fails if the source has left that subvolume.
  if (!locks.ok) return isGone(locks) ? stalePlaces(locks.errno) : locks
  const release = releaseWithTimeout(volume, ctx, locks, [oldloc, newloc])
  let settled: Awaited<ReturnType<typeof settle>>
  try {
    settled = await settle(volume, ctx, args, places, { checks, locks })
    if ('ok' in settled) return settled
    if (isExclusive(args)) {
      if ('same' in settled || settled.targetCached !== undefined) return failure(Errno.EEXIST)
      // The linkto file is stale: no other client can be creating it under this entry lock.
      if (settled.free !== true) await removeStaleLinkto(ctx, args.newloc, places.targetHashed)
      // From here on, each step fails if another client has created the target.
      return await renameLocked(volume, ctx, args, { ...settled, free: true }, locks)
    }
    if ('same' in settled) return unchanged(settled.same)
    if (settled.targetGfid === undefined || settled.targetGfid === newloc.inode.gfid)
      return await renameLocked(volume, ctx, args, settled, locks)
  } finally {
    await release()
  }
  // Another file has the target name now, so retry with its migration lock. A GlusterFS client may
  // hold that lock and wait for the entry lock, and a GlusterFS brick would then delay the rename:
  // a deadlock. The brick does not delay the lock holder's own rename.
  const { targetCached, targetGfid: gfid } = settled
  const { table } = newloc.inode
  const inode = table.ref(table.link(table.create(), { gfid, type: 0 }))
  try {
    const again = { ...args, newloc: { ...newloc, gfid, inode } }
    return await renameFile(volume, ctx, again, { ...places, targetCached }, attempt + 1)
  } finally {
    table.unref(inode)
  }
}

async function renameLocked(
  volume: Distribution,
  ctx: Ctx,
  args: RenameArgs,
  places: Places,
  locks: HeldLocks,
): Promise<Reply<'rename'>> {
  const { sourceCached, sourceHashed, targetCached, targetHashed } = places
  if (sourceCached === targetHashed || sourceCached === targetCached) {
    return renameInPlace(volume, ctx, args, places, locks)
  }
  if (places.free === true) {
    const reply = await renameBehindLinkto(volume, ctx, args, places, locks)
    if (reply !== undefined) return reply
    if (isExclusive(args)) return failure(Errno.EEXIST)
  }
  const root = internalCtx(ctx)
  // The order keeps the data reachable under a name at every step.
  if (targetHashed !== sourceHashed) {
    const failed = await forceLinkto(volume, ctx, args.oldloc, places)
    if (failed !== undefined) return failed
  }
  const link = (): Promise<Reply<'link'>> =>
    sourceCached.link(root, {
      oldloc: args.oldloc,
      newloc: args.newloc,
      xdata: new Dict()
        .setString('glusters.marker.dont-account', 'yes')
        .setString('changelog.rename-op', 'yes')
        .setString('force-replace', 'yes'),
    })
  let linked = await link()
  const taken = !linked.ok && linked.errno === Errno.EEXIST
  if (taken && (await dropHidden(root, sourceCached, args.newloc))) linked = await link()
  if (!linked.ok) {
    if (targetHashed !== sourceHashed) await removeLinkto(ctx, args.oldloc, targetHashed)
    if (isOutcomeUnknown('link', linked)) recoverLater(volume, ctx, args, places)
    return linked
  }
  const unsynced = await syncName(volume, ctx, sourceCached, args.newloc)
  const moved = unsynced ?? (await moveLinkto(volume, ctx, args, places))
  if (moved?.ok === false) {
    // After an unknown outcome the old target may be gone, and this link is then the only file with
    // the name.
    if (unsynced === undefined && isOutcomeUnknown('rename', moved))
      recoverLater(volume, ctx, args, places)
    else {
      const undone = await sourceCached.unlink(root, { loc: args.newloc, xflags: 0 })
      if (!undone.ok) recoverLater(volume, ctx, args, places)
    }
    if (targetHashed !== sourceHashed) await removeLinkto(ctx, args.oldloc, targetHashed)
    return moved
  }
  const uncommitted = await syncOrRecover(volume, ctx, args, places, [targetHashed, args.newloc])
  if (uncommitted !== undefined) return uncommitted
  const removed = await sourceCached.unlink(ctx, {
    loc: args.oldloc,
    xflags: 0,
    xdata: args.xdata,
  })
  const refused = await failedUnlink(root, sourceCached, args.oldloc, removed)
  const problem = refused ?? (await dropTarget(root, args, places))
  if (problem !== undefined) {
    // If the old name or the old target may be gone, the file keeps the target name.
    const undone =
      !problem.open && (await rollBackLink(volume, root, args, places, refused === undefined))
    // The file now has both names; the old target must not remain under one of them.
    if (!undone && refused !== undefined) await dropTarget(root, args, places)
    if (!undone) recoverLater(volume, ctx, args, places)
    return problem.failure
  }
  // An old name that came back would be a hard link, through which its next writer changes the target.
  const unfinished = await syncOrRecover(
    volume,
    ctx,
    args,
    places,
    [sourceCached, args.oldloc],
    [separateTarget(places), args.newloc],
  )
  if (unfinished !== undefined) return unfinished
  await dropSourceLinkto(ctx, args, places)
  if (removed.ok) linked.stat.nlink -= 1
  volume.states.set(args.oldloc.inode, { cached: sourceCached })
  return tidy({
    preoldparent: removed.ok ? removed.preparent : EMPTY_IATT.clone(),
    postoldparent: removed.ok ? removed.postparent : EMPTY_IATT.clone(),
    prenewparent: linked.preparent,
    postnewparent: linked.postparent,
    ...moved,
    ok: true,
    stat: linked.stat,
  })
}

/**
 * For a free target, which needs no atomic replacement: creates the linkto file, then renames on
 * the cached subvolume. If the rename fails, the next lookup removes the stale linkto file. Returns
 * undefined if another client has created the target meanwhile.
 */
async function renameBehindLinkto(
  volume: Distribution,
  ctx: Ctx,
  args: RenameArgs,
  places: Places,
  locks: HeldLocks,
): Promise<Reply<'rename'> | undefined> {
  const { sourceCached, sourceHashed, targetHashed } = places
  const failed = await makeLinkto(volume, ctx, {
    loc: { ...args.newloc, inode: args.oldloc.inode },
    gfid: args.oldloc.gfid,
    on: targetHashed,
    to: sourceCached,
    ...(places.owner === undefined ? {} : { owner: places.owner }),
  })
  if (failed !== undefined) return failed.errno === Errno.EEXIST ? undefined : failed
  const unsynced = await syncName(volume, ctx, targetHashed, args.newloc)
  if (unsynced !== undefined) {
    await removeLinkto(ctx, args.newloc, targetHashed)
    return unsynced
  }
  const reply =
    sourceHashed === sourceCached
      ? await locks.finish<'rename'>(ctx, sourceCached, { fop: 'rename', args })
      : await sourceCached.rename(ctx, args)
  if (reply.ok) {
    if (sourceHashed === sourceCached) return tidy(reply)
    const uncommitted = await syncName(volume, ctx, sourceCached, args.newloc)
    if (uncommitted !== undefined) return uncommitted
    await removeLinkto(ctx, args.oldloc, sourceHashed)
  } else if (!isOutcomeUnknown('rename', reply)) {
    // After an unknown outcome the file may have the target name, and needs its linkto file.
    await removeLinkto(ctx, args.newloc, targetHashed)
  }
  return tidy(reply)
}

/**
 * Removes a link that an interrupted rename has left under the target name. A file's last link is
 * never removed. Returns true if the name is free now.
 */
async function dropHidden(root: Ctx, on: Subvolume, name: Loc): Promise<boolean> {
  const loc = newInodeLoc(name)
  const there = await on.lookup(root, { loc })
  if (!there.ok || there.stat.isDirectory || there.stat.nlink < 2) return false
  return (await on.unlink(root, { loc: { ...loc, gfid: there.stat.gfid }, xflags: 0 })).ok
}

/**
 * Renames the linkto file to the target name, or recreates it if it is missing: the data file
 * already has that name. Returns undefined after recreating it.
 */
async function moveLinkto(
  volume: Distribution,
  ctx: Ctx,
  args: RenameArgs,
  places: Places,
): Promise<RenameReply | Failure | undefined> {
  const { targetCached, targetHashed } = places
  const moved = await targetHashed.rename(ctx, args)
  // If the old target is on the hashed subvolume, only this rename can replace it.
  if (moved.ok || targetCached === targetHashed) return moved
  if (!isGone(moved)) return moved
  volume.self.env.log.info('recreating a missing linkto file', {
    path: args.newloc.path,
    errno: moved.errno,
  })
  const failed = await forceLinkto(volume, ctx, renamedLoc(args), places)
  return failed === undefined ? undefined : moved
}

/** Creates the source's linkto file under the name of `loc`, on the target's hashed subvolume. */
function forceLinkto(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  { sourceCached, targetHashed, owner }: Places,
): Promise<Failure | undefined> {
  const request = { loc, gfid: loc.gfid, on: targetHashed, to: sourceCached, force: true }
  return makeLinkto(volume, ctx, owner === undefined ? request : { ...request, owner })
}

/** The source under the target's name. */
function renamedLoc({ oldloc: { gfid, inode }, newloc }: RenameArgs): Loc {
  return { ...newloc, gfid, inode }
}

async function renameInPlace(
  volume: Distribution,
  ctx: Ctx,
  args: RenameArgs,
  places: Places,
  locks: HeldLocks,
): Promise<Reply<'rename'>> {
  const { sourceCached, sourceHashed, targetCached, targetHashed } = places
  if (
    sourceHashed === sourceCached &&
    targetHashed === sourceCached &&
    (targetCached === undefined || targetCached === sourceCached)
  )
    return tidy(await locks.finish<'rename'>(ctx, sourceCached, { fop: 'rename', args }))
  // The target's linkto file is replaced afterwards, so that a failed rename leaves it intact. Its
  // successor is created first: a full brick could not do that later, and no lookup would find the file.
  const root = internalCtx(ctx)
  const prepares = targetHashed !== sourceCached && targetHashed !== sourceHashed
  const unprepared = prepares ? await forceLinkto(volume, root, args.oldloc, places) : undefined
  if (unprepared !== undefined) return unprepared
  const abandon = async (failed: Failure): Promise<Failure> => {
    if (prepares) await removeLinkto(ctx, args.oldloc, targetHashed)
    return failed
  }
  const reply = await sourceCached.rename(ctx, args)
  if (!reply.ok) {
    if (isOutcomeUnknown('rename', reply)) recoverLater(volume, ctx, args, places)
    return abandon(reply)
  }
  const uncommitted = await syncOrRecover(volume, ctx, args, places, [sourceCached, args.newloc])
  if (uncommitted !== undefined) return abandon(uncommitted)
  const refused = await dropTarget(root, args, places)
  if (refused !== undefined) {
    const undone = !refused.open && (await rollBackRename(volume, root, args, places))
    if (!undone) recoverLater(volume, ctx, args, places)
    return abandon(refused.failure)
  }
  const [unfinished] = await Promise.all([
    syncOrRecover(volume, ctx, args, places, [separateTarget(places), args.newloc]),
    targetHashed === sourceCached ? undefined : replaceLinkto(volume, root, args, places),
    sourceHashed === targetHashed ? undefined : dropSourceLinkto(ctx, args, places),
  ])
  return unfinished ?? tidy(reply)
}

/** Syncs names in parallel. After a failure the rename's outcome is unknown. */
async function syncOrRecover(
  volume: Distribution,
  ctx: Ctx,
  args: RenameArgs,
  places: Places,
  ...names: (readonly [Subvolume | undefined, Loc])[]
): Promise<Failure | undefined> {
  const results = await Promise.all(
    names.map(async ([on, name]) => on && syncName(volume, ctx, on, name)),
  )
  const failed = results.find(result => result !== undefined)
  if (failed !== undefined) recoverLater(volume, ctx, args, places)
  return failed
}

/** The old target's cached subvolume, unless a rename replaces the file there. */
function separateTarget({
  sourceCached,
  targetCached,
  targetHashed,
}: Places): Subvolume | undefined {
  return targetCached === targetHashed || targetCached === sourceCached ? undefined : targetCached
}

/**
 * Replaces the target's linkto file atomically, by renaming one of the old name over it. Other
 * clients would otherwise briefly get ENOENT.
 */
async function replaceLinkto(
  volume: Distribution,
  root: Ctx,
  args: RenameArgs,
  places: Places,
): Promise<void> {
  const moved = await places.targetHashed.rename(root, args)
  if (!moved.ok) await forceLinkto(volume, root, renamedLoc(args), places)
}

/** Removes the old name's linkto file, unless the rename has moved it. */
async function dropSourceLinkto(ctx: Ctx, args: RenameArgs, places: Places): Promise<void> {
  const { sourceCached, sourceHashed, targetHashed } = places
  const renamedOn =
    sourceCached === targetHashed || sourceCached === places.targetCached
      ? sourceCached
      : targetHashed
  if (sourceHashed !== sourceCached && sourceHashed !== renamedOn)
    await removeLinkto(ctx, args.oldloc, sourceHashed)
}

/** Unlinks the old target's data file, unless a rename has replaced it. */
async function dropTarget(
  ctx: Ctx,
  { newloc }: RenameArgs,
  places: Places,
): Promise<FailedUnlink | undefined> {
  const targetCached = separateTarget(places)
  if (targetCached === undefined) return undefined
  const removed = await targetCached.unlink(ctx, { loc: newloc, xflags: 0 })
  return failedUnlink(ctx, targetCached, newloc, removed)
}
