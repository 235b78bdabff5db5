/**
 * lookup and stat, by name or by gfid. A lookup also repairs what a crash has left incomplete: it
 * removes an unfinished object, assigns a missing gfid and creates a missing handle.
 * Facts: xlators/storage/posix/src/posix-entry-ops.c.
 */

import {
  AWAIT_CLIENTS,
  causeOf,
  type Ctx,
  decodeName,
  Dict,
  Errno,
  failure,
  type Failure,
  type FopArgs,
  type Gfid,
  Iatt,
  NULL_GFID,
  type Reply,
  ROOT_GFID,
  S_IFDIR,
  S_IFMT,
  UNLINKED_LOOKUP,
} from '@ashlar/core'
import { JUST_REMOVED } from '@ashlar/formats'
import * as sys from '@ashlar/sys'
import { isMissing } from '../disk.ts'
import type { Brick, Entry } from './brick.ts'
import { removeUnfinished } from './changing-name.ts'
import { withContent } from './content.ts'
import { repairFileHandle } from './file-handle.ts'
import { answer, answerAndMark } from './requested.ts'
import { unreadable } from './xattr-space.ts'

/** A file younger than this may still be in the middle of its create. */
const FRESH_SECONDS = 1

export function lookup(
  brick: Brick,
  ctx: Ctx,
  args: FopArgs['lookup'],
): Reply<'lookup'> | Promise<Reply<'lookup'>> {
  const reply = args.loc.name === '' ? lookupGfid(brick, args) : lookupName(brick, args)
  return withContent(brick, ctx, args, reply)
}

function lookupName(brick: Brick, args: FopArgs['lookup']): Reply<'lookup'> {
  const entry = brick.entry(args.loc)
  if (typeof entry === 'number') return unreadable(entry)
  const result = sys.statat(entry.directoryFd, entry.name, brick.stat)
  if (result < 0) {
    const postparent = brick.directoryIatt(entry.parent)
    if (result === -Errno.ENOENT && postparent.nlink === 0) {
      brick.handles.dropDirectory(entry.parent)
      return failure(Errno.ESTALE)
    }
    return unreadable(result)
  }
  let gfid = brick.readGfid(entry)
  if (typeof gfid === 'number') return failure(-gfid)
  if (gfid === NULL_GFID) {
    const unfinished = hideUnfinished(brick, entry)
    if (unfinished !== undefined) return failure(unfinished)
    if (args.xdata?.has('gfidless-lookup') === true) gfid = NULL_GFID
    else {
      const given = adopt(brick, entry, args.xdata)
      if (typeof given === 'number') return failure(-given)
      gfid = given
    }
  }
  const directory = (brick.stat.mode & S_IFMT) === S_IFDIR
  const repaired = gfid === NULL_GFID ? 0 : repairFileHandle(brick, gfid, entry, brick.stat)
  if (repaired < 0) return unreadable(repaired)
  if (gfid !== NULL_GFID && directory) brick.handles.repairDirectory(gfid, entry.parent, entry.name)
  const stat =
    gfid === NULL_GFID ? brick.iattOf(gfid, entry) : attributes(brick, gfid, entry, directory)
  const inode = gfid === NULL_GFID ? undefined : brick.self.inodes.find(gfid)
  const xdata = answerAndMark(brick, args.xdata, { inode, gfid, subject: entry, stat })
  if (typeof xdata === 'number') return failure(-xdata)
  return { ok: true, stat, postparent: brick.directoryIatt(entry.parent), xdata }
}

function attributes(brick: Brick, gfid: Gfid, entry: Entry, directory: boolean): Iatt {
  const inode = brick.self.inodes.obtain(gfid)
  brick.state(inode).directory = directory
  return brick.iatt(inode, entry)
}

/**
 * For an object without a gfid that `ChangingName` has not removed: the disk is full, or a power failure has lost the
 * record, as it can on ZFS or under 0.4.0. Returns the lookup's errno, or undefined if the object was put on the brick directly.
 */
function hideUnfinished(brick: Brick, entry: Entry): Errno | undefined {
  if (brick.changing.isUnrepaired) return Errno.EIO
  if (!brick.custody.mayBeCutShort(brick.stat.ctime)) return undefined
  const removed = removeUnfinished(brick, entry, brick.stat)
  if (removed === 0) return Errno.ENOENT
  return causeOf('rmdir', -removed) === 'request' ? undefined : Errno.EIO
}

/** Gives an object without a gfid the one in `gfid-req`. */
function adopt(brick: Brick, entry: Entry, xdata: Dict | undefined): Gfid | number {
  const gfid = xdata?.getGfid('gfid-req')
  if (gfid === undefined || gfid === NULL_GFID) return -Errno.ENODATA
  const now = brick.self.env.clock.wall().sec
  const directory = (brick.stat.mode & S_IFMT) === S_IFDIR
  if (now - brick.stat.ctime <= FRESH_SECONDS) return -Errno.ENOENT
  const stored = brick.storeGfid(entry, gfid)
  if (stored < 0) return stored
  const linked = directory
    ? brick.handles.linkDirectory(gfid, entry.parent, entry.name)
    : brick.handles.linkFile(gfid, entry.directoryFd, entry.name)
  if (linked < 0) return linked
  return sys.statat(entry.directoryFd, entry.name, brick.stat) < 0 ? -Errno.ENOENT : gfid
}

function lookupGfid(brick: Brick, args: FopArgs['lookup']): Reply<'lookup'> {
  const { inode } = args.loc
  if (!inode.linked) return failure(Errno.EINVAL)
  const object = brick.object(inode)
  if (args.xdata?.has(AWAIT_CLIENTS) === true && !isMissing(object)) brick.nameless.keep(inode.gfid)
  if (typeof object === 'number') return isMissing(object) ? stale(brick, args) : unreadable(object)
  const state = brick.state(inode)
  if (state.unlinked && args.xdata?.getNumber(UNLINKED_LOOKUP) === undefined)
    return stale(brick, args)
  const stat = brick.iatt(inode, object.path)
  if (state.unlinked) stat.nlink = 0
  const xdata = answerAndMark(brick, args.xdata, {
    inode,
    gfid: inode.gfid,
    subject: object.path,
    stat,
  })
  if (typeof xdata === 'number') return failure(-xdata)
  const postparent = inode.gfid === ROOT_GFID ? stat.clone() : new Iatt()
  return { ok: true, stat, postparent, xdata }
}

function stale(brick: Brick, { loc, xdata }: FopArgs['lookup']): Failure {
  const reports = xdata?.has(JUST_REMOVED) === true && brick.removals.has(loc.inode.gfid)
  return failure(Errno.ESTALE, reports ? new Dict().setUint(JUST_REMOVED, 1) : undefined)
}

export function stat(brick: Brick, _ctx: Ctx, args: FopArgs['stat']): Reply<'stat'> {
  const { inode } = args.loc
  const object = brick.object(inode)
  if (typeof object === 'number') return failure(-object)
  const iatt = brick.iatt(inode, object.path)
  if (brick.state(inode).unlinked) iatt.nlink = 0
  const xdata = answerAndMark(brick, args.xdata, {
    inode,
    gfid: inode.gfid,
    subject: object.path,
    stat: iatt,
  })
  if (typeof xdata === 'number') return failure(-xdata)
  return { ok: true, stat: iatt, xdata }
}

export function fstat(brick: Brick, ctx: Ctx, args: FopArgs['fstat']): Reply<'fstat'> {
  const open = brick.fds.get(args.fd)
  if (open === undefined) {
    const { inode } = args.fd
    return stat(brick, ctx, {
      loc: { gfid: inode.gfid, pargfid: NULL_GFID, name: '', path: '', inode, parent: undefined },
      xdata: args.xdata,
    })
  }
  const result = open.isDisowned === true ? -Errno.EBADF : sys.fstat(open.fd, brick.stat)
  if (result < 0) return failure(-result)
  const { inode } = args.fd
  const iatt = brick.iatt(
    inode,
    brick.state(inode).directory === true
      ? brick.handles.directoryPath(open.fd, inode.gfid)
      : brick.filePath(inode),
  )
  if (brick.state(inode).unlinked) iatt.nlink = 0
  const object = args.xdata === undefined ? undefined : brick.object(inode)
  if (typeof object === 'number' && !isMissing(object)) return unreadable(object)
  const xdata =
    object === undefined || typeof object === 'number'
      ? undefined
      : answer(brick, args.xdata, { inode, gfid: inode.gfid, subject: object.path, stat: iatt })
  if (typeof xdata === 'number') return failure(-xdata)
  return { ok: true, stat: iatt, xdata }
}

/** access(2) by mode bits, for the caller's identity; access-control above knows ACLs too. */
export function access(brick: Brick, ctx: Ctx, args: FopArgs['access']): Reply<'access'> {
  const object = brick.object(args.loc.inode)
  if (typeof object === 'number') return failure(-object)
  const { mode, uid, gid } = brick.stat
  if (ctx.uid === 0) {
    const executable = (mode & 0o111) !== 0 || object.directory
    return (args.mask & 1) !== 0 && !executable ? failure(Errno.EACCES) : { ok: true }
  }
  const shift = ctx.uid === uid ? 6 : ctx.gid === gid || ctx.groups.includes(gid) ? 3 : 0
  return ((mode >> shift) & args.mask) === args.mask ? { ok: true } : failure(Errno.EACCES)
}

const TARGET_BYTES_MAX = 4096

export function readlink(brick: Brick, _ctx: Ctx, args: FopArgs['readlink']): Reply<'readlink'> {
  const object = brick.object(args.loc.inode)
  if (typeof object === 'number') return failure(-object)
  const target = Buffer.alloc(Math.min(Math.max(args.size, 1), TARGET_BYTES_MAX))
  const iatt = brick.iatt(args.loc.inode, object.path)
  const length = object.directory
    ? -Errno.EINVAL
    : sys.readlinkat(sys.AT_FDCWD, object.path, target)
  if (length < 0) return failure(-length)
  return { ok: true, stat: iatt, target: decodeName(target, 0, length) }
}
