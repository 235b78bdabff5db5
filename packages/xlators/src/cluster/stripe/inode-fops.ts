/** Fops on a whole inode that involve more than the first child. */

import {
  type ChangeReply,
  type Ctx,
  delay,
  Dict,
  Errno,
  failure,
  type Failure,
  type FopArgs,
  fullestDeemed,
  type Iatt,
  type Loc,
  type OnLoc,
  OpenFlag,
  type Reply,
  SetAttr,
  type Statfs,
  type StatReply,
  type Subvolume,
} from '@ashlar/core'
import { READ_FENCE_KEY } from '../shared/read-fence.ts'
import { STRIPE_GEOMETRY } from '../shared/stripe-geometry.ts'
import { mergeChanges, mergeStats } from './attributes.ts'
import {
  explain,
  onPieces,
  pathlessLoc,
  statFile,
  type StripedFile,
  stripedFile,
} from './fan-out.ts'
import { encodeGeometry, toPiece } from './geometry.ts'
import { withEnd, withPermissions } from './locks.ts'
import { isPieceXattr } from './piece-xattrs.ts'
import { firstFailure, isAbsent, type Pieces, type StripeSet } from './stripe-set.ts'

type Call<R> = (child: Subvolume) => Promise<R | Failure>
/** `ctx` is the caller's, with the lock that the change needs. */
type ChangeCall<R> = (child: Subvolume, ctx: Ctx) => Promise<R | Failure>
type Done = { readonly ok: true }

/** How long a truncate into a hole waits for the reads that have seen only some pieces. */
const RUNNING_READS_MS = 100
const PERMISSIONS = SetAttr.MODE | SetAttr.UID | SetAttr.GID
/** ACLs in their stored form, and in the text form that bricks convert. */
const ACL_KEY = /^(system\.posix_acl_|glusterfs\.posix\.(default_)?acl$)/
const PATHINFO: ReadonlySet<string> = new Set(['trusted.glusterfs.pathinfo', 'glusterfs.pathinfo'])

/** open and flush: on every piece of a regular file, otherwise on the first child. */
export async function onFile(
  set: StripeSet,
  ctx: Ctx,
  loc: Loc,
  call: Call<Done>,
): Promise<Done | Failure> {
  const file = await stripedFile(set, ctx, loc)
  if (file === undefined) return call(set.first)
  if (!file.ok) return file
  const replies = await onPieces(file, call)
  return 'ok' in replies ? replies : (replies[file.pieces.primary] as Done)
}

export async function stat(
  set: StripeSet,
  ctx: Ctx,
  loc: Loc,
  call: Call<StatReply>,
): Promise<Reply<'stat'>> {
  const file = await stripedFile(set, ctx, loc)
  if (file === undefined) return call(set.first)
  if (!file.ok) return file
  const replies = await onPieces(file, call)
  if ('ok' in replies) return replies
  const stats: Iatt[] = replies.map(reply => reply.stat)
  const { pieces } = file
  return { ok: true, stat: mergeStats(pieces, stats), xdata: replies[pieces.primary]?.xdata }
}

export async function fsync(
  set: StripeSet,
  ctx: Ctx,
  args: FopArgs['fsync'],
): Promise<ChangeReply | Failure> {
  const file = await stripedFile(set, ctx, pathlessLoc(args.fd.inode))
  if (file === undefined) return set.first.fsync(ctx, args)
  if (!file.ok) return file
  if (!set.areUp(file.pieces.children)) return failure(Errno.ENOTCONN)
  const replies = await onPieces(file, child => child.fsync(ctx, args))
  return 'ok' in replies ? replies : mergeChanges(file.pieces, replies)
}

/** `call` gets the size of its piece in a file of `size` bytes. The lock keeps a delayed step from cutting a later write. */
export async function truncate(
  set: StripeSet,
  ctx: Ctx,
  { loc, size }: { readonly loc: Loc; readonly size: number },
  call: (child: Subvolume, guarded: Ctx, pieceSize: number) => Promise<ChangeReply | Failure>,
): Promise<ChangeReply | Failure> {
  const file = await stripedFile(set, ctx, loc)
  if (file === undefined) return call(set.first, ctx, size)
  if (!file.ok) return file
  if (size > Number.MAX_SAFE_INTEGER) return failure(Errno.EFBIG)
  const { pieces } = file
  // Otherwise a truncate that is bound to fail would still cut the other pieces.
  if (!set.areUp(pieces.children)) return failure(Errno.ENOTCONN)
  let isLocked = false
  const reply = await withEnd(file, async guarded => {
    isLocked = true
    const change = (index: number) =>
      call(pieces.children[index] as Subvolume, guarded, toPiece(pieces, index, size))
    // The piece with the last byte comes first. If it failed alone, the file could be shorter than both sizes.
    const last =
      pieces.coalesce && size > 0 ? Math.floor((size - 1) / pieces.blockSize) % pieces.count : -1
    const first = last < 0 ? undefined : await change(last)
    if (first?.ok === false)
      return explain(file, first, last === pieces.primary ? first : undefined)
    const unsynced = first && (await secureNewEnd(file, last, size, first))
    if (unsynced !== undefined) return unsynced
    const replies = await onPieces(file, (_, index) => (index === last && first) || change(index))
    return 'ok' in replies ? replies : mergeChanges(pieces, replies)
  })
  return reply.ok || isLocked ? reply : explain(file, reply)
}

/**
 * Syncs the piece `last`, unless no other reaches beyond `size`. Otherwise a power failure could undo
 * its length after the others were cut, and leave the file shorter than both sizes. If the piece has grown, a reader
 * could likewise combine its old length with the new ones of the others, so running reads get time to end.
 */
async function secureNewEnd(
  file: StripedFile,
  last: number,
  size: number,
  { prestat, poststat }: ChangeReply,
): Promise<Failure | undefined> {
  const { set, ctx, loc, pieces } = file
  using fd = set.self.anonymousFd(loc.inode, OpenFlag.RDONLY)
  const whole = await statFile(file, fd)
  if (!('ok' in whole) && whole.size <= size) return undefined
  const failed = await set.self.graph.lostWrites.syncInternally(fd, () =>
    (pieces.children[last] as Subvolume).fsync(ctx, { fd, datasync: true }),
  )
  // A deleted file may be reachable only through its open fds.
  if (failed !== undefined && !isAbsent(failed)) return failed
  if (prestat.size < poststat.size) await delay(set.self.env.clock, RUNNING_READS_MS)
  return undefined
}

/** For O_TRUNC. */
export function empty(set: StripeSet, ctx: Ctx, loc: Loc): Promise<ChangeReply | Failure> {
  return truncate(set, ctx, { loc, size: 0 }, (child, guarded) =>
    child.truncate(guarded, { loc, offset: 0 }),
  )
}

/**
 * Applies a change of attributes to the first child and then to the others. A directory may miss it
 * on another child: its times there are never shown, and lookup repairs its permissions.
 */
async function changeEverywhere<R extends Done>(
  set: StripeSet,
  ctx: Ctx,
  { loc, permissions }: { readonly loc: Loc; readonly permissions: boolean },
  send: ChangeCall<R>,
  merge: (file: Pieces, replies: R[]) => R,
): Promise<R | Failure> {
  const file = await stripedFile(set, ctx, loc)
  if (file?.ok === false) return file
  if (file !== undefined && !set.areUp(file.pieces.children)) return failure(Errno.ENOTCONN)
  const change = async (guarded: Ctx): Promise<R | Failure> => {
    const call: Call<R> = child => send(child, guarded)
    const first = await call(set.first)
    if (!first.ok) return first
    if (file === undefined) {
      if (permissions) await Promise.all(set.rest.map(call))
      return first
    }
    const replies = await onPieces<R>(file, child => (child === set.first ? first : call(child)))
    return 'ok' in replies ? replies : merge(file.pieces, replies)
  }
  return permissions ? withPermissions(set, ctx, loc, change) : change(ctx)
}

export function setattr(
  set: StripeSet,
  ctx: Ctx,
  { loc, valid }: { readonly loc: Loc; readonly valid: number },
  call: ChangeCall<ChangeReply>,
): Promise<ChangeReply | Failure> {
  const permissions = (valid & PERMISSIONS) !== 0
  return changeEverywhere(set, ctx, { loc, permissions }, call, mergeChanges)
}

/** Rebalance's read fence (../shared/read-fence.ts) on the children that a setxattr does not reach. */
export async function fenceOthers(
  set: StripeSet,
  ctx: Ctx,
  { loc, xdata }: OnLoc,
): Promise<Failure | undefined> {
  if (xdata?.has(READ_FENCE_KEY) !== true) return undefined
  const file = await stripedFile(set, ctx, loc)
  if (file?.ok !== true) return file
  const fd = set.self.anonymousFd(loc.inode, OpenFlag.RDONLY)
  const fence = async (child: Subvolume): Promise<Done | Failure> =>
    (await set.self.graph.lostWrites.syncInternally(fd, () =>
      child.fsync(ctx, { fd, datasync: true, xdata }),
    )) ?? { ok: true }
  const replies = await onPieces<Done>(file, child =>
    child === set.first ? { ok: true } : fence(child),
  ).finally(() => fd.unref())
  return 'ok' in replies ? replies : undefined
}

/** Sets or removes the xattrs `keys`. They are stored on the first child, and ACLs on all. */
export async function changeXattrs(
  set: StripeSet,
  ctx: Ctx,
  { loc, keys }: { readonly loc: Loc; readonly keys: readonly string[] },
  call: ChangeCall<Done>,
): Promise<Done | Failure> {
  if (keys.some(isPieceXattr)) return failure(Errno.EPERM)
  if (!keys.some(key => ACL_KEY.test(key))) return call(set.first, ctx)
  const tolerant: ChangeCall<Done> = async (child, guarded) => {
    const reply = await call(child, guarded)
    return !reply.ok && reply.errno === Errno.ENODATA && child !== set.first ? { ok: true } : reply
  }
  const primary = (pieces: Pieces, replies: Done[]): Done => replies[pieces.primary] as Done
  return changeEverywhere(set, ctx, { loc, permissions: true }, tolerant, primary)
}

export async function getxattr(
  set: StripeSet,
  ctx: Ctx,
  { loc, name }: { readonly loc: Loc; readonly name: string },
  call: (child: Subvolume) => Promise<Reply<'getxattr'>>,
): Promise<Reply<'getxattr'>> {
  if (name === STRIPE_GEOMETRY) {
    const file = await stripedFile(set, ctx, loc)
    if (file?.ok === false) return file
    const dict = new Dict()
    return { ok: true, dict: file ? dict.setString(name, encodeGeometry(file.pieces)) : dict }
  }
  if (PATHINFO.has(name)) {
    const file = await stripedFile(set, ctx, loc)
    const replies = await Promise.all(set.children.map(call))
    const texts = replies.flatMap(reply => (reply.ok ? (reply.dict.getString(name) ?? []) : []))
    if (texts.length === 0) return replies[0] as Reply<'getxattr'>
    const blockSize = file?.ok === true ? file.pieces.blockSize : 0
    const text = `(<STRIPE:${set.self.name}:[${blockSize}]> ${texts.join(' ')})`
    return { ok: true, dict: new Dict().setString(name, text) }
  }
  const reply = await call(set.first)
  // Hidden from listings, so that cp -a and rebalance do not try to copy them.
  if (reply.ok && name === '')
    for (const key of [...reply.dict.keys()]) if (isPieceXattr(key)) reply.dict.delete(key)
  return reply
}

/**
 * opendir, fsyncdir and ipc. `strict`: a failure of another child fails the fop, unless it lacks
 * the directory.
 */
export async function onAll(
  set: StripeSet,
  strict: boolean,
  call: Call<Done>,
): Promise<Done | Failure> {
  const [first, ...others] = await Promise.all([call(set.first), ...set.rest.map(call)])
  if (!first.ok || !strict) return first
  return firstFailure(others.filter(reply => !isAbsent(reply))) ?? first
}

/**
 * Space is the sum over the children that are up. A file takes an inode on each, so inodes are the
 * least.
 */
export async function statfs(
  set: StripeSet,
  call: (child: Subvolume) => Promise<Reply<'statfs'>>,
): Promise<Reply<'statfs'>> {
  const replies = await Promise.all(set.children.map(call))
  const [first] = replies as [Reply<'statfs'>]
  if (!first.ok) return first
  const deemed = fullestDeemed(replies)
  if (deemed !== undefined) return deemed
  const all = replies.flatMap(reply => (reply.ok ? [reply.statfs] : []))
  const unit = (of: Statfs): number => of.frsize || of.bsize || 1
  const sum = (key: 'blocks' | 'bfree' | 'bavail'): number =>
    all.reduce((total, of) => total + Math.floor((of[key] * unit(of)) / unit(first.statfs)), 0)
  const least = (key: 'files' | 'ffree' | 'favail'): number => Math.min(...all.map(of => of[key]))
  const space = { blocks: sum('blocks'), bfree: sum('bfree'), bavail: sum('bavail') }
  const inodes = { files: least('files'), ffree: least('ffree'), favail: least('favail') }
  return { ...first, statfs: { ...first.statfs, ...space, ...inodes } }
}
