/**
 * A brick syncs the entries that lead to a locked file, but a directory exists on every subvolume. If a power
 * failure undid its creation on the others, the next program would not find the file, and would lock a new one.
 */

import type { Dict } from '../base/dict.ts'
import { isGone } from '../base/errno.ts'
import { crossing, extensionKey } from '../base/extension-keys.ts'
import { type Failure, OpenFlag, ROOT_CTX } from '../fops/fops.ts'
import type { Graph } from '../graph.ts'
import type { Inode } from '../fops/inode.ts'

/** On the grant of a POSIX lock: a directory above the file is new. */
export const LOCK_IN_NEW_DIRECTORY = extensionKey(
  'lock-in-new-directory',
  crossing('every brick has the same directories'),
)

const synced = new WeakSet<Inode>()

/** Call with the xdata of a grant, before the program learns of it. Syncs at most once for each inode. */
export function syncLockedPath(
  graph: Graph,
  file: Inode,
  xdata: Dict | undefined,
): Promise<Failure | undefined> | undefined {
  if (xdata?.has(LOCK_IN_NEW_DIRECTORY) !== true || synced.has(file)) return undefined
  synced.add(file)
  const path = new Set([file])
  for (const { dentries } of path) for (const { parent } of dentries) path.add(parent)
  path.delete(file)
  const syncs = Array.from(path, async directory => {
    const fd = graph.anonymousFd(directory, OpenFlag.DIRECTORY)
    const reply = await graph.top.fsyncdir(ROOT_CTX, { fd, datasync: false })
    fd.unref()
    return reply.ok || isGone(reply) ? undefined : reply
  })
  return Promise.all(syncs).then(failures => {
    const failed = failures.find(each => each !== undefined)
    if (failed !== undefined) synced.delete(file)
    return failed
  })
}
