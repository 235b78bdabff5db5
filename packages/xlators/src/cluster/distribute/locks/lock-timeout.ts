/**
 * The lock hold timeout, which breaks a deadlock on GlusterFS bricks. Such a brick delays the
 * unlink or replacement of a file that another client has locked, and that client may be waiting
 * for this client's entry lock. The brick checks the inode that its server has cached for the name,
 * which after renames by several clients can differ from the one on disk, so no client can predict
 * it. Facts: `resolve_entry_simple`, xlators/protocol/server/src/server-resolve.c;
 * `pl_inode_remove_prepare`, xlators/features/locks/src/common.c.
 */

import type { Ctx, Loc } from '@ashlar/core'
import type { HeldLocks } from './held-locks.ts'
import { repairName } from '../lookup.ts'
import { type Distribution, newInodeLoc } from '../volume.ts'

export const LOCK_HOLD_MS_MAX = 3000

/**
 * Returns a function that releases `locks`. Unless every locked subvolume has `removesLockedFiles`, the
 * locks are also released after 3 s, to break a deadlock that GlusterFS bricks can cause. After such a
 * timeout the function looks up `names` on all subvolumes and repairs their linkto files. Two concurrent
 * renames to one name can then leave two files with that name.
 */
export function releaseWithTimeout(
  volume: Distribution,
  ctx: Ctx,
  locks: HeldLocks,
  names: readonly Loc[],
): () => Promise<void> {
  // On an Ashlar brick, unlink and rename do not wait for the inode locks of distribute or a heal.
  const deadlockFree = locks.subvolumes.every(child => child.capabilities().isAshlar)
  let late = false
  const timer = deadlockFree
    ? undefined
    : volume.self.env.clock.after(LOCK_HOLD_MS_MAX, () => {
        late = true
        locks.release()
      })
  return async () => {
    timer?.cancel()
    locks.release()
    if (late) for (const name of names) await repairName(volume, ctx, newInodeLoc(name))
  }
}
