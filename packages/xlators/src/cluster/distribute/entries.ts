/**
 * create, mknod, symlink and link. A file is created on its hashed subvolume unless that is short
 * of space; the hashed subvolume then gets a linkto file. Facts:
 * xlators/cluster/dht/src/dht-common.c, dht-linkfile.c.
 */

import {
  type Ctx,
  Dict,
  Errno,
  type EntryReply,
  failure,
  type Failure,
  type FopArgs,
  hasLinktoMode,
  isGone,
  isOutcomeUnknown,
  type Loc,
  OpenFlag,
  type Reply,
  type Subvolume,
} from '@ashlar/core'
import { lookupName } from './contested-entries.ts'
import { asDirectory } from './directories/directory-stats.ts'
import { onHashed, parentLoc, whileHashed, withParentCheck } from './directories/directories.ts'
import { acquire } from './locks/held-locks.ts'
import { placementOn } from './directories/layout-check.ts'
import { type LinktoRequest, makeLinkto, removeLinkto } from './linkto.ts'
import { isFailure, locate } from './locate.ts'
import { layoutReadLock, namespaceLocks } from './locks/locks.ts'
import { lookup } from './lookup.ts'
import { onFile } from './migration/migration.ts'
import { syncName } from './name-sync.ts'
import { unlessOutgrown } from './outgrown.ts'
import { repairNameSoon } from './rename/rename-recovery.ts'
import { type Distribution, internalCtx, newInodeLoc } from './volume.ts'

/**
 * Creates a file on its hashed subvolume, or elsewhere with a linkto file if that is full or
 * decommissioned.
 */
async function place(
  volume: Distribution,
  ctx: Ctx,
  args: { loc: Loc; xdata?: Dict | undefined },
  make: (child: Subvolume, xdata: Dict | undefined) => Promise<EntryReply | Failure>,
): Promise<EntryReply | Failure> {
  const { loc } = args
  if (volume.single)
    return remembered(
      volume,
      loc,
      volume.children[0] as Subvolume,
      await make(volume.children[0] as Subvolume, args.xdata),
    )
  volume.space.refreshSoon()
  return onHashed<EntryReply>(volume, ctx, loc, async hashed => {
    const isAvoided = volume.space.isFilled(hashed) || volume.decommissioned.has(hashed.name)
    const chosen = isAvoided ? volume.space.alternative(hashed) : hashed
    if (chosen === hashed) {
      const xdata = withParentCheck(volume, args.xdata, loc, hashed)
      return remembered(volume, loc, hashed, await make(hashed, xdata))
    }
    const gfid = args.xdata?.getGfid('gfid-req')
    if (gfid === undefined) return failure(Errno.EINVAL)
    return withName(volume, ctx, loc, hashed, async () => {
      const link = { loc, gfid, on: hashed, to: chosen, owner: ctx }
      const failed = await makeLinkto(volume, ctx, link)
      if (failed !== undefined) return failed
      // The file's fsync does not reach this subvolume, and no lookup finds the file without its linkto file.
      const reply = (await syncName(volume, ctx, hashed, loc)) ?? (await make(chosen, args.xdata))
      // After an unknown outcome the file may exist, and needs its linkto file.
      if (!reply.ok && !isOutcomeUnknown('create', reply)) await withdrawLinkto(volume, ctx, link)
      return remembered(volume, loc, chosen, reply)
    })
  })
}

/** Removes the linkto file of a failed call, unless an earlier call has given the same file that name. */
async function withdrawLinkto(
  volume: Distribution,
  ctx: Ctx,
  { loc, gfid, on, to }: LinktoRequest,
): Promise<void> {
  const there = await lookupName(volume, ctx, to, loc)
  if (there.ok ? there.stat.gfid !== gfid : isGone(there)) await removeLinkto(ctx, loc, on)
}

/**
 * Runs `work`, which creates a linkto file before its data file, under the entry lock. A concurrent
 * lookup would otherwise remove the linkto file as stale.
 */
function withName<R extends { ok: true }>(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  hashed: Subvolume,
  work: () => Promise<R | Failure>,
): Promise<R | Failure> {
  return whileHashed(volume, ctx, loc, namespaceLocks(hashed, parentLoc(loc), loc.name), work)
}

/** Waits for the rename or unlink that has the name's lock. */
export async function awaitName(volume: Distribution, ctx: Ctx, loc: Loc): Promise<void> {
  const hashed = volume.hashedChild(loc.parent, loc.name)
  if (hashed === undefined) return
  const locks = await acquire(volume, ctx, namespaceLocks(hashed, parentLoc(loc), loc.name))
  if (locks.ok) locks.release()
}

function remembered(
  volume: Distribution,
  loc: Loc,
  child: Subvolume,
  reply: EntryReply | Failure,
): EntryReply | Failure {
  if (!reply.ok) return reply
  volume.remember(loc.inode, reply.stat.gfid, { cached: child })
  asDirectory(reply.preparent)
  asDirectory(reply.postparent)
  return reply
}

export async function create(
  volume: Distribution,
  ctx: Ctx,
  args: FopArgs['create'],
  isRepeated = false,
): Promise<Reply<'create'>> {
  const reply = await place(volume, ctx, args, (child, xdata) =>
    child.create(ctx, { ...args, xdata }),
  )
  // A client that knows of a second subvolume can have put a linkto file on the only one.
  if (volume.single && !(reply.ok && hasLinktoMode(reply.stat))) return reply
  if (reply.ok && !volume.single)
    volume.files.opened(args.fd, volume.states.get(args.loc.inode)?.cached)
  if ((args.flags & OpenFlag.EXCL) !== 0) return reply
  const behind = reply.ok
    ? hasLinktoMode(reply.stat)
    : reply.errno === Errno.EACCES || reply.errno === Errno.EEXIST
  if (!behind) return reply
  const opened = await openBehindLinkto(volume, ctx, args, reply)
  if (opened !== undefined) return opened
  // An unlink keeps the linkto file, and perhaps the name's lock, until it has synced the data file's removal.
  await awaitName(volume, ctx, args.loc)
  // The fd is open on that linkto file, so only the caller can try again.
  if (reply.ok) return failure(Errno.ESTALE)
  return isRepeated ? reply : create(volume, ctx, args, true)
}

/**
 * A create without O_EXCL hits a linkto file if another client has created the name since this
 * client's lookup. The brick has then opened the linkto file, or failed with EACCES because of its
 * mode. Opens the data file instead. Undefined if there is none.
 */
async function openBehindLinkto(
  volume: Distribution,
  ctx: Ctx,
  args: FopArgs['create'],
  reply: EntryReply | Failure,
): Promise<Reply<'create'> | undefined> {
  const met = reply.ok
    ? volume.states.get(args.loc.inode)?.cached
    : volume.hashedChild(args.loc.parent, args.loc.name)
  volume.states.set(args.loc.inode, undefined)
  const found = await lookup(volume, internalCtx(ctx), { loc: args.loc })
  if (!found.ok && found.errno === Errno.ENOENT) return undefined
  if (!found.ok) return reply.ok ? found : reply
  const cached = volume.states.get(args.loc.inode)?.cached
  if (cached === undefined) return failure(Errno.EISDIR)
  if (cached === met) return reply
  const loc = { ...args.loc, gfid: found.stat.gfid }
  const flags = args.flags & ~(OpenFlag.CREAT | OpenFlag.EXCL)
  const there = await cached.open(ctx, { loc, fd: args.fd, flags })
  if (!there.ok) return there
  volume.files.opened(args.fd, cached)
  const { postparent } = found
  const parents = reply.ok ? reply : { preparent: postparent, postparent: postparent.clone() }
  return { ...parents, ok: true, stat: found.stat }
}

export function mknod(
  volume: Distribution,
  ctx: Ctx,
  args: FopArgs['mknod'],
): Promise<Reply<'mknod'>> {
  return place(volume, ctx, args, (child, xdata) => child.mknod(ctx, { ...args, xdata }))
}

export async function symlink(
  volume: Distribution,
  ctx: Ctx,
  args: FopArgs['symlink'],
): Promise<Reply<'symlink'>> {
  const { loc } = args
  return onHashed<EntryReply>(volume, ctx, loc, async hashed => {
    const make = async (): Promise<Reply<'symlink'>> =>
      remembered(volume, loc, hashed, await hashed.symlink(ctx, args))
    if (volume.single) return make()
    const reply = await whileHashed(
      volume,
      ctx,
      loc,
      [layoutReadLock(hashed, parentLoc(loc))],
      make,
    )
    if (reply.ok) await followLayout(volume, ctx, loc, hashed)
    return reply
  })
}

/** Links on the cached subvolume. If the new name hashes elsewhere, it gets a linkto file there. */
export async function link(
  volume: Distribution,
  ctx: Ctx,
  args: FopArgs['link'],
): Promise<Reply<'link'>> {
  const state = await locate(volume, ctx, args.oldloc.inode)
  if (isFailure(state)) return state
  if (!volume.single && state.cached === undefined) return failure(Errno.EPERM) // a directory
  const loc = args.newloc
  const linktos = new Set<Subvolume>()
  // The migrator moves only the names that it knows: a link added while it copies would be left on
  // the stub.
  return onFile<'link'>(volume, ctx, {
    class: 'exclusive',
    inode: args.oldloc.inode,
    once: true,
    call: async cached => {
      const reply = await linkOn(volume, ctx, args, cached, linktos)
      if (reply.ok || reply.errno !== Errno.EEXIST || !linktos.has(cached)) return reply
      return (await ownLink(volume, ctx, args, cached)) ?? reply
    },
    undo: async source => {
      await source.unlink(internalCtx(ctx), { loc, xflags: 0 })
      const hashed = volume.hashedChild(loc.parent, loc.name)
      if (hashed !== undefined && hashed !== source) await removeLinkto(ctx, loc, hashed)
    },
  })
}

/** The linkto file of an earlier attempt is a hard link to the data if the file has migrated to its subvolume. */
async function ownLink(
  volume: Distribution,
  ctx: Ctx,
  { oldloc, newloc }: FopArgs['link'],
  cached: Subvolume,
): Promise<Reply<'link'> | undefined> {
  const found = await cached.lookup(internalCtx(ctx), { loc: newInodeLoc(newloc) })
  if (!found.ok || found.stat.gfid !== oldloc.gfid) return undefined
  await followLayout(volume, ctx, newloc, cached)
  // A mknod has made the link: it neither sets the ctime nor invalidates the file on other clients.
  const touch = { loc: oldloc, stat: found.stat, valid: 0 }
  const touched = await cached.setattr(internalCtx(ctx), touch)
  if (!touched.ok)
    volume.self.env.log.warning('cannot set the ctime after a link', {
      name: newloc.name,
      errno: touched.errno,
    })
  const { postparent } = found
  return remembered(volume, newloc, cached, {
    ok: true,
    stat: touched.ok ? touched.poststat : found.stat,
    preparent: postparent.clone(),
    postparent,
  })
}

/** Adds the subvolume that gets a linkto file to `linktos`. */
function linkOn(
  volume: Distribution,
  ctx: Ctx,
  args: FopArgs['link'],
  cached: Subvolume,
  linktos: Set<Subvolume>,
): Promise<Reply<'link'>> {
  const { newloc, oldloc } = args
  return onHashed<EntryReply>(volume, ctx, newloc, async hashed => {
    const reply = await linkBehind(hashed)
    if (reply.ok) await followLayout(volume, ctx, newloc, hashed)
    return reply
  })

  async function make(): Promise<Reply<'link'>> {
    return remembered(volume, newloc, cached, await cached.link(ctx, args))
  }

  function linkBehind(hashed: Subvolume): Promise<Reply<'link'>> {
    if (volume.single) return unlessOutgrown(volume, ctx, newloc, make)
    if (hashed === cached)
      return whileHashed(volume, ctx, newloc, [layoutReadLock(hashed, parentLoc(newloc))], make)
    return withName(volume, ctx, newloc, hashed, async () => {
      const loc = { ...newloc, inode: oldloc.inode }
      const link = { loc, gfid: oldloc.gfid, on: hashed, to: cached, owner: ctx }
      const failed = await makeLinkto(volume, ctx, link)
      if (failed !== undefined) return failed
      linktos.add(hashed)
      // If a power failure took the linkto file alone, lookups would miss the new name.
      const reply = (await syncName(volume, ctx, hashed, newloc)) ?? (await cached.link(ctx, args))
      // After an unknown outcome the link may exist, and needs its linkto file.
      if (!reply.ok && reply.errno !== Errno.EEXIST && !isOutcomeUnknown('link', reply))
        await withdrawLinkto(volume, ctx, link)
      return remembered(volume, newloc, cached, reply)
    })
  }
}

/**
 * A link or symlink can lose the layout's lock while it waits. If a fix-layout has run meanwhile, rebalance may have
 * passed the directory already, so the new hashed subvolume gets its linkto file here.
 */
async function followLayout(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  hashed: Subvolume,
): Promise<void> {
  if ((await placementOn(volume, ctx, loc, hashed)) === 'current') return
  await repairNameSoon(volume, internalCtx(ctx), loc)
}
