/**
 * The root has no MDS, and its owner and mode can change while a subvolume is down. The subvolumes that
 * have such a change get a mark, since a later ctime of the stale one would otherwise undo the change.
 */

import { type Ctx, Dict, inodeLoc, type Subvolume } from '@ashlar/core'
import { type Distribution, internalCtx } from './volume.ts'

/** The time of the change in milliseconds, as text. */
const AHEAD_KEY = 'trusted.ashlar.ahead'

/** Where that fails, as for a squashed client, the ctime decides. */
export async function markAhead(
  { self }: Distribution,
  ctx: Ctx,
  changed: readonly Subvolume[],
): Promise<void> {
  const { sec, nsec } = self.env.clock.wall()
  const dict = new Dict().setString(AHEAD_KEY, String(sec * 1000 + Math.floor(nsec / 1e6)))
  const args = { loc: inodeLoc(self.inodes.root), dict, flags: 0 }
  await Promise.all(changed.map(child => child.setxattr(internalCtx(ctx), args)))
}

/** Returns the subvolumes that have a mark, the latest first. */
export async function subvolumesAhead(volume: Distribution, ctx: Ctx): Promise<Subvolume[]> {
  const args = { loc: inodeLoc(volume.self.inodes.root), name: AHEAD_KEY }
  const marks = await Promise.all(
    volume.children.map(async child => {
      const reply = await child.getxattr(ctx, args)
      return reply.ok
        ? [{ child, at: Number.parseInt(reply.dict.getString(AHEAD_KEY) ?? '', 10) }]
        : []
    }),
  )
  return marks
    .flat()
    .sort((one, other) => other.at - one.at)
    .map(({ child }) => child)
}

/** Call when all subvolumes have the same owner and mode. */
export async function clearMarks(
  { self }: Distribution,
  ctx: Ctx,
  marked: readonly Subvolume[],
): Promise<void> {
  const args = { loc: inodeLoc(self.inodes.root), name: AHEAD_KEY }
  await Promise.all(marked.map(child => child.removexattr(ctx, args)))
}
