/** SYNCFS, for syncfs(2) and sync(2): makes all changes through this mount durable. */

import {
  Dict,
  Errno,
  failure,
  forEachConcurrently,
  OpenFlag,
  ROOT_CTX,
  SYNC_MOUNT,
  SYNC_WHOLE_BRICK,
} from '@ashlar/core'
import { pendingError } from './files.ts'
import { flushWrites } from './graph-switch.ts'
import type { Request } from './request.ts'
import type { BridgeState } from './state.ts'

const PARALLEL_SYNCS = 16

/**
 * Syncs the open files, whose writes may still be cached, and then the bricks, for the closed files
 * and the entries. A file keeps its error for its next fsync, because sync(2) discards it.
 */
export async function syncfs(state: BridgeState, request: Request): Promise<void> {
  const { graph } = state
  const files = [...state.files]
  await forEachConcurrently(files, PARALLEL_SYNCS, async file => {
    const isOpen = file.reopenState === 'open' && file.fd.references > 0
    if (isOpen && !file.damaged) await flushWrites(state, graph, file)
  })
  const fd = graph.anonymousFd(graph.inodes.root, OpenFlag.DIRECTORY)
  const xdata = new Dict().setInt(SYNC_WHOLE_BRICK, 1).setInt(SYNC_MOUNT, 1)
  const reply = await graph.top.fsyncdir(ROOT_CTX, { fd, datasync: false, xdata })
  fd.unref()
  const errnos = files.map(file => (file.damaged ? Errno.EIO : pendingError(file)))
  const errno = errnos.find(each => each !== undefined) ?? (reply.ok ? undefined : reply.errno)
  if (errno === undefined) state.ok(request)
  else state.failInode(request, failure(errno))
}
