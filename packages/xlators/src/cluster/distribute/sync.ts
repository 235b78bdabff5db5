/** Makes files and entries durable: for the caller, and between the steps of a rename or link. */

import {
  type Ctx,
  type Failure,
  type FopArgs,
  isGone,
  type Loc,
  type Reply,
  type Subvolume,
  SYNC_WHOLE_BRICK,
  WRITES_LOST,
} from '@ashlar/core'
import { syncEntries } from '../../barriers.ts'
import { changeData } from './file-fops.ts'
import { type Distribution, internalCtx, worstFailure } from './volume.ts'

/** Also answers for the writes that the file had on another subvolume, or in an earlier graph. */
export async function fsync(
  volume: Distribution,
  ctx: Ctx,
  args: FopArgs['fsync'],
): Promise<Reply<'fsync'>> {
  const reply = await changeData(volume, ctx, 'fsync', args)
  if (!reply.ok) return reply
  const { inode } = args.fd
  const { id, leaves, lostWrites } = volume.self.graph
  const synced = volume.single ? leaves : (volume.states.get(inode)?.cached?.leaves ?? [])
  const settling = lostWrites.settleElsewhere(inode.gfid, id, synced)
  if (settling === undefined) return reply
  await settling
  return lostWrites.report(args.fd) ? WRITES_LOST : reply
}

/** Fails if any subvolume that is up and has the directory fails: its entries may be lost. */
export async function fsyncdir(
  volume: Distribution,
  ctx: Ctx,
  args: FopArgs['fsyncdir'],
): Promise<Reply<'fsyncdir'>> {
  const children =
    args.xdata?.has(SYNC_WHOLE_BRICK) === true ? volume.children : volume.upChildren()
  const replies = await Promise.all(children.map(child => child.fsyncdir(ctx, args)))
  const failures = replies.filter(reply => !reply.ok)
  return (
    failures.find(each => !isGone(each)) ??
    replies.find(reply => reply.ok) ??
    worstFailure(failures)
  )
}

/** Makes the creation, removal or rename of `name` durable on one subvolume. */
export async function syncName(
  volume: Distribution,
  ctx: Ctx,
  on: Subvolume,
  name: Loc,
): Promise<Failure | undefined> {
  const { self } = volume
  const failed = await syncEntries(
    self,
    internalCtx(ctx),
    on,
    name.parent ?? self.inodes.obtain(name.pargfid),
  )
  // Another client may have removed the directory that this name has left.
  return failed === undefined || isGone(failed) ? undefined : failed
}

/**
 * Syncs the removal of a data file. Its linkto file must keep the name taken until then: a power failure could
 * otherwise bring the old file back beside a synced new one. After a failure, the next lookup tries again.
 */
export async function isDurablyGone(
  volume: Distribution,
  ctx: Ctx,
  on: Subvolume,
  name: Loc,
): Promise<boolean> {
  return (await syncName(volume, ctx, on, name)) === undefined
}
