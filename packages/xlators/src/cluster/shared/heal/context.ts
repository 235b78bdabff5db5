/** The caller of self-heal's fops. */

import { type Ctx, type Iatt, LockHandle, type OpTime, ROOT_CTX, SpecialPid } from '@ashlar/core'
import type { ChildSet } from '../child-set.ts'

/** An operation time that updates no timestamp: a heal copies those of the source. */
export function untouched(like?: Iatt): OpTime {
  // Second 0 would mean that no time was sent.
  return { flags: 0, sec: Math.max(1, like?.ctime ?? 1), nsec: like?.ctimeNsec ?? 0 }
}

export const HEAL_CTX: Ctx = {
  ...ROOT_CTX,
  pid: SpecialPid.SELF_HEALD,
  priority: 'heal',
  time: untouched(),
}

/** A handle for the locks of one heal. */
export function healLock(set: Pick<ChildSet, 'nextOwner'>): LockHandle {
  return new LockHandle('brick', { ...HEAL_CTX, lkOwner: set.nextOwner() })
}
