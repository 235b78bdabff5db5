/**
 * Barriers between the steps of a change that spans bricks. Each server loses its own unsynced
 * changes in a power failure, so a later step on one brick can outlive an earlier step on another.
 */

import {
  type Ctx,
  Dict,
  type Failure,
  type Fops,
  type Inode,
  mayLoseData,
  OpenFlag,
  SYNC_WHOLE_BRICK,
  type XlatorSelf,
} from '@ashlar/core'

type Self = Pick<XlatorSelf, 'anonymousFd' | 'inodes'>
type Target = Pick<Fops, 'fsyncdir'>

/** Makes the entries of `directory` durable on the bricks below `on`. */
export async function syncEntries(
  self: Self,
  ctx: Ctx,
  on: Target,
  directory: Inode,
  xdata?: Dict,
): Promise<Failure | undefined> {
  const fd = self.anonymousFd(directory, OpenFlag.DIRECTORY)
  const reply = await on.fsyncdir(ctx, { fd, datasync: false, xdata })
  fd.unref()
  return reply.ok ? undefined : reply
}

/** Syncs a file without a program's request. A disk reports a failed writeback only once, so this keeps it for the file's writer. */
export async function syncFile(
  self: Pick<XlatorSelf, 'anonymousFd' | 'graph'>,
  ctx: Ctx,
  on: Pick<Fops, 'fsync'>,
  file: Inode,
): Promise<Failure | undefined> {
  const { lostWrites } = self.graph
  const fd = self.anonymousFd(file, OpenFlag.RDONLY)
  const failed = await lostWrites.syncInternally(fd, () => on.fsync(ctx, { fd, datasync: false }))
  if (failed !== undefined && mayLoseData('fsync', failed)) lostWrites.recordFailure(fd, failed)
  fd.unref()
  return failed
}

/**
 * Makes everything durable on the bricks below `on`, and fails while a subvolume is down. A brick of
 * GlusterFS syncs only its root directory.
 */
export function syncBricks(self: Self, ctx: Ctx, on: Target): Promise<Failure | undefined> {
  return syncEntries(self, ctx, on, self.inodes.root, new Dict().setInt(SYNC_WHOLE_BRICK, 1))
}
