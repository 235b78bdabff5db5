/**
 * unlink and rmdir. A file is deleted with its last link, unless it is open: then it stays in
 * `.glusterfs/unlink` until the last descriptor is closed. Facts: posix-entry-ops.c.
 */

import {
  type Ctx,
  Dict,
  Errno,
  failure,
  type FopArgs,
  type Gfid,
  gfidText,
  type Inode,
  isBrickEntry,
  MdataFlag,
  NULL_GFID,
  type Reply,
  RMDIR_GFID,
  S_IFDIR,
  S_IFMT,
  reportDeletedGfid,
  UNLINK_GFID,
  UNLINK_LAST,
  UNLINK_NO_LINKTO,
} from '@ashlar/core'
import { RETURN_REMOVED_IATT, SURVIVOR } from '@ashlar/formats'
import * as sys from '@ashlar/sys'
import type { Brick, Entry } from './brick.ts'
import { ownedGfid } from './file-handle.ts'
import { eraseName } from './names-record.ts'

const REMOVE_TOUCH = MdataFlag.CTIME | MdataFlag.PAR_CTIME | MdataFlag.PAR_MTIME
/** The rmdir flag that removes a whole tree. */
const RECURSIVE = 1
const S_ISVTX = 0o1000
/** Unlink xdata of GlusterFS's features/shard: return the file's allocated sectors. */
const BLOCK_COUNT = 'gf_get_file_block_count'

export function unlink(brick: Brick, ctx: Ctx, args: FopArgs['unlink']): Reply<'unlink'> {
  const entry = brick.entry(args.loc)
  if (typeof entry === 'number') return failure(-entry)
  const preparent = brick.directoryIatt(entry.parent)
  const result = sys.statat(entry.directoryFd, entry.name, brick.stat)
  if (result < 0) return failure(-result)
  if ((brick.stat.mode & S_IFMT) === S_IFDIR) return failure(Errno.EISDIR)
  const gfid = brick.readGfid(entry)
  if (typeof gfid === 'number') return failure(-gfid)
  const owned = ownedGfid(brick, gfid, brick.stat)
  if (typeof owned === 'number') return failure(-owned)
  const inode = owned === NULL_GFID ? undefined : brick.self.inodes.obtain(gfid)
  if (
    args.xdata?.has('dont-unlink-for-open-fd') === true &&
    inode !== undefined &&
    brick.state(inode).openFds > 0
  ) {
    return failure(Errno.EBUSY)
  }
  if (
    args.xdata?.has('unlink-only-if-dht-linkto-file') === true &&
    !brick.isLinkto(entry, brick.stat)
  )
    return failure(Errno.EBUSY)
  if (args.xdata?.has(UNLINK_NO_LINKTO) === true && brick.isLinkto(entry, brick.stat))
    return failure(Errno.ENOENT)
  if ((args.xdata?.getGfid(UNLINK_GFID) ?? gfid) !== gfid) return failure(Errno.ENOENT)

  const links = brick.stat.nlink - 1
  if (args.xdata?.has(UNLINK_LAST) === true && links > 1) return failure(Errno.EMLINK)
  const sectors = brick.stat.blocks
  const sticky = (brick.stat.mode & S_ISVTX) !== 0 && args.xdata?.has(RETURN_REMOVED_IATT) === true
  const before = sticky && inode !== undefined ? brick.iatt(inode, entry) : undefined
  const removed =
    inode === undefined
      ? sys.unlinkat(entry.directoryFd, entry.name)
      : dropName(brick, ctx, entry, inode, links)
  if (removed < 0) return failure(-removed)
  brick.touchParent(ctx, entry.parent, REMOVE_TOUCH)
  let xdata =
    args.xdata?.has('get-link-count') === true
      ? new Dict().setUint('get-link-count', links)
      : undefined
  if (before !== undefined) xdata = (xdata ?? new Dict()).setIatt(RETURN_REMOVED_IATT, before)
  if (args.xdata?.has(BLOCK_COUNT) === true)
    xdata = (xdata ?? new Dict()).setUint(BLOCK_COUNT, sectors)
  if (inode !== undefined && (links > 1 || brick.state(inode).unlinked))
    xdata = brick.nameless.migrated(inode, args.xdata, reportSurvivor(args.xdata, inode, xdata))
  const gone = links <= 1 ? inode?.gfid : undefined
  if (gone !== undefined) brick.removals.add(ctx, gone)
  return {
    ok: true,
    preparent,
    postparent: brick.directoryIatt(entry.parent),
    xdata: reportDeletedGfid(args.xdata, gone, xdata),
  }
}

export function reportSurvivor(
  request: Dict | undefined,
  { gfid }: Inode,
  reply: Dict | undefined,
): Dict | undefined {
  return request?.has(SURVIVOR) === true ? (reply ?? new Dict()).setGfid(SURVIVOR, gfid) : reply
}

/** Removes one of an inode's `links` hard links; its attributes are in `stat`. 0 or −errno. */
function dropName(brick: Brick, ctx: Ctx, entry: Entry, inode: Inode, links: number): number {
  if (links > 1) {
    const handle = brick.handles.path(inode.gfid)
    brick.touch(ctx, inode, handle, REMOVE_TOUCH)
    const result = sys.unlinkat(entry.directoryFd, entry.name)
    if (result === 0) eraseName(brick, handle, { parent: entry.parent, name: entry.name })
    return result
  }
  brick.nameless.deleting(inode, entry)
  // The times remain visible only through an open fd.
  if (brick.nameless.isNeeded(inode)) brick.touch(ctx, inode, entry, REMOVE_TOUCH)
  // The entry is removed first. A crash in between, or a failed unlink, then at worst leaks a
  // handle and its space. An entry without a handle would be unreachable by gfid until its next
  // lookup.
  const result = sys.unlinkat(entry.directoryFd, entry.name)
  if (result < 0) return result
  brick.nameless.retireHandle(inode)
  return 0
}

export function rmdir(brick: Brick, ctx: Ctx, args: FopArgs['rmdir']): Reply<'rmdir'> {
  if (isBrickEntry(args.loc.pargfid, args.loc.name)) return failure(Errno.EPERM)
  const entry = brick.entry(args.loc)
  if (typeof entry === 'number') return failure(-entry)
  const preparent = brick.directoryIatt(entry.parent)
  const result = sys.statat(entry.directoryFd, entry.name, brick.stat)
  if (result < 0) return failure(-result)
  if ((brick.stat.mode & S_IFMT) !== S_IFDIR) return failure(Errno.ENOTDIR)
  const gfid = brick.readGfid(entry)
  if (typeof gfid === 'number') return failure(-gfid)
  if ((args.xdata?.getGfid(RMDIR_GFID) ?? gfid) !== gfid) return failure(Errno.ESTALE)
  brick.handles.dropDirectory(gfid)
  const removed =
    (args.xflags & RECURSIVE) !== 0
      ? toLandfill(brick, entry)
      : brick.freeingLater(entry, () =>
          sys.unlinkat(entry.directoryFd, entry.name, sys.AT_REMOVEDIR),
        )
  if (removed < 0) return failure(removed === -Errno.EEXIST ? Errno.ENOTEMPTY : -removed)
  if (gfid !== NULL_GFID) forgetDirectory(brick, gfid, entry)
  brick.removals.add(ctx, gfid)
  brick.touchParent(ctx, entry.parent, REMOVE_TOUCH)
  return {
    ok: true,
    preparent,
    postparent: brick.directoryIatt(entry.parent),
    xdata: reportDeletedGfid(args.xdata, gfid === NULL_GFID ? undefined : gfid),
  }
}

/** Removes the handle of a deleted directory, if it points to this entry. */
export function forgetDirectory(brick: Brick, gfid: Gfid, entry: Entry): void {
  brick.handles.dropDirectory(gfid)
  if (brick.handles.leadsTo(gfid, entry.parent, entry.name)) brick.handles.unlink(gfid)
  const inode = brick.self.inodes.find(gfid)
  if (inode !== undefined) brick.forgetTimes(inode)
}

/**
 * Moves a tree to the landfill, to be deleted later. Its directories may be recreated elsewhere
 * with the same gfids, so the cached descriptors of the old ones must not be used any more.
 */
function toLandfill(brick: Brick, entry: Entry): number {
  const target = `${brick.root}/.glusterfs/landfill/${gfidText(brick.self.env.random.uuid())}`
  const moved = sys.renameat2(entry.directoryFd, entry.name, sys.AT_FDCWD, target)
  if (moved === 0) brick.handles.dropAllDirectories()
  return moved
}
