/** Makes all changes through this mount durable: for syncfs(2) and sync(2), and before an unmount. */

import { Errno, failure, forEachConcurrently, syncBricks, syncForExit } from '@ashlar/core'
import { type OpenFile, pendingError } from './files.ts'
import { flushWrites } from './graph-switch.ts'
import type { Request } from './request.ts'
import type { BridgeState } from './state.ts'

const PARALLEL_SYNCS = 16

/**
 * Syncs the open files, whose writes may still be cached, and then the bricks, for the closed files
 * and the entries. A file keeps its error for its next fsync, because sync(2) discards it.
 */
export async function syncfs(state: BridgeState, request: Request): Promise<void> {
  const files = await syncOpenFiles(state)
  const reply = await syncBricks(state.graph)
  const errnos = files.map(file => (file.damaged ? Errno.EIO : pendingError(file)))
  const errno = errnos.find(each => each !== undefined) ?? (reply.ok ? undefined : reply.errno)
  if (errno === undefined) state.ok(request)
  else state.failInode(request, failure(errno))
}

/** Returns false if some writes have not reached the bricks' disks. */
export async function syncForUnmount(state: BridgeState): Promise<boolean> {
  await syncOpenFiles(state)
  return syncForExit(state.graph)
}

async function syncOpenFiles(state: BridgeState): Promise<OpenFile[]> {
  const { graph } = state
  const files = [...state.files]
  await forEachConcurrently(files, PARALLEL_SYNCS, async file => {
    const isOpen = file.reopenState === 'open' && file.fd.references > 0
    if (isOpen && !file.damaged) await flushWrites(state, graph, file)
  })
  return files
}
