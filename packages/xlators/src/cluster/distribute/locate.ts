/**
 * Finds the cached subvolume or the layout of an inode, by a nameless lookup if this client has
 * none cached.
 */

import { type Ctx, Errno, failure, type Failure, type Inode, inodeLoc, isGone } from '@ashlar/core'
import { evenIfNameless } from '../shared/heal/nameless.ts'
import { lookup } from './lookup.ts'
import { lookupOn } from './migration/migration-target.ts'
import { type Distribution, internalCtx, type InodeState, namelessLoc } from './volume.ts'

const ATTEMPTS_MAX = 8

/** Returns the inode's state, after a nameless lookup if necessary. */
export async function locate(
  volume: Distribution,
  ctx: Ctx,
  inode: Inode,
  attempt = 1,
): Promise<InodeState | Failure> {
  const known = volume.placed(inode)
  if (known !== undefined && !isFromOutage(volume, inode, known)) return known
  if (!inode.linked) return failure(Errno.ESTALE)
  const opened = volume.files.subvolumeOf(inode)
  if (opened !== undefined && !inode.isDirectory) {
    // A search for a deleted file would need every subvolume.
    const found = await lookupOn(volume, ctx, inode, opened)
    if (found.ok && found.stat.nlink === 0) {
      volume.states.set(inode, { cached: opened })
      return { cached: opened }
    }
  }
  const loc = namelessLoc(inodeLoc(inode), inode.gfid)
  let reply = await lookup(volume, internalCtx(ctx), { loc })
  if (!reply.ok && isGone(reply) && !inode.isDirectory) {
    // A deleted file stays usable where it is open, which may be through the previous graph.
    const cached = volume.single ? volume.children[0] : opened
    if (cached !== undefined) return { cached }
    reply = await lookup(volume, internalCtx(ctx), { loc, xdata: evenIfNameless() })
  }
  if (!reply.ok) return isGone(reply) ? failure(Errno.ESTALE) : reply
  const state = volume.states.get(inode)
  if (state !== undefined) return state
  // A concurrent call has missed the file under a former name, and has dropped the state.
  return attempt < ATTEMPTS_MAX ? locate(volume, ctx, inode, attempt + 1) : failure(Errno.ESTALE)
}

/**
 * True for a directory's state that was cached while a subvolume was down or failing. That subvolume is
 * up, and may be the MDS.
 */
function isFromOutage(volume: Distribution, inode: Inode, state: InodeState): boolean {
  const { cached, mds, layout } = state
  if (cached !== undefined || mds !== undefined || inode.isRoot) return false
  return (
    !volume.childUp.includes(false) && (layout === undefined || layout.lookupError() !== undefined)
  )
}

export function isFailure(state: InodeState | Failure): state is Failure {
  return 'ok' in state
}
