/** The caller of self-heal's fops. */

import { type Ctx, type Iatt, type OpTime, ROOT_CTX, SpecialPid } from '@ashlar/core'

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
