/**
 * rename and link, including the updates of gfid handles and gfid2path xattrs.
 * Facts: `posix_rename`, posix-entry-ops.c.
 */

import {
  type Ctx,
  Dict,
  entryLoc,
  Errno,
  exclusiveXdata,
  failure,
  type FopArgs,
  type Gfid,
  type Inode,
  isExclusive,
  isOther,
  MdataFlag,
  isDiskError,
  NULL_GFID,
  renameOnly,
  type Reply,
  S_IFDIR,
  S_IFMT,
  reportDeletedGfid,
} from '@ashlar/core'
import * as sys from '@ashlar/sys'
import type { Brick, Entry } from './brick.ts'
import { isReserveReached, replacingLinkto } from './create.ts'
import { ownedGfid } from './file-handle.ts'
import { eraseName, recordName } from './names-record.ts'
import { forgetDirectory, reportSurvivor } from './remove.ts'

const RENAME_TOUCH = MdataFlag.CTIME | MdataFlag.PAR_CTIME | MdataFlag.PAR_MTIME

/** Marks a mkdir by which distribute heals a missing directory (`GF_INTERNAL_CTX_KEY`). */
export const DIRECTORY_HEAL_KEY = 'glusterfs.internal-ctx'
/** Errors of a rename whose source handle is dangling, or leads to another object. */
const DANGLING_HANDLE: ReadonlySet<number> = new Set([
  Errno.ENOENT,
  Errno.ENOTDIR,
  Errno.ESTALE,
  Errno.ENODATA,
])

interface Target {
  readonly gfid: Gfid
  readonly inode: Inode | undefined
  readonly directory: boolean
  /** Hard links, without the handle. */
  readonly links: number
}

export function rename(brick: Brick, ctx: Ctx, args: FopArgs['rename']): Reply<'rename'> {
  const from = brick.entry(args.oldloc)
  if (typeof from === 'number') return failure(-from)
  const to = brick.entry(args.newloc)
  if (typeof to === 'number') return failure(-to)
  const preoldparent = brick.directoryIatt(from.parent)
  const within = to.parent === from.parent
  const prenewparent = within ? preoldparent : brick.directoryIatt(to.parent)
  const result = sys.statat(from.directoryFd, from.name, brick.stat)
  if (result < 0) return failure(-result)
  const directory = (brick.stat.mode & S_IFMT) === S_IFDIR
  const links = brick.stat.nlink - 1
  const gfid = brick.readGfid(from)
  if (typeof gfid === 'number') return failure(-gfid)
  if (gfid === NULL_GFID) return failure(Errno.ENODATA)
  if (isOther(args, gfid)) return failure(Errno.ESTALE)
  const target = existingTarget(brick, to)
  if (typeof target === 'number') return failure(-target)
  const exclusive = isExclusive(args)
  if (exclusive && target !== undefined) return failure(Errno.EEXIST)
  if (
    target !== undefined &&
    target.directory &&
    directory &&
    args.newloc.gfid !== NULL_GFID &&
    target.gfid !== args.newloc.gfid
  ) {
    return failure(Errno.EEXIST)
  }
  // Two links of one file: rename(2) succeeds without doing anything.
  const same = target !== undefined && target.gfid === gfid
  const last = !same && target?.inode !== undefined && !target.directory && target.links === 1
  if (directory && !same) {
    const staged = brick.handles.stageDirectory(to.parent, to.name) || brick.changing.record(to)
    if (staged < 0) return failure(-staged)
  }
  const renamed = exclusive
    ? renameExclusively(from, to)
    : sys.renameat2(from.directoryFd, from.name, to.directoryFd, to.name)
  if (renamed < 0 && directory) brick.changing.clear()
  if (renamed < 0) return failure(-renamed)
  const inode = brick.self.inodes.obtain(gfid)
  if (!same) {
    if (target !== undefined) settleTarget(brick, ctx, to, target, last)
    if (directory) {
      const replaced = brick.handles.replaceByStaged(gfid)
      if (replaced < 0 && brick.changing.repair() < 0) return failure(-replaced)
    } else {
      eraseName(brick, to, from)
      recordName(brick, to, { parent: to.parent, name: to.name, links })
    }
  }
  const statted = sys.statat(to.directoryFd, to.name, brick.stat)
  if (statted < 0) return failure(-statted)
  brick.state(inode).directory = directory
  brick.touch(ctx, inode, to, RENAME_TOUCH)
  const stat = brick.iatt(inode, to)
  brick.touchParent(ctx, from.parent, RENAME_TOUCH)
  if (!within) brick.touchParent(ctx, to.parent, RENAME_TOUCH)
  const postoldparent = brick.directoryIatt(from.parent)
  let xdata =
    args.xdata?.has('get-link-count') === true
      ? new Dict().setUint('get-link-count', target?.links ?? 0)
      : undefined
  const victim = same || directory ? undefined : target?.inode
  if (victim !== undefined && (!last || brick.state(victim).unlinked))
    xdata = reportSurvivor(args.xdata, victim, xdata)
  const gone = last || (!same && target?.directory === true) ? target?.inode?.gfid : undefined
  if (gone !== undefined) brick.removals.add(ctx, gone)
  return {
    ok: true,
    stat,
    preoldparent,
    postoldparent,
    prenewparent,
    postnewparent: within ? postoldparent : brick.directoryIatt(to.parent),
    xdata: reportDeletedGfid(args.xdata, gone, xdata),
  }
}

/**
 * Handles distribute's heal of a directory that this brick has under another name, after a rename
 * that missed this brick. It is renamed with its contents: a second directory would take its gfid
 * and hide the first. Returns undefined if the brick does not have it.
 */
export function moveDirectory(
  brick: Brick,
  ctx: Ctx,
  { loc, xdata }: FopArgs['mkdir'],
): Reply<'mkdir'> | undefined {
  const gfid = xdata?.getGfid('gfid-req')
  if (gfid === undefined || gfid === NULL_GFID || xdata?.has(DIRECTORY_HEAL_KEY) !== true)
    return undefined
  const handle = brick.handles.readDirectoryHandle(gfid)
  if (typeof handle === 'number') return undefined
  const { inodes } = brick.self
  const oldloc = entryLoc(inodes.obtain(handle.parent), handle.name, inodes.obtain(gfid))
  const terms = { oldloc, newloc: loc, xdata: exclusiveXdata() }
  const reply = rename(brick, ctx, renameOnly(terms, gfid))
  if (reply.ok) {
    const { stat, prenewparent: preparent, postnewparent: postparent } = reply
    return { ok: true, stat, preparent, postparent }
  }
  return DANGLING_HANDLE.has(reply.errno) ? undefined : reply
}

/** Without RENAME_NOREPLACE the earlier check has to suffice; no other fop can run in between. */
function renameExclusively(from: Entry, to: Entry): number {
  const places = [from.directoryFd, from.name, to.directoryFd, to.name] as const
  const renamed = sys.renameat2(...places, sys.RENAME_NOREPLACE)
  return renamed === -Errno.EINVAL ? sys.renameat2(...places) : renamed
}

/** The existing target of a rename, if any. */
function existingTarget(brick: Brick, entry: Entry): Target | number | undefined {
  const stat = new sys.Stat()
  const result = sys.statat(entry.directoryFd, entry.name, stat)
  if (result < 0) return isDiskError('rename', result) ? result : undefined
  const directory = (stat.mode & S_IFMT) === S_IFDIR
  const stored = brick.readGfid(entry)
  const gfid = typeof stored === 'number' ? stored : ownedGfid(brick, stored, stat)
  if (typeof gfid === 'number') return gfid
  const inode = gfid === NULL_GFID ? undefined : brick.self.inodes.obtain(gfid)
  return { gfid, inode, directory, links: directory ? stat.nlink : stat.nlink - 1 }
}

/** Cleans up the target that a rename has replaced. */
function settleTarget(brick: Brick, ctx: Ctx, to: Entry, target: Target, last: boolean): void {
  if (target.inode === undefined) return
  if (target.directory) {
    forgetDirectory(brick, target.gfid, to)
    return
  }
  const handle = brick.handles.path(target.gfid)
  if (last) {
    brick.nameless.deleting(target.inode, to)
    brick.nameless.retireHandle(target.inode)
    return
  }
  eraseName(brick, handle, { parent: to.parent, name: to.name })
  if (sys.statat(sys.AT_FDCWD, handle, brick.stat) === 0)
    brick.touch(ctx, target.inode, handle, MdataFlag.CTIME)
}

export function link(brick: Brick, ctx: Ctx, args: FopArgs['link']): Reply<'link'> {
  if (isReserveReached(brick, ctx, args.xdata)) return failure(Errno.ENOSPC)
  const entry = brick.entry(args.newloc)
  if (typeof entry === 'number') return failure(-entry)
  const { inode } = args.oldloc
  const object = brick.object(inode)
  if (typeof object === 'number') return failure(-object)
  if (object.directory) return failure(Errno.EPERM)
  // As in Linux. Only the link in `.glusterfs/unlink` would let the call succeed, without a handle.
  if (brick.state(inode).unlinked) return failure(Errno.ENOENT)
  const links = brick.stat.nlink - 1
  const limit = brick.self.options['max-hardlinks']
  if (limit > 0 && links >= limit) return failure(Errno.EMLINK)
  const preparent = brick.directoryIatt(entry.parent)
  const result = replacingLinkto(brick, entry, args.xdata, () =>
    sys.linkat(sys.AT_FDCWD, object.path, entry.directoryFd, entry.name),
  )
  if (result < 0) return failure(-result)
  recordName(brick, object.path, { parent: entry.parent, name: entry.name, links: links + 1 })
  brick.touch(ctx, inode, object.path, RENAME_TOUCH)
  brick.touchParent(ctx, entry.parent, RENAME_TOUCH)
  const statted = sys.statat(sys.AT_FDCWD, object.path, brick.stat)
  if (statted < 0) return failure(-statted)
  return {
    ok: true,
    stat: brick.iatt(inode, object.path),
    preparent,
    postparent: brick.directoryIatt(entry.parent),
  }
}
