/**
 * Locate: which subvolume serves an inode, learnt by a lookup by gfid when this client has never
 * looked it up, and learnt again when its file has gone elsewhere meanwhile.
 */

import {
  type Ctx,
  Errno,
  failure,
  type Failure,
  type Inode,
  inodeLoc,
  type Reply,
  type FopName,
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

/** The file may have moved: its old place answers so. */
const GONE: ReadonlySet<number> = new Set([Errno.ENOENT, Errno.ESTALE])

/**
 * Runs a fop of a file where its data lies; once more elsewhere when the file is gone from there.
 * Directories are not for this.
 */
export function onFile<F extends FopName>(
  volume: Distribution,
  ctx: Ctx,
  inode: Inode,
  call: (child: Subvolume) => Promise<Reply<F>>,
): Promise<Reply<F>> {
  return volume.single
    ? call(volume.children[0] as Subvolume)
    : whereItLies(volume, ctx, inode, call)
}

async function whereItLies<F extends FopName>(
  volume: Distribution,
  ctx: Ctx,
  inode: Inode,
  call: (child: Subvolume) => Promise<Reply<F>>,
): Promise<Reply<F>> {
  const state = await locate(volume, ctx, inode)
  if (isFailure(state)) return state
  const child = state.cached ?? volume.firstUp()
  if (child === undefined) return failure(Errno.ENOTCONN)
  const reply = await call(child)
  if (reply.ok || state.cached === undefined || !GONE.has(reply.errno)) return reply
  volume.states.set(inode, undefined)
  const again = await locate(volume, ctx, inode)
  // Not elsewhere either: its last name is gone, and descriptors still reach it where it was.
  if (isFailure(again)) volume.states.set(inode, state)
  if (isFailure(again) || again.cached === undefined || again.cached === child) return reply
  return call(again.cached)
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
