/** Removes what a brick process has recorded about a tree that is about to start a new life. */

import { Errno, type Gfid, type Random } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { LinkDirectory } from '../../features/index/link-directory.ts'
import { directoryFd, isDirectoryGfid, must, statOf } from '../disk.ts'
import { handlesAfter } from '../handle-crawl.ts'
import { isRegular } from '../posix/brick.ts'
import type { Tree } from '../posix/tree.ts'
import { removeTree } from '../remove-tree.ts'
import { entryFates, type Fate, type Operation } from '../state-table.ts'
import { UNDO_LOG_NAME } from '../undo-log/medium.ts'

/** Deletes the entries of `.glusterfs`, except those whose fate in the operation is among `spared`. */
export async function clearState(
  root: string,
  operation: Operation,
  spared: readonly Fate[],
): Promise<void> {
  const home = `${root}/.glusterfs`
  for (const name of sys.readdirSync(home))
    if (!spared.includes(entryFates(name)?.[operation] ?? 'dropped'))
      await removeTree(`${home}/${name}`)
  if (!sys.existsSync(`${home}/unlink`)) return
  for (const name of sys.readdirSync(`${home}/unlink`))
    if (name !== UNDO_LOG_NAME) await removeTree(`${home}/unlink/${name}`)
}

/**
 * Call on a tree that is synced before it is served. Without this boot's id features/index would
 * assume a power failure, and report the dirty files as torn.
 */
export async function markSynced({ root, isRoot }: Tree, random: Random): Promise<void> {
  const kind = 'unsynced-names'
  const path = `${root}/.glusterfs/indices/${kind}`
  const mode = isRoot ? 0o600 : 0o700
  await removeTree(path)
  sys.mkdirat(sys.AT_FDCWD, `${root}/.glusterfs/indices`, mode)
  const index = new LinkDirectory({ path, kind, start: random.uuid(), random, mode })
  must(index.add(sys.bootId()), 'add to a heal index')
}

/**
 * Deletes the target's files that the source lacks. That frees their space before the copy needs
 * it, and removes handles that have no entry, which a mirror would never find. `rewrites`: the
 * caller copies all data again, so the other files are emptied too.
 */
export async function dropOtherFiles(
  source: Tree,
  target: Tree,
  step: () => void,
  rewrites = false,
): Promise<void> {
  for (let page: Gfid[] = []; (page = await handlesAfter(target, page.at(-1))).length > 0;) {
    step()
    for (const gfid of page) {
      const path = target.handles.path(gfid)
      const original = statOf(sys.AT_FDCWD, source.handles.path(gfid))
      // The mirror follows entries, so it would not refill a file that has only its handle.
      const staysEmpty = rewrites && original?.nlink === 1 && isRegular(original.mode)
      if (original !== undefined && !staysEmpty) {
        if (!rewrites || !isRegular(statOf(sys.AT_FDCWD, path)?.mode ?? 0)) continue
        sys.truncate(path, 0)
        // Xattrs that cannot be listed can be removed only with their inode.
        const isUnlistable = ({ xattrs, handles }: Tree): boolean =>
          xattrs.list(handles.path(gfid)) === -Errno.E2BIG
        if (!isUnlistable(target) || isUnlistable(source)) continue
      }
      if (isDirectoryGfid(target, gfid)) {
        if (directoryFd(target, gfid) !== undefined) continue
      } else {
        if (isRegular(statOf(sys.AT_FDCWD, path)?.mode ?? 0)) sys.truncate(path, 0)
        target.xattrs.forget(path)
      }
      target.handles.unlink(gfid)
    }
    await sys.nextTurn()
  }
}

export async function syncTree(tree: Tree): Promise<void> {
  must(await tree.syncAll(), 'sync the file system')
}
