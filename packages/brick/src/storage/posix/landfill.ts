/** Frees the trees that heals have moved to `.glusterfs/landfill`, with their gfid handles. */

import { NULL_GFID } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { isDirectory, must, pagesOf, statOf } from '../disk.ts'
import { removeTree } from '../remove-tree.ts'
import type { Brick } from './brick.ts'
import { eraseName } from './names-record.ts'

/** If an object fails, deletes the others and then throws the first error. */
export async function emptyLandfill(brick: Brick, signal: AbortSignal): Promise<void> {
  const home = `${brick.root}/.glusterfs/landfill`
  // The synchronous listing would block the brick on a disk that hangs.
  if (
    await sys.readdir(home).then(
      names => names.length === 0,
      () => false,
    )
  )
    return
  await brick.disk.writable()
  if (signal.aborted) return
  let failure: Error | undefined
  for (const tree of [...pagesOf(brick, home)].flat()) {
    await removeTree(`${home}/${tree}`, signal, async (directoryFd, name) => {
      await sys.nextTurn()
      if (!signal.aborted) dropHandle(brick, directoryFd, name)
    }).catch((error: Error) => (failure ??= new Error(`${home}/${tree}: ${error.message}`)))
  }
  if (failure !== undefined) throw failure
}

/** A file is also unlinked, in the same tick, so that no fop changes its link count in between. */
function dropHandle(brick: Brick, directoryFd: number, name: string): void {
  const { handles } = brick
  const stat = statOf(directoryFd, name)
  const gfid = brick.storedGfid({ directoryFd, name })
  if (stat === undefined || gfid === NULL_GFID) return
  const parent = brick.storedGfid({ directoryFd, name: '.' })
  if (isDirectory(stat.mode)) {
    const handle = handles.readDirectoryHandle(gfid)
    if (typeof handle === 'number' || handle.parent !== parent || handle.name !== name) return
    // The directory may have been recreated elsewhere, and the handle then leads there.
    if (handles.directory(gfid) < 0) handles.unlink(gfid)
    return
  }
  const hasHandle = statOf(sys.AT_FDCWD, handles.path(gfid))?.ino === stat.ino
  // Two links are this entry and the handle, so there is no other.
  if (hasHandle && stat.nlink === 2) {
    const inode = brick.self.inodes.obtain(gfid)
    brick.nameless.deleting(inode, { parent, name })
    brick.nameless.retireHandle(inode)
  } else if (hasHandle) {
    const recreated = handles.directory(parent)
    if (recreated < 0 || statOf(recreated, name) === undefined)
      eraseName(brick, handles.path(gfid), { parent, name })
  }
  must(sys.unlinkat(directoryFd, name), `delete ${JSON.stringify(name)}`)
}
