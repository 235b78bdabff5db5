/**
 * Types that all three kinds of locks share: the holder, and a blocked request.
 *
 * An owner is a client connection together with an lk-owner, so two mounts never share one. Facts:
 * xlators/features/locks/src/common.c.
 */

import type { Ctx, Errno } from '@ashlar/core'

export interface Holder {
  /** Connection and lk-owner in one, for comparing. */
  readonly owner: string
  readonly client: string
  readonly lkOwner: string
  readonly pid: number
}

/** The holder of an inodelk or entrylk. */
export interface DomainHolder extends Holder {
  /** The domain as the holder has named it. It ignores a contention upcall with another name. */
  readonly domain: string
  /** Called when the granted lock ends, for any reason. */
  onRelease?: () => void
}

/** Connection and lk-owner in one. */
export function ownerOf(client: string, lkOwner: string): string {
  return `${client}\0${lkOwner}`
}

export function holderOf(ctx: Ctx): Holder {
  return {
    owner: ownerOf(ctx.client, ctx.lkOwner),
    client: ctx.client,
    lkOwner: ctx.lkOwner,
    pid: ctx.pid,
  }
}

/**
 * Most locks of one kind on one inode, granted and blocked. Each request scans them all, so without
 * a limit one client could keep a brick busy for minutes. POSIX provides ENOLCK for this.
 */
export const LOCKS_MAX = 4096

/** The outcome of a request for a lock: 0 granted, else an errno. */
export type Outcome = Errno

/** A request that waits; settled exactly once. */
export interface Waiter {
  readonly settle: (outcome: Outcome) => void
}

/** Called with the lock that blocks a request. */
export type Contention = (held: DomainHolder) => void
