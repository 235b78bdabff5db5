/** Changing attributes: setattr, truncate. Facts: `posix_setattr`, posix-inode-fd-ops.c. */

import {
  type Ctx,
  Errno,
  failure,
  type Fd,
  type FopArgs,
  type Inode,
  keepsMarks,
  LINKTO_KEY,
  type Mdata,
  MdataFlag,
  type Reply,
  ROOT_GFID,
  SetAttr,
  S_IFLNK,
  S_IFMT,
} from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { type Brick, isRegular, type ObjectPath, returning } from './brick.ts'
import { isBeyond } from './extent.ts'
import { applyTouch, mdataOf, touchOf } from './mdata.ts'
import { guardOverwrite } from './overwrite-guard.ts'
import { answerAfterChange } from './requested.ts'

const PERMISSION_BITS = 0o7777
const OWNER_BITS = 0o700
const DATA_TOUCH = MdataFlag.MTIME | MdataFlag.CTIME

export function setattr(brick: Brick, ctx: Ctx, args: FopArgs['setattr']): Reply<'setattr'> {
  return change(brick, ctx, args.loc.inode, args)
}

export function fsetattr(brick: Brick, ctx: Ctx, args: FopArgs['fsetattr']): Reply<'fsetattr'> {
  return change(brick, ctx, args.fd.inode, args)
}

function change(
  brick: Brick,
  ctx: Ctx,
  inode: Inode,
  { stat: to, valid, xdata }: Omit<FopArgs['setattr'], 'loc'>,
): Reply<'setattr'> {
  const object = brick.object(inode)
  if (typeof object === 'number') return failure(-object)
  if (
    keepsMarks(xdata, brick.stat) &&
    typeof brick.xattrs.get(object.path, LINKTO_KEY) !== 'number'
  )
    return failure(Errno.EBUSY)
  const sizes = (valid & SetAttr.SIZE) !== 0 && isRegular(brick.stat.mode)
  if (sizes && isBeyond(to.size)) return failure(Errno.EFBIG)
  const prestat = brick.iatt(inode, object.path)
  const symlink = (brick.stat.mode & S_IFMT) === S_IFLNK
  // Owner before mode, because chown clears the set-id bits.
  if ((valid & (SetAttr.UID | SetAttr.GID)) !== 0) {
    const uid = (valid & SetAttr.UID) !== 0 ? to.uid : sys.KEEP_ID
    const gid = (valid & SetAttr.GID) !== 0 ? to.gid : sys.KEEP_ID
    const result = sys.fchownat(sys.AT_FDCWD, object.path, uid, gid)
    if (result < 0) return failure(-result)
  }
  // Linux cannot change a symbolic link's mode. NFS-Ganesha sets it on each new link, and needs success.
  if ((valid & SetAttr.MODE) !== 0 && !symlink) {
    if (locksOut(brick, inode, to.mode)) return failure(Errno.EPERM)
    const result = sys.fchmodat(sys.AT_FDCWD, object.path, to.mode & PERMISSION_BITS)
    if (result < 0) return failure(-result)
  }
  // A client that heals a directory sets every valid bit; the size is ignored there.
  if (sizes) {
    const result = sys.truncate(object.path, to.size)
    if (result < 0) return failure(-result)
  }
  const touching = timesTouched(ctx, valid)
  const timed = setTimes(brick, touching, inode, object, { stat: to, valid })
  if (timed < 0) return failure(-timed)
  const result = sys.statat(sys.AT_FDCWD, object.path, brick.stat)
  if (result < 0) return failure(-result)
  const resized =
    (valid & (SetAttr.SIZE | SetAttr.MTIME)) === SetAttr.SIZE && isRegular(brick.stat.mode)
  brick.touch(touching, inode, object.path, resized ? DATA_TOUCH : MdataFlag.CTIME)
  brick.storeTimes(inode)
  const stat = brick.iatt(inode, object.path)
  // GlusterFS's features/shard takes the file's size from the xattrs in this reply.
  const requested = answerAfterChange(brick, xdata, {
    inode,
    gfid: inode.gfid,
    subject: object.path,
    stat,
  })
  return { ok: true, prestat, poststat: stat, xdata: requested }
}

/**
 * GlusterFS clients flag the times that a change updates, but flag none for utimes. It must still
 * update the ctime, to the time that they send.
 */
function timesTouched(ctx: Ctx, valid: number): Ctx {
  const { time } = ctx
  if (time === undefined || (valid & (SetAttr.ATIME | SetAttr.MTIME)) === 0) return ctx
  // An explicit mtime wins, even if the same request changes the size.
  const flags = (valid & SetAttr.MTIME) === 0 ? time.flags : time.flags & ~MdataFlag.MTIME
  const ctime = (valid & SetAttr.CTIME) === 0 ? MdataFlag.CTIME : 0
  return { ...ctx, time: { ...time, flags: flags | ctime } }
}

/** Sets explicit times, in the file system and in the mdata xattr. 0 or −errno. */
function setTimes(
  brick: Brick,
  ctx: Ctx,
  inode: Inode,
  object: ObjectPath,
  { stat: to, valid }: Pick<FopArgs['setattr'], 'stat' | 'valid'>,
): number {
  if ((valid & (SetAttr.ATIME | SetAttr.MTIME | SetAttr.CTIME)) === 0) return 0
  const atime = (valid & SetAttr.ATIME) !== 0
  const mtime = (valid & SetAttr.MTIME) !== 0
  if (atime || mtime) {
    const result = sys.utimensat(sys.AT_FDCWD, object.path, {
      atime: to.atime,
      atimeNsec: atime ? to.atimeNsec : sys.UTIME_OMIT,
      mtime: to.mtime,
      mtimeNsec: mtime ? to.mtimeNsec : sys.UTIME_OMIT,
    })
    if (result < 0) return result
  }
  const ctime = (valid & SetAttr.CTIME) !== 0
  const stored = brick.mdata(inode, object.path)
  // A heal sets all three, and creates the xattr: the brick may have died before storing it.
  const whole = atime && mtime && ctime && brick.self.options.ctime
  if (stored === null && !whole) return 0
  const next: Mdata = { ...(stored ?? mdataOf(to)) }
  if (atime) {
    next.atime = to.atime
    next.atimeNsec = to.atimeNsec
  }
  if (mtime) {
    next.mtime = to.mtime
    next.mtimeNsec = to.mtimeNsec
  }
  if (ctime) {
    next.ctime = to.ctime
    next.ctimeNsec = to.ctimeNsec
  }
  // With the client's ctime included, the caller's touch changes nothing, and the xattr is written once.
  const { clock } = brick.self.env
  const touch = touchOf(clock, ctx, 0)
  if (touch !== undefined) applyTouch(next, touch, clock.wall().sec)
  return brick.setTimes(inode, object.path, next)
}

/** True if this mode on the volume's root would lock an unprivileged brick out of its directory. */
function locksOut(brick: Brick, inode: Inode, mode: number): boolean {
  return !brick.isRoot && inode.gfid === ROOT_GFID && (mode & OWNER_BITS) !== OWNER_BITS
}

export function truncate(brick: Brick, ctx: Ctx, args: FopArgs['truncate']): Reply<'truncate'> {
  const { inode } = args.loc
  const object = brick.object(inode)
  if (typeof object === 'number') return failure(-object)
  const prestat = brick.iatt(inode, object.path)
  if (object.directory) return failure(Errno.EISDIR)
  // truncate(2) follows a symbolic link, out of the brick.
  if (!isRegular(brick.stat.mode)) return failure(Errno.EINVAL)
  if (isBeyond(args.offset)) return failure(Errno.EFBIG)
  const refused = guardOverwrite(brick, inode, args.xdata)
  if (refused !== undefined) return refused
  const result = sys.truncate(object.path, args.offset)
  if (result < 0) return failure(-result)
  const statted = sys.statat(sys.AT_FDCWD, object.path, brick.stat)
  if (statted < 0) return failure(-statted)
  brick.touch(ctx, inode, object.path, DATA_TOUCH)
  return { ok: true, prestat, poststat: brick.iatt(inode, object.path) }
}

export function ftruncate(brick: Brick, ctx: Ctx, args: FopArgs['ftruncate']): Reply<'ftruncate'> {
  return withDescriptor(brick, args.fd, fd => {
    if (isBeyond(args.offset)) return failure(Errno.EFBIG)
    const { inode } = args.fd
    const path = brick.filePath(inode)
    const statted = sys.fstat(fd, brick.stat)
    if (statted < 0) return failure(-statted)
    const prestat = brick.iatt(inode, path)
    const refused = guardOverwrite(brick, inode, args.xdata)
    if (refused !== undefined) return refused
    const result = sys.ftruncate(fd, args.offset) || sys.fstat(fd, brick.stat)
    if (result < 0) return failure(-result)
    brick.touch(ctx, inode, path, DATA_TOUCH)
    return { ok: true, prestat, poststat: brick.iatt(inode, path) }
  })
}

/** Runs a synchronous section with a descriptor for writing. */
export function withDescriptor<R>(
  brick: Brick,
  fd: Fd,
  section: (descriptor: number) => R,
): R | { ok: false; errno: number } {
  const borrowed = brick.borrow(fd, sys.O.RDWR)
  if (typeof borrowed === 'number') return failure(-borrowed)
  using _borrowed = returning(borrowed)
  return section(borrowed.fd)
}
