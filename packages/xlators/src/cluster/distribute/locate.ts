/**
 * Locate: which subvolume serves an inode, learnt by a lookup by gfid when this client has never
 * looked it up.
 */

import {
  type Ctx,
  Errno,
  failure,
  type Failure,
  type Inode,
  inodeLoc,
  type Subvolume,
} from '@ashlar/core'
import { lookup } from './lookup.ts'
import { type Distribution, internalCtx, type InodeState, namelessLoc } from './volume.ts'

/** What is known of an inode, looked up by gfid if need be. */
export async function locate(
  volume: Distribution,
  ctx: Ctx,
  inode: Inode,
): Promise<InodeState | Failure> {
  const known = volume.placed(inode)
  if (known !== undefined && !isOfOutage(volume, inode, known)) return known
  if (!inode.linked) return failure(Errno.ESTALE)
  const reply = await lookup(volume, internalCtx(ctx), {
    loc: namelessLoc(inodeLoc(inode), inode.gfid),
  })
  if (!reply.ok) return reply.errno === Errno.ENOENT ? failure(Errno.ESTALE) : reply
  return volume.states.get(inode) ?? failure(Errno.ESTALE)
}

/** Seen while a subvolume was down that has returned: it may be the one whose copy of the attributes counts. */
function isOfOutage(volume: Distribution, inode: Inode, state: InodeState): boolean {
  const { cached, mds, layout } = state
  if (cached !== undefined || mds !== undefined || inode.isRoot) return false
  return !volume.childUp.includes(false) && (layout === undefined || layout.anomalies().down > 0)
}

export function isFailure(state: InodeState | Failure): state is Failure {
  return 'ok' in state
}

/**
 * The subvolume where a directory's owner, mode and extended attributes count, and are changed first. undefined
 * while that is down: once it is back it would undo on the others what was changed without it. Of the root's owner
 * and mode those count that were changed last, whatever is marked.
 */
export function leaderOf(
  volume: Distribution,
  directory: Inode,
  { mds }: InodeState,
): Subvolume | undefined {
  if (directory.isRoot) return volume.firstUp()
  if (mds !== undefined) return volume.childUp[mds.index] === true ? mds : undefined
  // The mark may be on a copy that has not been seen.
  return volume.childUp.includes(false) ? undefined : volume.firstUp()
}
