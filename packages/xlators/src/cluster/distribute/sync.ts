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

/** Skips a subvolume that is down, unless this client has an unsynced change of the directory there. */
export async function fsyncdir(
  volume: Distribution,
  ctx: Ctx,
  args: FopArgs['fsyncdir'],
): Promise<Reply<'fsyncdir'>> {
  const { unsyncedEntries } = volume.self.graph.lostWrites
  const { gfid } = args.fd.inode
  const now = volume.self.env.clock.monotonic()
  const isWhole = args.xdata?.has(SYNC_WHOLE_BRICK) === true
  const children = volume.children.filter(
    child =>
      isWhole || volume.childUp[child.index] === true || unsyncedEntries.has(gfid, child, now),
  )
  const replies = await Promise.all(
    children.map(async child => {
      const reply = await child.fsyncdir(ctx, args)
      if (reply.ok) unsyncedEntries.synced(gfid, child, now)
      return reply
    }),
  )
  const failures = replies.filter(reply => !reply.ok)
  return (
    failures.find(each => !isGone(each)) ??
    replies.find(reply => reply.ok) ??
    worstFailure(failures)
  )
}
