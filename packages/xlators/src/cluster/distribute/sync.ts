/** Makes files and directories durable for the caller. */

import {
  type Ctx,
  type FopArgs,
  isGone,
  type Reply,
  SYNC_WHOLE_BRICK,
  WRITES_LOST,
} from '@ashlar/core'
import { changeData } from './file-fops.ts'
import { type Distribution, worstFailure } from './volume.ts'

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
