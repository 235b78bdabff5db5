/**
 * Linkto files: an empty file of mode 01000 on a name's hashed subvolume, whose xattr names the
 * cached subvolume. Facts: xlators/cluster/dht/src/dht-linkfile.c.
 */

import {
  type Ctx,
  Dict,
  type DirentPlus,
  EMPTY_IATT,
  entryLoc,
  Errno,
  type Failure,
  type Gfid,
  gfidText,
  hasLinktoMode,
  type Iatt,
  inodeLoc,
  internalFop,
  LINKTO_MODE,
  isUserPid,
  type Loc,
  NULL_GFID,
  type Reply,
  S_IFREG,
  SetAttr,
  SpecialPid,
  type Subvolume,
  UNLINK_GFID,
} from '@ashlar/core'
import { geometryOn, STRIPE_GEOMETRY } from '../shared/stripe-geometry.ts'
import {
  type Distribution,
  internalCtx,
  namelessLoc,
  newInodeLoc,
  NO_TIMES,
  ownTimesOnly,
} from './volume.ts'

/** The size requested for the xattr in a lookup. */
export const LINKTO_BYTES_MAX = 256

/** True for the attributes of a linkto file, when `xdata` carries its xattr. */
export function isLinkto(volume: Distribution, stat: Iatt, xdata: Dict | undefined): boolean {
  return hasLinktoMode(stat) && xdata?.has(volume.linktoKey) === true
}

/** True for a listed linkto file, also if the listing omits its attributes. */
export function isLinktoEntry(volume: Distribution, { stat, mode, dict }: DirentPlus): boolean {
  return hasLinktoMode({ mode: mode ?? stat.mode }) && dict?.has(volume.linktoKey) === true
}

/** The subvolume to which a linkto file points; undefined if this graph has none of that name. */
export function linktoTarget(volume: Distribution, xdata: Dict | undefined): Subvolume | undefined {
  const name = xdata?.getString(volume.linktoKey)
  return name === undefined ? undefined : volume.childByName(name)
}

export interface LinktoRequest {
  readonly loc: Loc
  readonly gfid: Gfid
  /** Subvolume that gets the linkto file. */
  readonly on: Subvolume
  /** Subvolume with the data. */
  readonly to: Subvolume
  /** Replaces another file's linkto file of that name. */
  readonly force?: boolean
  readonly owner?: { uid: number; gid: number }
}

/** Creates a linkto file. Succeeds if one with the same gfid exists. */
export async function makeLinkto(
  volume: Distribution,
  ctx: Ctx,
  request: LinktoRequest,
): Promise<Failure | undefined> {
  const xdata = internalFop()
    .setGfid('gfid-req', request.gfid)
    .setString(volume.linktoKey, request.to.name)
  // A lookup carries no time, and all replicas of the linkto file must get the same.
  const time = ctx.time === undefined || ctx.time === NO_TIMES ? ownTimesOnly(volume) : ctx.time
  const root = { ...internalCtx(ctx), time }
  const loc = { ...request.loc, gfid: request.gfid }
  const { inodes } = volume.self
  const inode = inodes.find(request.gfid) ?? inodes.create()
  const data = await geometryOn(request.to, root, namelessLoc({ ...loc, inode }, request.gfid))
  // A create has no file yet, and gives both the same geometry. A migration refuses one that differs.
  if (data.ok && data.geometry !== undefined) xdata.setString(STRIPE_GEOMETRY, data.geometry)
  const args = { loc, mode: S_IFREG | LINKTO_MODE, rdev: 0, umask: 0, xdata }
  const uid = request.owner?.uid ?? 0
  const gid = request.owner?.gid ?? 0
  const make = async (): Promise<Reply<'mknod'>> => {
    const reply = await request.on.mknod({ ...root, uid, gid }, args)
    if (reply.ok || reply.errno !== Errno.EACCES) return reply
    // The file's owner may lack write access to the directory: create as root, then chown.
    const made = await request.on.mknod(root, args)
    if (made.ok) await setOwner(root, request, { uid, gid })
    return made
  }
  const reply = await make()
  if (reply.ok) return undefined
  if (reply.errno !== Errno.EEXIST) return reply
  // Any entry other than a linkto file means that the name is taken.
  const asked = new Dict().setUint(volume.linktoKey, LINKTO_BYTES_MAX)
  const taken = { ...request.loc, inode: volume.self.inodes.create(), gfid: NULL_GFID }
  const there = await request.on.lookup(root, { loc: taken, xdata: asked })
  // The entry has just been removed. ENOENT would claim that its directory is missing.
  if (!there.ok) return there.errno === Errno.ENOENT && request.force !== true ? reply : there
  if (!isLinkto(volume, there.stat, there.xdata)) return reply
  if (there.stat.gfid === request.gfid) return undefined
  if (request.force !== true) return reply
  return replaceLinkto(volume, ctx, request, there.stat.gfid)
}

/**
 * Replaces the linkto file of `old`. No lookup finds a name that its hashed subvolume lacks, whereas
 * a wrong linkto file there starts a search. So that one stays until its successor is renamed over it,
 * unless a GlusterFS brick could block the rename. One with the right gfid only gets a new target.
 */
export async function replaceLinkto(
  volume: Distribution,
  ctx: Ctx,
  request: LinktoRequest,
  old: Gfid,
): Promise<Failure | undefined> {
  const { gfid, on } = request
  if (old === gfid) return redirectLinkto(volume, ctx, request)
  const newloc = newInodeLoc(request.loc)
  const { parent, name } = newloc
  const make = (loc: Loc) => makeLinkto(volume, ctx, { ...request, loc, force: false })
  const isHashed = parent !== undefined && on === volume.hashedChild(parent, name)
  if (!isHashed || !on.capabilities().isAshlar) {
    // GlusterFS's `force-replace` cannot be used: its server rejects a name that it has cached before
    // posix can replace it (server-resolve.c), and its brick loses the name if it has another linkto
    // file with that gfid.
    await (request.force === true ? removeLinkto : removeStaleLinkto)(ctx, newloc, on)
    return make(request.loc)
  }
  const oldloc = entryLoc(parent, `.linkto-${gfidText(gfid)}`, volume.self.inodes.obtain(gfid))
  const failed = await make(oldloc)
  if (failed !== undefined) return failed
  const moved = await on.rename(
    { ...internalCtx(ctx), time: NO_TIMES },
    { oldloc, newloc, xdata: internalFop() },
  )
  if (moved.ok) return undefined
  await removeStaleLinkto(ctx, oldloc, on)
  return moved
}

async function redirectLinkto(
  volume: Distribution,
  ctx: Ctx,
  { gfid, on, to }: LinktoRequest,
): Promise<Failure | undefined> {
  const loc = inodeLoc(volume.self.inodes.obtain(gfid))
  const dict = new Dict().setString(volume.linktoKey, to.name)
  const reply = await on.setxattr(removerCtx(ctx), { loc, dict, flags: 0, xdata: internalFop() })
  return reply.ok ? undefined : reply
}

/** Sets the owner of a linkto file. A failure matters only in sticky directories. */
async function setOwner(
  ctx: Ctx,
  { loc, gfid, on }: LinktoRequest,
  { uid, gid }: { uid: number; gid: number },
): Promise<void> {
  const stat = EMPTY_IATT.clone()
  stat.uid = uid
  stat.gid = gid
  const xdata = internalFop()
  const valid = SetAttr.UID | SetAttr.GID
  await on.setattr(ctx, { loc: namelessLoc(loc, gfid), stat, valid, xdata })
}

/** Unlinks the name only if it is a linkto file that no client has open. */
export async function removeStaleLinkto(ctx: Ctx, loc: Loc, on: Subvolume): Promise<void> {
  const xdata = new Dict()
    .setInt('unlink-only-if-dht-linkto-file', 1)
    .setInt('dont-unlink-for-open-fd', 1)
  await on.unlink(removerCtx(ctx), { loc, xflags: 0, xdata })
}

/**
 * Removes the linkto file of a deleted or renamed file; a failure is harmless. With `gfid`, an
 * Ashlar brick removes it only if the gfid matches.
 */
export async function removeLinkto(ctx: Ctx, loc: Loc, on: Subvolume, gfid?: Gfid): Promise<void> {
  const xdata = new Dict().setInt('unlink-only-if-dht-linkto-file', 1)
  if (gfid !== undefined) xdata.setGfid(UNLINK_GFID, gfid)
  await on.unlink(removerCtx(ctx), { loc, xflags: 0, xdata })
}

/**
 * Under root-squash a GlusterFS brick lets only a caller with a negative pid remove a linkto file. A
 * daemon keeps its own, which a read-only volume admits.
 */
function removerCtx(ctx: Ctx): Ctx {
  const pid = isUserPid(ctx.pid) ? SpecialPid.NO_ROOT_SQUASH : ctx.pid
  return { ...internalCtx(ctx), pid, time: ctx.time ?? NO_TIMES }
}
