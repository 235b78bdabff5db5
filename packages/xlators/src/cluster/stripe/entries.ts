/**
 * Entry fops. Each runs under the lock of its names, and commits with its step on the first child.
 * Links are added on the other children before that step and removed after it, so an interruption
 * can leak a piece but never leaves a file without one.
 */

import {
  assert,
  type Ctx,
  Dict,
  type EntryReply,
  Errno,
  exclusiveXdata,
  failure,
  type Failure,
  type FopArgs,
  type Gfid,
  Iatt,
  INTERNAL_FOP,
  isOutcomeUnknown,
  type Loc,
  type LookupReply,
  OpenFlag,
  renameOnly,
  type Reply,
  RMDIR_GFID,
  S_IFMT,
  S_IFREG,
  type Subvolume,
  UNLINK_GFID,
} from '@ashlar/core'
import { isRefusedAsOutgrown } from '@ashlar/formats'
import { syncEntries } from '../../barriers.ts'
import { STRIPE_GEOMETRY } from '../shared/stripe-geometry.ts'
import { mergeStats } from './attributes.ts'
import { onPieces, stripedFile } from './fan-out.ts'
import { decodeGeometry } from './geometry.ts'
import { empty } from './inode-fops.ts'
import { withNames } from './locks.ts'
import { lookup } from './lookup.ts'
import { removeOrphan } from './orphan.ts'
import { writeLabel } from './piece-xattrs.ts'
import { displace } from './repair.ts'
import { asRoot, firstFailure, gfidOf, isAbsent, type StripeSet } from './stripe-set.ts'

/** Distribute's check of the parent's layout, which only the first child stores. */
const PARENT_CHECK = 'glusterfs.preop.parent.key'
const PARENT_CHECK_FAILED = 'glusterfs.preop.check.failed'

/** What a locked name leads to on each child. */
interface Name {
  readonly ok: true
  readonly loc: Loc
  /** On the first child; undefined if the name is free. */
  readonly object: Iatt | undefined
  /** The other children on which the name leads to the same object. */
  readonly holders: readonly Subvolume[]
  /** The holders whose link can go with the name. A piece's last link stays while its file has another. */
  readonly removable: readonly Subvolume[]
  /** Other objects under this name, left by interrupted operations. */
  readonly leftovers: readonly { readonly child: Subvolume; readonly gfid: Gfid }[]
}

/** Fails unless every child replies, so that an operation does not start while one is down. */
async function inspect(set: StripeSet, ctx: Ctx, loc: Loc): Promise<Name | Failure> {
  const replies = await Promise.all(
    set.children.map(child => child.lookup(ctx, { loc: set.nameLoc(loc) })),
  )
  const [found] = replies as [Reply<'lookup'>]
  if (!found.ok && found.errno !== Errno.ENOENT) return found
  const failed = firstFailure(replies.filter(reply => !isAbsent(reply)))
  if (failed !== undefined) return failed
  const object = found.ok ? found.stat : undefined
  const entries = set.rest.flatMap(child => {
    const reply = replies[child.index]
    return reply?.ok === true ? [{ child, gfid: reply.stat.gfid }] : []
  })
  const holders = entries.filter(({ gfid }) => gfid === object?.gfid).map(({ child }) => child)
  const leftovers = entries.filter(({ gfid }) => gfid !== object?.gfid)
  const survives = object?.isRegular === true && object.nlink > 1
  const removable = holders.filter(
    ({ index }) => !survives || (replies[index] as LookupReply).stat.nlink > 1,
  )
  return { ok: true, loc, object, holders, removable, leftovers }
}

async function clearLeftovers(set: StripeSet, ctx: Ctx, name: Name): Promise<Failure | undefined> {
  const results = await Promise.all(
    name.leftovers.map(({ child, gfid }) => displace(set, ctx, child, name.loc, gfid)),
  )
  return results.find(result => result !== undefined)
}

/** Removes the link `loc` to `gfid` from a child other than the first. A failure leaks the link. */
async function removeLink(
  set: StripeSet,
  ctx: Ctx,
  child: Subvolume,
  entry: { readonly loc: Loc; readonly gfid: Gfid; readonly directory: boolean },
): Promise<void> {
  assert(child !== set.first, 'only the fop itself removes an entry from the first child')
  const { gfid, directory } = entry
  const loc = { ...entry.loc, gfid, inode: set.gfidLoc(gfid).inode }
  const xdata = new Dict().setGfid(directory ? RMDIR_GFID : UNLINK_GFID, gfid)
  const reply = await child[directory ? 'rmdir' : 'unlink'](ctx, { loc, xflags: 0, xdata })
  if (reply.ok || isAbsent(reply)) return
  if (reply.errno === Errno.ENOTEMPTY) await displace(set, ctx, child, loc, gfid)
  else {
    const fields = { child: child.name, path: loc.path, errno: reply.errno }
    set.self.env.log.warning('a deleted entry remains on a subvolume', fields)
  }
}

async function syncParent(
  set: StripeSet,
  ctx: Ctx,
  { parent }: Loc,
  children: readonly Subvolume[],
): Promise<Failure | undefined> {
  if (parent === undefined) return undefined
  const results = await Promise.all(
    children.map(child => syncEntries(set.self, asRoot(ctx), child, parent)),
  )
  return results.find(result => result !== undefined)
}

interface Addition {
  readonly name: Name
  readonly gfid: Gfid
  readonly directory: boolean
  /** The children other than the first that get the entry. */
  readonly others: readonly Subvolume[]
  add(child: Subvolume): Promise<EntryReply | Failure>
}

/** Adds an entry under a free name. Returns the replies of the first child and then of `others`. */
async function addEntry(
  set: StripeSet,
  ctx: Ctx,
  addition: Addition,
): Promise<EntryReply[] | Failure> {
  const { name, gfid, directory, others } = addition
  assert(name.object === undefined, 'an entry is added under a name that is in use')
  assert(!others.includes(set.first), 'the first child commits an entry, after the others')
  const blocked = await clearLeftovers(set, ctx, name)
  if (blocked !== undefined) return blocked
  const replies = await Promise.all(others.map(child => addition.add(child)))
  // Without the sync, a power failure could leave a piece with fewer links than its file, or with none.
  const failed =
    firstFailure(replies) ?? (directory ? undefined : await syncParent(set, ctx, name.loc, others))
  const committed = failed ?? (await addition.add(set.first))
  if (committed.ok) return [committed, ...(replies as EntryReply[])]
  if (failed !== undefined || (await hasNoEffect(set, ctx, addition, committed))) {
    const added = others.filter((_, i) => replies[i]?.ok === true)
    const entry = { loc: name.loc, gfid, directory }
    await Promise.all(added.map(child => removeLink(set, ctx, child, entry)))
  }
  return committed
}

/** Whether a failed step on the first child has certainly not created the entry. */
async function hasNoEffect(
  set: StripeSet,
  ctx: Ctx,
  { name, gfid }: Addition,
  failed: Failure,
): Promise<boolean> {
  if (failed.xdata?.has(PARENT_CHECK_FAILED) === true || isRefusedAsOutgrown(failed)) return true
  if (isOutcomeUnknown('create', failed)) return false
  const found = await set.first.lookup(asRoot(ctx), { loc: set.nameLoc(name.loc) })
  return found.ok ? found.stat.gfid !== gfid : isAbsent(found)
}

/** A copy of a creating fop's xdata, for `child`. */
function xdataFor(child: Subvolume, given: Dict | undefined): Dict {
  const xdata = given?.clone() ?? new Dict()
  xdata.delete(STRIPE_GEOMETRY)
  const checked = xdata.getString(PARENT_CHECK)
  if (child.index > 0 && checked !== undefined) {
    xdata.delete(PARENT_CHECK)
    xdata.delete(checked)
  }
  return xdata
}

/** Locks the name and runs `work` with what it leads to. */
function withName<R>(
  set: StripeSet,
  caller: Ctx,
  loc: Loc,
  work: (guarded: Ctx, name: Name) => Promise<R | Failure> | Failure,
): Promise<R | Failure> {
  return withNames(set, caller, [loc], async ctx => {
    const name = await inspect(set, ctx, loc)
    return name.ok ? work(ctx, name) : name
  })
}

async function createPieces(
  set: StripeSet,
  ctx: Ctx,
  { name, xdata }: { readonly name: Name; readonly xdata: Dict | undefined },
  call: (child: Subvolume, xdata: Dict) => Promise<EntryReply | Failure>,
): Promise<EntryReply | Failure> {
  const gfid = xdata?.getGfid('gfid-req')
  if (gfid === undefined) return failure(Errno.EINVAL)
  const given = xdata?.getString(STRIPE_GEOMETRY)
  const pieces =
    given === undefined ? set.newPieces(name.loc.path) : set.piecesWith(decodeGeometry(given))
  const add = async (child: Subvolume): Promise<EntryReply | Failure> => {
    const label = { index: child.index, ...pieces }
    const attempt = () => call(child, writeLabel(xdataFor(child, xdata), set.self.name, label))
    const reply = await attempt()
    const isOccupied = !reply.ok && reply.errno === Errno.EEXIST && child !== set.first
    return isOccupied && (await removeOrphan(set, ctx, child, gfid)) ? attempt() : reply
  }
  const addition = { name, gfid, directory: false, others: pieces.children.slice(1), add }
  const replies = await addEntry(set, ctx, addition)
  if ('ok' in replies) return replies
  // An internal mknod links the pieces that its gfid already has, and they keep their labels.
  set.remember(name.loc.inode, gfid, {
    ...pieces,
    isProvisional: xdata?.has(INTERNAL_FOP) === true,
  })
  const stats = replies.map(reply => reply.stat)
  return { ...(replies[0] as EntryReply), stat: mergeStats(pieces, stats) }
}

export function create(
  set: StripeSet,
  caller: Ctx,
  args: FopArgs['create'],
): Promise<Reply<'create'>> {
  // On a brick, flags of 0 mean O_RDWR | O_EXCL.
  const exclusive = args.flags === 0 || (args.flags & OpenFlag.EXCL) !== 0
  return withName(set, caller, args.loc, (ctx, name) => {
    if (name.object !== undefined)
      return exclusive ? failure(Errno.EEXIST) : openExisting(set, ctx, args, name)
    const flags = args.flags === 0 ? 0 : args.flags | OpenFlag.EXCL
    return createPieces(set, ctx, { name, xdata: args.xdata }, (child, xdata) =>
      child.create(ctx, { ...args, flags, xdata }),
    )
  })
}

/** A create without O_EXCL of a name that another client has created since it was looked up. */
async function openExisting(
  set: StripeSet,
  ctx: Ctx,
  args: FopArgs['create'],
  name: Name,
): Promise<Reply<'create'>> {
  const { gfid, isDirectory, type } = name.object as Iatt
  if (type !== S_IFREG) return failure(isDirectory ? Errno.EISDIR : Errno.EEXIST)
  const { inodes } = set.self
  const inode = inodes.ref(inodes.link(inodes.create(), { gfid, type }))
  try {
    const loc = set.gfidLoc(gfid)
    const file = (await stripedFile(set, ctx, loc)) ?? failure(Errno.EEXIST)
    if (!file.ok) return file
    const flags = args.flags & ~(OpenFlag.CREAT | OpenFlag.TRUNC)
    const opened = await onPieces(file, child => child.open(ctx, { loc, fd: args.fd, flags }))
    if ('ok' in opened) return opened
    if ((args.flags & OpenFlag.TRUNC) !== 0) {
      const cut = await empty(set, ctx, loc)
      if (!cut.ok) return cut
    }
    const found = await lookup(set, ctx, { loc: args.loc })
    if (!found.ok) return found
    const { stat, postparent } = found
    return { ok: true, stat, preparent: postparent, postparent: postparent.clone() }
  } finally {
    inodes.unref(inode)
  }
}

export function mknod(
  set: StripeSet,
  caller: Ctx,
  args: FopArgs['mknod'],
): Promise<Reply<'mknod'>> {
  const type = args.mode & S_IFMT
  if (type !== S_IFREG && type !== 0) return set.first.mknod(caller, args)
  return withName(set, caller, args.loc, (ctx, name) => {
    if (name.object !== undefined) return failure(Errno.EEXIST)
    return createPieces(set, ctx, { name, xdata: args.xdata }, (child, xdata) =>
      child.mknod(ctx, { ...args, xdata }),
    )
  })
}

export function mkdir(
  set: StripeSet,
  caller: Ctx,
  args: FopArgs['mkdir'],
): Promise<Reply<'mkdir'>> {
  return withName(set, caller, args.loc, async (ctx, name) => {
    const gfid = args.xdata?.getGfid('gfid-req')
    if (gfid === undefined) return failure(Errno.EINVAL)
    if (name.object !== undefined) return failure(Errno.EEXIST)
    // Distribute repeats an interrupted mkdir with the same gfid.
    const done = name.leftovers.filter(leftover => leftover.gfid === gfid)
    const replies = await addEntry(set, ctx, {
      name: { ...name, leftovers: name.leftovers.filter(leftover => !done.includes(leftover)) },
      gfid,
      directory: true,
      others: set.rest.filter(child => !done.some(leftover => leftover.child === child)),
      add: child => child.mkdir(ctx, { ...args, xdata: xdataFor(child, args.xdata) }),
    })
    return 'ok' in replies ? replies : (replies[0] as EntryReply)
  })
}

export async function link(
  set: StripeSet,
  caller: Ctx,
  args: FopArgs['link'],
): Promise<Reply<'link'>> {
  const file = await stripedFile(set, caller, args.oldloc)
  if (file === undefined) return set.first.link(caller, args)
  if (!file.ok) return file
  const { pieces } = file
  return withName(set, caller, args.newloc, async (ctx, name) => {
    if (name.object !== undefined) return failure(Errno.EEXIST)
    const others = pieces.children.filter(child => child !== set.first)
    const replies = await addEntry(set, ctx, {
      name,
      gfid: gfidOf(args.oldloc),
      directory: false,
      others,
      add: child => child.link(ctx, args),
    })
    if ('ok' in replies) return replies
    const stats = pieces.children.map(
      child => (replies[others.indexOf(child) + 1] as EntryReply).stat,
    )
    return { ...(replies[0] as EntryReply), stat: mergeStats(pieces, stats) }
  })
}

/** unlink and rmdir. The first child evaluates the conditions in xdata. */
export function remove(
  set: StripeSet,
  caller: Ctx,
  fop: 'unlink' | 'rmdir',
  args: FopArgs['unlink'],
): Promise<Reply<'unlink'>> {
  return withName(set, caller, args.loc, async (ctx, { object, removable }) => {
    if (object === undefined) return failure(Errno.ENOENT)
    const reply = await set.first[fop](ctx, args)
    if (!reply.ok) return reply
    // If a power failure undid the unlink on the first child, the file would lack its pieces.
    if (object.isRegular) {
      const unsynced = await syncParent(set, ctx, args.loc, [set.first])
      if (unsynced !== undefined) return unsynced
    }
    const entry = { loc: args.loc, gfid: object.gfid, directory: object.isDirectory }
    await Promise.all(removable.map(child => removeLink(set, ctx, child, entry)))
    return reply
  })
}

export function rename(
  set: StripeSet,
  caller: Ctx,
  args: FopArgs['rename'],
): Promise<Reply<'rename'>> {
  const { oldloc, newloc } = args
  return withNames(set, caller, [oldloc, newloc], async ctx => {
    const [from, to] = await Promise.all([inspect(set, ctx, oldloc), inspect(set, ctx, newloc)])
    if (!from.ok) return from
    if (!to.ok) return to
    if (from.object === undefined) return failure(Errno.ENOENT)
    const blocked = await clearLeftovers(set, ctx, to)
    if (blocked !== undefined) return blocked
    const reply = await set.first.rename(ctx, args)
    if (!reply.ok) return reply
    const { gfid, isRegular } = from.object
    // If a power failure undid the rename on the first child, the old target would lack its pieces.
    if (to.object?.isRegular === true) {
      const unsynced = await syncParent(set, ctx, newloc, [set.first])
      if (unsynced !== undefined) return unsynced
    }
    // A rename between two links of one file changes nothing.
    if (gfid !== to.object?.gfid)
      await Promise.all(set.rest.map(child => followRename(set, ctx, child, from, to)))
    if (!isRegular) return reply
    // The rename has happened, so a failure here must not fail it. Empty attributes are not cached.
    const found = await lookup(set, asRoot(ctx), { loc: set.gfidLoc(gfid) })
    return { ...reply, stat: found.ok ? found.stat : identityOnly(reply.stat) }
  })
}

function identityOnly({ gfid }: Iatt): Iatt {
  return Object.assign(new Iatt(), { gfid })
}

/**
 * Repeats a committed rename on `child`. If that fails, the object is still found there by gfid.
 */
async function followRename(
  set: StripeSet,
  ctx: Ctx,
  child: Subvolume,
  from: Name,
  to: Name,
): Promise<void> {
  if (to.object !== undefined && to.removable.includes(child)) {
    const { gfid, isDirectory } = to.object
    await removeLink(set, ctx, child, { loc: to.loc, gfid, directory: isDirectory })
  }
  if (!from.holders.includes(child)) return
  const { gfid } = from.object as Iatt
  const oldloc = { ...from.loc, gfid, inode: set.gfidLoc(gfid).inode }
  // This child cannot check the lock. If the request is late, the target may be another client's piece.
  const args = { oldloc, newloc: set.nameLoc(to.loc), xdata: exclusiveXdata() }
  const moved = await child.rename(ctx, renameOnly(args, gfid))
  if (moved.ok) return
  const fields = { child: child.name, path: oldloc.path, errno: moved.errno }
  set.self.env.log.warning('a renamed entry keeps its old name on a subvolume', fields)
}
