/**
 * Guards a rename of a directory into another that, on a stale brick, is still its own descendant
 * because the brick missed an earlier rename.
 */

import { type Ctx, Errno, type Failure, failure, type Step } from '@ashlar/core'
import { type ChildMask, without } from '@ashlar/formats'
import { internalCtx } from '../../shared/child-set.ts'
import { isWithin } from '../../shared/paths-on-brick.ts'
import type { ReplicaSet } from '../replica-set.ts'

/**
 * Returns EINVAL for each GlusterFS brick on which the rename would create a loop: trying it would
 * lose the directory's gfid handle (`isWithin`). Ashlar bricks reject it safely, and need no check.
 */
export async function intoItself(
  set: ReplicaSet,
  ctx: Ctx,
  step: Step,
  members: ChildMask,
): Promise<readonly (Failure | undefined)[]> {
  if (step.fop !== 'rename') return []
  const { oldloc, newloc } = step.args
  const target = newloc.parent
  if (!oldloc.inode.isDirectory || target === undefined || target === oldloc.parent) return []
  const glusterBricks = without(members, set.ashlarBricks)
  const internal = internalCtx(ctx, ctx.lkOwner)
  const within = await set.onAll(glusterBricks, child =>
    isWithin(child, internal, target, oldloc.inode),
  )
  return within.map(each => (each === true ? failure(Errno.EINVAL) : undefined))
}
