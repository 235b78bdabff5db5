/** Sends one lock request to the graph, and records its grant. */

import {
  type Ctx,
  delay,
  type Fd,
  type Flock,
  type FopArgs,
  type Graph,
  LockCommand,
  LockType,
  type Reply,
  syncLockedPath,
} from '@ashlar/core'
import type { OpenFile } from './files.ts'
import { onCurrentGraph } from './graph-switch.ts'
import type { BridgeState } from './state.ts'

/** A hung brick must not stall the locks of other bricks' files. The sync goes on after this wait. */
const PATH_SYNC_MS_MAX = 1000

/** Acquires or releases a lock without blocking. `ctx` has the lock's owner. */
export function setLock(
  state: BridgeState,
  ctx: Ctx,
  file: OpenFile,
  flock: Flock,
): Promise<Reply<'lk'>> {
  const unlocks = flock.type === LockType.UNLCK
  const command = LockCommand.SETLK
  const send = async (graph: Graph, fd: Fd): Promise<Reply<'lk'>> => {
    const running = state.lateGrants.begin(fd.inode, flock)
    if (running.turn !== undefined) await running.turn
    // An unlock holds even if it reaches no brick, and no later graph may request the lock again.
    if (unlocks) state.files.granted(file, flock)
    const reply = await requestLock(state, graph, ctx, { fd, command, flock })
    if (reply.ok && graph === state.graph) state.files.granted(file, flock)
    running.end()
    return reply
  }
  // To the bricks, the previous graph is a rival.
  return onCurrentGraph(state, file, send, ({ top }, fd, { ok }) =>
    ok && !unlocks
      ? top.lk(ctx, { fd, command, flock: { ...flock, type: LockType.UNLCK } })
      : undefined,
  )
}

/** The lock holds even if its path cannot be synced on another subvolume. The next request tries that again. */
export async function requestLock(
  state: BridgeState,
  graph: Graph,
  ctx: Ctx,
  args: FopArgs['lk'],
): Promise<Reply<'lk'>> {
  const reply = await graph.top.lk(ctx, args)
  const { inode } = args.fd
  const { clock, log } = state.env
  const syncing = (reply.ok ? syncLockedPath(graph, inode, reply.xdata) : undefined)?.then(
    failed => {
      if (failed === undefined) return
      const facts = { path: inode.path(), errno: failed.errno }
      log.error('the directories of a locked file cannot be synced', facts)
    },
  )
  if (syncing !== undefined) await Promise.race([syncing, delay(clock, PATH_SYNC_MS_MAX)])
  return reply
}
