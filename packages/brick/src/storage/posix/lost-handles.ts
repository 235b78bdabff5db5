/**
 * Restores gfid handles after a power failure on btrfs. Its log replays the names that an fsync has
 * covered, but not their handles, which are in other directories. A heal would not find such an
 * object by its gfid, and would create a duplicate.
 */

import {
  Errno,
  type Gfid,
  GFID_BYTES,
  gfidFromBytes,
  isBrickEntry,
  ROOT_GFID,
  S_IFDIR,
  S_IFMT,
} from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { GFID_KEY } from './handles.ts'
import type { Tree } from './tree.ts'

/** Only a running brick writes these, so the replay is not older than their last change. */
const MARKERS = ['.glusterfs/changing-name', '.glusterfs/health_check']
/** An object without a gfid needs no handle, and other programs may delete theirs meanwhile. */
const HARMLESS: ReadonlySet<number> = new Set([0, -Errno.ENODATA, -Errno.ENOENT])

/** Call before the brick writes a marker. 0, or the first −errno. */
export function restoreLostHandles(tree: Tree): number {
  if (!sys.isOnBtrfs(tree.root)) return 0
  const { rootFd } = tree.handles
  const stat = new sys.Stat()
  const generations = MARKERS.map(marker =>
    sys.statat(rootFd, marker, stat) < 0 ? 0 : sys.inodeGeneration(rootFd, stat.ino),
  )
  const added = sys.namesAddedSince(rootFd, Math.max(0, ...generations))
  if (typeof added === 'number') return added
  const root = sys.fstat(rootFd, stat) || sys.pathInSubvolume(rootFd, stat.ino)
  if (typeof root === 'number') return root
  const results = new Set<number>()
  const directories: { path: string; names: string[] }[] = []
  for (const [inode, names] of added) {
    const path = sys.pathInSubvolume(rootFd, inode)
    if (typeof path === 'number') results.add(path)
    else if (path.startsWith(root)) directories.push({ path: path.slice(root.length), names })
  }
  // Parents first: a directory's handle leads through that of its parent.
  directories.sort((one, other) => one.path.length - other.path.length)
  for (const { path, names } of directories)
    for (const name of names) results.add(restoreHandle(tree, path, name))
  // At the next power failure, the markers will be newer than these names.
  results.add(sys.syncfs(rootFd))
  return [...results].find(result => !HARMLESS.has(result)) ?? 0
}

/** `directory` is empty or ends with a slash. */
function restoreHandle(tree: Tree, directory: string, name: string): number {
  const { handles } = tree
  const path = directory + name
  if (isBrickEntry(ROOT_GFID, path.split('/')[0] as string)) return 0
  const stat = new sys.Stat()
  const gfid = sys.statat(handles.rootFd, path, stat) || gfidAt(tree, path)
  if (typeof gfid === 'number') return gfid
  if ((stat.mode & S_IFMT) !== S_IFDIR) return handles.linkFile(gfid, handles.rootFd, path)
  const parent = gfidAt(tree, `${directory}.`)
  return typeof parent === 'number' ? parent : handles.repairDirectory(gfid, parent, name)
}

function gfidAt({ handles, xattrs }: Tree, path: string): Gfid | number {
  const value = xattrs.get({ directoryFd: handles.rootFd, name: path }, GFID_KEY)
  if (typeof value === 'number') return value
  return value.length < GFID_BYTES ? -Errno.ENODATA : gfidFromBytes(value)
}
