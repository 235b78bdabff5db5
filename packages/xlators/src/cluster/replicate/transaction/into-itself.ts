/**
 * A directory is moved into another one that a brick still has within the first, as it has missed how
 * that one was moved out of it.
 */

import { type Ctx, Errno, type Failure, failure, type Step } from '@ashlar/core'
import { type ChildMask, has, where } from '../../shared/child-mask.ts'
import { internalCtx } from '../../shared/child-set.ts'
import { isWithin } from '../../shared/paths-on-brick.ts'
import type { ReplicaSet } from '../replica-set.ts'

/**
 * Why bricks of GlusterFS are not to be asked for the step: they cannot do it, and would lose the directory's
 * gfid handle by trying (`isWithin`). Ours just refuse it, and need no question before.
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
  const theirs = where(
    set.count,
    index => has(members, index) && !set.supports(index, 'stableHandles'),
  )
  const internal = internalCtx(ctx, ctx.lkOwner)
  const within = await set.onAll(theirs, child => isWithin(child, internal, target, oldloc.inode))
  return within.map(each => (each === true ? failure(Errno.EINVAL) : undefined))
}
