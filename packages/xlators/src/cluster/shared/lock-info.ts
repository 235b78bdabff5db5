/**
 * Migrates POSIX locks to the connections of a new graph. Each brick reports its fd under its own
 * name, and picks its own from the merged dict. Nothing changes on disk, so no transaction is
 * needed.
 */

import { type Ctx, Dict, type FopArgs, LOCK_INFO, type Reply } from '@ashlar/core'
import { parseDict, serialiseDict, WireError } from '@ashlar/wire'
import type { ChildSet } from './child-set.ts'
import { failuresIn, succeeded, worstOf } from './replies.ts'

/** Merges the bricks' lockinfo replies; returns the worst failure if none succeeded. */
export function mergeLockInfo(
  replies: readonly (Reply<'fgetxattr'> | undefined)[],
): Reply<'fgetxattr'> {
  const answers = replies.filter(reply => reply?.ok === true)
  if (answers.length === 0) return worstOf(failuresIn(replies))
  const merged = new Dict()
  for (const { dict } of answers) merged.merge(fdsIn(dict))
  const dict = new Dict()
  if (merged.size > 0) dict.setBytes(LOCK_INFO, serialiseDict(merged))
  return { ok: true, dict }
}

/** The fds in one brick's reply: none if it has no locks, or if the value is malformed. */
function fdsIn(dict: Dict): Dict {
  try {
    return parseDict(dict.getBytes(LOCK_INFO) ?? Buffer.alloc(0))
  } catch (error) {
    if (error instanceof WireError) return new Dict()
    throw error
  }
}

/** Migrates the locks on all bricks that are up; succeeds with a quorum. */
export async function claimLocks(
  set: ChildSet,
  ctx: Ctx,
  args: FopArgs['fsetxattr'],
): Promise<Reply<'fsetxattr'>> {
  const replies = await set.onAll(set.up, child => child.fsetxattr(ctx, args))
  return set.hasQuorum(succeeded(replies)) ? { ok: true } : worstOf(failuresIn(replies))
}
