/** How the POSIX locks of an fd decide whether a program may write through it. xlators/src/cluster/shared/posix-locks keeps them. */

import { Errno } from '../base/errno.ts'
import type { Fd } from './fd.ts'
import { type Ctx, type Failure, failure } from './fops.ts'

/** The connection to a brick, as the keeper of its set's POSIX locks sees it. */
export interface LockLink {
  /** Differs for each connection. Undefined while no fop can be sent. */
  readonly connection: number | undefined
  /** The brick of the last connection keeps a client's state. GlusterFS's bricks do not. */
  readonly keepsState: boolean
  /** The brick has certainly noticed that the last connection has ended. */
  readonly knowsAbsence: boolean
  /** `strict-locks`. */
  readonly isStrict: boolean
  /** Lets the brick release what earlier connections have left. */
  recovered(): void
}

/** The locks that one set holds on a file. */
export interface LockGuard {
  /** Undefined if they are known to hold. Otherwise resolves when it is known whether they do, or to ENOTCONN. */
  verdict(ctx: Ctx): Promise<Failure | undefined> | undefined
  /** True if the link has reconnected since they were last known to hold. */
  fences(link: LockLink): boolean
}

export const LOCK_LOST: Failure = Object.freeze(failure(Errno.EIO))

/** Undefined if the caller may write, sync or lock through `fd` now. Otherwise resolves to the refusal, if any. */
export function lockVerdict(ctx: Ctx, fd: Fd): Promise<Failure | undefined> | undefined {
  if (fd.lockLost) return Promise.resolve(LOCK_LOST)
  if (fd.lockGuards === undefined) return undefined
  for (const guard of fd.lockGuards) {
    const verdict = guard.verdict(ctx)
    if (verdict !== undefined)
      return verdict.then(refused => (fd.lockLost ? LOCK_LOST : (refused ?? lockVerdict(ctx, fd))))
  }
  return undefined
}
