/** The syncs that must succeed before a heal clears a blame or a dirty mark. */

import {
  Dict,
  type Failure,
  type Inode,
  OpenFlag,
  S_IFREG,
  type Subvolume,
  SYNC_BATCHED,
  SYNC_WHOLE_BRICK,
} from '@ashlar/core'
import type { ChildMask } from '@ashlar/formats'
import type { ChildSet } from '../child-set.ts'
import { HEAL_CTX } from './context.ts'

type Synced = { readonly ok: true } | Failure

const BATCHED = new Dict().setInt(SYNC_BATCHED, 1)
const WHOLE = new Dict().setInt(SYNC_WHOLE_BRICK, 1)

/** Makes an inode's data, attributes and xattrs durable. Returns the replies by child. */
export function syncInode(
  set: ChildSet,
  bricks: ChildMask,
  inode: Inode,
): Promise<(Synced | undefined)[]> {
  // Symbolic links and special files cannot be opened.
  if (inode.type !== S_IFREG && !inode.isDirectory)
    return syncBricks(set, bricks, set.self.inodes.root)
  return set.onAll(bricks, child => syncOn(set, child, inode))
}

/**
 * Makes everything on the bricks durable. A directory's own fsync does not cover the gfids and
 * handles of its new entries, so `directory` is only the fallback, for GlusterFS's bricks and for
 * a disk that has lately failed to write some file's data. That one flushes everything, but reports EIO.
 */
export function syncBricks(
  set: ChildSet,
  bricks: ChildMask,
  directory: Inode,
): Promise<(Synced | undefined)[]> {
  return set.onAll(bricks, async child => {
    const whole = await syncOn(set, child, directory, WHOLE)
    return whole.ok ? whole : syncOn(set, child, directory)
  })
}

async function syncOn(
  set: ChildSet,
  child: Subvolume,
  inode: Inode,
  xdata?: Dict,
): Promise<Synced> {
  using fd = set.self.anonymousFd(inode, OpenFlag.RDONLY)
  return await (inode.isDirectory
    ? child.fsyncdir(HEAL_CTX, { fd, datasync: false, xdata })
    : child.fsync(HEAL_CTX, { fd, datasync: false, xdata: BATCHED }))
}
