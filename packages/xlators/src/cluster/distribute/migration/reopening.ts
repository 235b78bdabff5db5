/** Moves fds to the subvolume to which their file has migrated. */

import {
  type Ctx,
  Errno,
  type Failure,
  failure,
  type Fd,
  type Inode,
  type Subvolume,
} from '@ashlar/core'
import { isLinkto } from '../linkto.ts'
import { lookupOn } from './migration-target.ts'
import type { Distribution } from '../volume.ts'

/**
 * `child` can be the subvolume that the file has just left, while another call follows it. An fd that returned
 * there would lose its locks, so it stays, and the caller gets ESTALE and searches for the file.
 */
export function reopen(
  volume: Distribution,
  ctx: Ctx,
  fd: Fd,
  child: Subvolume,
): Promise<Failure | undefined> {
  return volume.files.reopen(ctx, fd, child, async () => {
    const found = await lookupOn(volume, ctx, fd.inode, child)
    if (!found.ok) return found
    return isLinkto(volume, found.stat, found.xdata) ? failure(Errno.ESTALE) : undefined
  })
}

/** Moves every fd of a file now, while it still has a name. An fd that fails is retried at its next fop. */
export async function reopenAll(
  volume: Distribution,
  ctx: Ctx,
  inode: Inode,
  child: Subvolume,
): Promise<void> {
  await Promise.all([...inode.fds].map(fd => reopen(volume, ctx, fd, child)))
}
