/**
 * A brick that has lost a directory's gfid handle gets the directory a second time if it was renamed
 * meanwhile. The old one must not be renamed: it would take the handle, and the entry heal of the
 * new, empty one would find nothing to do.
 */

import { Errno, failure, type Failure, type Gfid, type Inode, S_IFDIR } from '@ashlar/core'
import { blamedBy, ChangeKind, has } from '@ashlar/formats'
import { readDirectory } from '../../shared/heal/directory-reader.ts'
import { namesOn, type Place, placeByNames } from '../../shared/paths-on-brick.ts'
import { isAbsent, isReplica, logsOf } from './replicas.ts'
import { copiesElsewhere, discardTree, type Removal } from './tree-removal.ts'

/** True if the brick's handle of `inode` leads to another directory than `entry`. */
export async function isDuplicate(
  { set, ctx, on }: Removal,
  inode: Inode,
  entry: Place,
): Promise<boolean | Failure> {
  const child = set.child(on)
  const names = await namesOn(child, ctx, inode)
  if (names === undefined) return false
  const place = await placeByNames(child, ctx, inode, names)
  if ('name' in place) return place.parent !== entry.parent || place.name !== entry.name
  return isAbsent(place) ? false : place
}

/**
 * Deletes the old directory. Its files may hold the only current data, so this fails with EAGAIN
 * until the entry heals of the whole new tree have linked them.
 */
export async function removeDuplicate(
  removal: Removal,
  parent: Inode,
  name: string,
  gfid: Gfid,
): Promise<Failure | undefined> {
  const { set, ctx, on } = removal
  const { inodes } = set.self
  const unread = [gfid]
  for (let next = unread.pop(); next !== undefined; next = unread.pop()) {
    const others = await copiesElsewhere(removal, next)
    if (!others.every(isReplica) || has(blamedBy(ChangeKind.ENTRY, logsOf(others)), on))
      return failure(Errno.EAGAIN)
    const directory = inodes.ref(inodes.link(inodes.create(), { gfid: next, type: S_IFDIR }))
    const reading = { set, ctx, child: set.child(on), directory, plus: true }
    let isComplete = true
    const failed = await readDirectory(reading, async entries => {
      for (const { stat } of entries) if (stat?.isDirectory) unread.push(stat.gfid)
      // An entry without attributes could be a subdirectory that is not healed yet.
      isComplete = entries.every(({ stat }) => stat?.isEmpty === false)
      return isComplete
    }).finally(() => inodes.unref(directory))
    if (failed !== undefined) return failed
    if (!isComplete) return failure(Errno.EAGAIN)
  }
  return discardTree(removal, parent, name)
}
