/**
 * Renames a file, whose names may hash to other subvolumes than the cached one. Facts:
 * xlators/cluster/dht/src/dht-rename.c. This file finds the places and takes the locks, and
 * rename-steps.ts has the steps.
 */

import {
  type Ctx,
  Errno,
  failure,
  type FopArgs,
  type Iatt,
  type Inode,
  inodeLoc,
  isExclusive,
  isGone,
  type RenameReply,
  type Reply,
  type Subvolume,
} from '@ashlar/core'
import { markedPhase } from '@ashlar/formats'
import { settleEntry } from '../contested-entries.ts'
import { parentLoc, placeOf } from '../directories/directories.ts'
import { acquire } from '../locks/held-locks.ts'
import { syncUnsettledLayout } from '../directories/layout-sync.ts'
import { removeStaleLinkto } from '../linkto.ts'
import { isFailure, locate } from '../locate.ts'
import { migrateLock, namespaceLocks, namespaceOrder } from '../locks/locks.ts'
import { confirmCommitHash, lookup, refreshLayout } from '../lookup.ts'
import { releaseWithTimeout } from '../locks/lock-timeout.ts'
import {
  type Places,
  RenameChecks,
  settle,
  STALE_PLACES,
  stalePlaces,
  unchanged,
} from './rename-check.ts'
import { renameDirectory } from './rename-directory.ts'
import { tidy } from './directory-progress.ts'
import { isSpecial, mayHaveCopy, mayHaveUnreachableCopy, unlinkCopies } from '../remove-file.ts'
import { renameLocked } from './rename-steps.ts'
import type { Distribution } from '../volume.ts'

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
    if (reply.ok) return withTrueMode(volume, ctx, oldloc.inode, reply)
    if (reply.xdata?.has(STALE_PLACES) !== true) return reply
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

/** An interrupted migration leaves its marks in the mode. Only a lookup can tell them from a user's bits. */
async function withTrueMode(
  volume: Distribution,
  ctx: Ctx,
  inode: Inode,
  reply: RenameReply,
): Promise<RenameReply> {
  if (markedPhase(reply.stat) !== 'copying') return reply
  const found = await lookup(volume, ctx, { loc: inodeLoc(inode) })
  if (found.ok) reply.stat.mode = found.stat.mode
  return reply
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
  await confirmCommitHash(volume, ctx, targetHashed)
  const syncing = syncUnsettledLayout(volume, ctx, args.newloc)
  const unsynced = syncing && (await syncing)
  if (unsynced !== undefined) return unsynced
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
    if ('same' in settled)
      return isExclusive(args) ? failure(Errno.EEXIST) : unchanged(settled.same)
    if (!('contested' in settled)) {
      if (isExclusive(args)) return await renameExclusive(volume, ctx, args, settled, locks)
      if (settled.target === undefined || settled.target.gfid === newloc.inode.gfid)
        return await renameWithCopies(volume, locks.guard(ctx), args, settled, locks)
    }
  } finally {
    await release()
  }
  if ('contested' in settled) {
    const failed = await settleEntry(volume, ctx, settled.contested, { wait: true })
    return failed ?? renameFile(volume, ctx, args, places, attempt + 1)
  }
  // Another file has the target name now, so retry with its migration lock. A GlusterFS client may
  // hold that lock and wait for the entry lock, and a GlusterFS brick would then delay the rename:
  // a deadlock. The brick does not delay the lock holder's own rename.
  const { targetCached } = settled
  const { gfid } = settled.target as Iatt
  const { table } = newloc.inode
  using inode = table.ref(table.link(table.create(), { gfid, type: 0 }))
  const again = { ...args, newloc: { ...newloc, gfid, inode } }
  return await renameFile(volume, ctx, again, { ...places, targetCached }, attempt + 1)
}

async function renameExclusive(
  ...[volume, ctx, args, places, locks]: Parameters<typeof renameLocked>
): Promise<Reply<'rename'>> {
  if (places.targetCached !== undefined) return failure(Errno.EEXIST)
  // The linkto file is stale: no other client can be creating it under this entry lock.
  if (places.free !== true) await removeStaleLinkto(ctx, args.newloc, places.targetHashed)
  // From here on, each step fails if another client has created the target.
  return renameWithCopies(volume, locks.guard(ctx), args, { ...places, free: true }, locks)
}

/** Also removes what a migration has copied of the source and of the replaced file. */
async function renameWithCopies(
  ...parameters: Parameters<typeof renameLocked>
): Promise<Reply<'rename'>> {
  const [volume, ctx, { oldloc, newloc }, { sourceCached, targetCached }] = parameters
  if ([oldloc, newloc].some(isSpecial)) await confirmCommitHash(volume, ctx, sourceCached)
  if ([oldloc, newloc].some(loc => mayHaveUnreachableCopy(volume, loc)))
    return failure(Errno.ENOTCONN)
  // The target's copy could be in the way of the source's new link.
  if (targetCached !== undefined && mayHaveCopy(volume, newloc)) {
    const kept = await unlinkCopies(volume, ctx, newloc, targetCached)
    if (kept !== undefined) return kept
  }
  const reply = await renameLocked(...parameters)
  if (!reply.ok || !mayHaveCopy(volume, oldloc)) return reply
  return (await unlinkCopies(volume, ctx, oldloc, sourceCached)) ?? reply
}
