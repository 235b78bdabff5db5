/**
 * Restores gfid handles after a power failure on btrfs. Its log replays each directory on its own, so
 * it can keep a new name without the handle, or a deleted name whose handle is gone. A heal would
 * create a duplicate of such an object, and geo-replication would take it for deleted.
 */

import { basename, dirname } from 'node:path'
import {
  Errno,
  type Gfid,
  GFID_BYTES,
  gfidFromBytes,
  isBrickEntry,
  ROOT_GFID,
  S_IFDIR,
  S_IFMT,
  S_IFREG,
} from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { CHANGING_NAME_FILE, removeUnfinished } from './changing-name.ts'
import type { Custody } from './custody.ts'
import { joinHandle } from './file-handle.ts'
import { GFID_KEY } from './handles.ts'
import type { Tree } from './tree.ts'

/** Only a running brick writes these, so the replay is not older than their last change. */
const MARKERS = [CHANGING_NAME_FILE, '.glusterfs/health_check']
/** An object without a gfid needs no handle, and other programs may delete theirs meanwhile. */
const HARMLESS: ReadonlySet<number> = new Set([0, -Errno.ENODATA, -Errno.ENOENT, -Errno.ENOTEMPTY])

/** Also fills `tree.replayed`. Call before the brick writes a marker. 0, or the first −errno. */
export function restoreLostHandles(tree: Tree, custody: Custody): number {
  if (!sys.isOnBtrfs(tree.root)) return 0
  const { rootFd } = tree.handles
  const stat = new sys.Stat()
  const generations = MARKERS.map(marker =>
    sys.statat(rootFd, marker, stat) < 0 ? 0 : sys.inodeGeneration(rootFd, stat.ino),
  )
  const inodes = sys.inodesChangedSince(rootFd, Math.max(0, ...generations))
  if (typeof inodes === 'number') return inodes
  const root = sys.fstat(rootFd, stat) || sys.pathInSubvolume(rootFd, stat.ino)
  if (typeof root === 'number') return root
  const results = new Set<number>()
  const paths: string[] = []
  tree.replayed.push(ROOT_GFID)
  for (const inode of inodes) {
    const path = sys.pathInSubvolume(rootFd, inode)
    if (typeof path === 'number') results.add(path)
    else if (path !== root && path.startsWith(root)) paths.push(path.slice(root.length, -1))
  }
  // Parents first: a directory's handle leads through that of its parent.
  for (const path of paths.sort()) results.add(restoreHandle(tree, custody, path))
  // At the next power failure, the markers will be newer than these changes.
  results.add(tree.syncAllNow())
  return [...results].find(result => !HARMLESS.has(result)) ?? 0
}

function restoreHandle(tree: Tree, custody: Custody, path: string): number {
  const { handles } = tree
  const stat = new sys.Stat()
  const gfid = sys.statat(handles.rootFd, path, stat) || gfidAt(tree, path)
  if (typeof gfid !== 'number') tree.replayed.push(gfid)
  if (typeof gfid !== 'number' && isOrphanedHandle(tree, gfid, path, stat))
    return sys.renameat2(
      handles.rootFd,
      path,
      sys.AT_FDCWD,
      handles.unlinkedPath(gfid),
      sys.RENAME_NOREPLACE,
    )
  if (isBrickEntry(ROOT_GFID, path.split('/')[0] as string)) return 0
  const place = { directoryFd: handles.rootFd, name: path }
  // A sync of the directory has logged an object during its create, but not the record of that.
  if (gfid === -Errno.ENODATA && custody.mayBeCutShort(stat.ctime))
    return removeUnfinished(tree, place, stat)
  if (typeof gfid === 'number') return gfid
  if ((stat.mode & S_IFMT) !== S_IFDIR) {
    const linked = handles.linkFile(gfid, handles.rootFd, path)
    return linked === -Errno.EEXIST ? joinHandle(tree, gfid, place, stat) : linked
  }
  const parent = gfidAt(tree, dirname(path))
  return typeof parent === 'number' ? parent : handles.repairDirectory(gfid, parent, basename(path))
}

/** The file is deleted. Drains and moves carry such a file over for its clients only from `.glusterfs/unlink`. */
function isOrphanedHandle(
  { handles, root }: Tree,
  gfid: Gfid,
  path: string,
  { mode, nlink }: sys.Stat,
): boolean {
  return (mode & S_IFMT) === S_IFREG && nlink === 1 && handles.path(gfid) === `${root}/${path}`
}

function gfidAt({ handles, xattrs }: Tree, path: string): Gfid | number {
  const value = xattrs.get({ directoryFd: handles.rootFd, name: path }, GFID_KEY)
  if (typeof value === 'number') return value
  return value.length < GFID_BYTES ? -Errno.ENODATA : gfidFromBytes(value)
}
