/**
 * Makes a file's name and its gfid handle lead to the same inode.
 *
 * A brick can delete a file and create another with its gfid: a linkto file, or a heal's sink. After a power failure,
 * btrfs can have both. A migration or a heal writes through the handle, so the other name would never get the data.
 */

import { Errno, type Gfid, hasLinktoMode, NULL_GFID, S_IFDIR, S_IFMT, S_IFREG } from '@ashlar/core'
import { AFR_PREFIX, decodeCounters, encodeCounters } from '@ashlar/formats'
import * as sys from '@ashlar/sys'
import { readNameRecords, recordKey } from './names-record.ts'
import type { Tree } from './tree.ts'
import type { Place } from './xattr-space.ts'

/** After these results of a repair, the brick serves the entry as it is. */
const UNREPAIRABLE: ReadonlySet<number> = new Set([-Errno.EEXIST, -Errno.ENOENT, -Errno.EROFS])

/**
 * For each entry that a client finds. One link means no handle: the file was copied here with its xattrs, or a power
 * failure has lost it. Updates `stat`. Returns −errno if the brick must not serve the entry, and otherwise 0.
 */
export function repairFileHandle(tree: Tree, gfid: Gfid, place: Place, stat: sys.Stat): number {
  if ((stat.mode & S_IFMT) === S_IFDIR) return 0
  if (stat.nlink === 1) {
    const linked = tree.handles.linkFile(gfid, place.directoryFd, place.name)
    if (linked === 0) stat.nlink = 2
    if (linked !== -Errno.EEXIST) return 0
  } else if (!hasLinktoMode(stat)) return 0
  const joined = joinHandle(tree, gfid, place, stat)
  return UNREPAIRABLE.has(joined) ? 0 : joined
}

/**
 * Replaces a file without data by a link to the other inode that has its handle, as its `mknod` would have done.
 * Updates `stat`. 0 or −errno: EEXIST if the two must stay apart.
 */
export function joinHandle(tree: Tree, gfid: Gfid, place: Place, stat: sys.Stat): number {
  const handle = tree.handles.path(gfid)
  const other = new sys.Stat()
  const found = sys.statat(sys.AT_FDCWD, handle, other)
  if (found < 0 || other.ino === stat.ino) return found
  // A linkto file must not revive the data that a stale replica has kept.
  const isReplaceable = hasLinktoMode(stat)
    ? hasLinktoMode(other) && (stat.size === 0 || tree.isLinkto(place, stat))
    : stat.size === 0 && [stat, other].every(({ mode }) => (mode & S_IFMT) === S_IFREG)
  if (!isReplaceable) return -Errno.EEXIST
  const records = readNameRecords(tree, place)
  const replaced = inheritChangelog(tree, place, handle) || tree.handles.replaceByLink(gfid, place)
  if (replaced < 0) return replaced
  // As in `recordName`, a link can stay unrecorded.
  for (const text of records) tree.xattrs.set(handle, recordKey(text), text, 0)
  return sys.statat(place.directoryFd, place.name, stat)
}

/** A sink that blames itself must not become a replica that does not. Keeps the higher of each counter. 0 or −errno. */
function inheritChangelog(tree: Tree, place: Place, handle: string): number {
  const { xattrs } = tree
  const keys = xattrs.list(place)
  if (typeof keys === 'number') return keys
  let hasBlame = false
  for (const key of keys.filter(each => each.startsWith(AFR_PREFIX))) {
    const [own, other] = [xattrs.get(place, key), xattrs.get(handle, key)]
    if (typeof own === 'number') return own
    if (typeof other === 'number' && other !== -Errno.ENODATA) return other
    const kept = decodeCounters(typeof other === 'number' ? undefined : other)
    const [data, metadata, entry] = decodeCounters(own)
    const counters = [
      Math.max(data, kept[0]),
      Math.max(metadata, kept[1]),
      Math.max(entry, kept[2]),
    ] as const
    const stored = xattrs.set(handle, key, encodeCounters(counters), 0)
    if (stored < 0) return stored
    hasBlame ||= data + metadata + entry > 0
  }
  // A power failure could keep the link alone. The file's own fsync would consume its writers' errors.
  return hasBlame ? tree.syncAllNow() : 0
}

/**
 * The gfid whose handle the removal of an entry concerns, or −errno. That of a linkto file can lead to a data file,
 * and must be spared: the result is then NULL_GFID.
 */
export function ownedGfid(tree: Tree, gfid: Gfid, stat: sys.Stat): Gfid | number {
  if (gfid === NULL_GFID || !hasLinktoMode(stat)) return gfid
  const other = new sys.Stat()
  const found = sys.statat(sys.AT_FDCWD, tree.handles.path(gfid), other)
  if (found < 0 && found !== -Errno.ENOENT) return found
  return found === 0 && other.ino === stat.ino ? gfid : NULL_GFID
}
