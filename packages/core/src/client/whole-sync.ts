/** The sync of all bricks of a client's graph: for syncfs(2), an unmount and a handover. */

import { Dict } from '../base/dict.ts'
import { SYNC_MOUNT, SYNC_WHOLE_BRICK } from '../extensions/sync-terms.ts'
import { OpenFlag, type Reply, ROOT_CTX } from '../fops/fops.ts'
import type { Graph } from '../graph.ts'
import { WRITES_LOST } from './lost-writes.ts'

/** Covers the closed files and the entries. The caller first syncs the open files, whose writes may be cached. */
export async function syncBricks(graph: Graph): Promise<Reply<'fsyncdir'>> {
  using fd = graph.anonymousFd(graph.inodes.root, OpenFlag.DIRECTORY)
  const xdata = new Dict().setInt(SYNC_WHOLE_BRICK, 1).setInt(SYNC_MOUNT, 1)
  return await graph.top.fsyncdir(ROOT_CTX, { fd, datasync: false, xdata })
}

/**
 * Like `syncBricks`, for a client that is about to end. Returns false if some of its writes have not
 * reached the disks. A brick that is down counts only if it has such writes, and an earlier loss has
 * been logged already.
 */
export async function syncForExit(graph: Graph): Promise<boolean> {
  const { lostWrites } = graph.info
  lostWrites.reportToMount()
  const reply = await syncBricks(graph)
  if (!reply.ok) lostWrites.loseUnsynced()
  return !lostWrites.reportToMount() && reply !== WRITES_LOST
}
