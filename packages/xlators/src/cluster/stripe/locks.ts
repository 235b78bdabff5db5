/** The locks that order the steps of different clients. `work` gets the caller, guarded by the lock. */

import {
  type Ctx,
  EntrylkCommand,
  EntrylkType,
  Errno,
  type Failure,
  type Loc,
  LockHandle,
} from '@ashlar/core'
import { WholeInodeLock } from '../shared/whole-inode-lock.ts'
import type { StripedFile } from './fan-out.ts'
import { firstFailure, type StripeSet } from './stripe-set.ts'

const ENTRY_DOMAIN = 'stripe.entry'
/** Held from reading the size of a file until the append has been written, and during a truncate. */
const APPEND_DOMAIN = 'stripe.append'
/** Held while owner, mode or ACLs change, so that all children apply changes in one order. */
const PERMISSIONS_DOMAIN = 'stripe.permissions'

type Work<R> = (guarded: Ctx) => Promise<R | Failure>

/** Locks the names of `locs` on the first child, in sorted order to avoid deadlock. */
export async function withNames<R>(
  set: StripeSet,
  ctx: Ctx,
  locs: readonly Loc[],
  work: Work<R>,
): Promise<R | Failure> {
  const lock = new LockHandle('volume', set.lockOwner(ctx))
  const byKey = new Map(locs.map(loc => [`${loc.pargfid}${loc.name}`, loc]))
  const entrylk = ({ pargfid, name }: Loc, command: number) =>
    set.first.entrylk(lock.owner, {
      loc: set.gfidLoc(pargfid),
      domain: ENTRY_DOMAIN,
      name,
      command,
      type: EntrylkType.WRLCK,
    })
  const held: Loc[] = []
  try {
    for (const key of [...byKey.keys()].sort()) {
      const loc = byKey.get(key) as Loc
      const locked = await entrylk(loc, EntrylkCommand.LOCK)
      if (!locked.ok) return locked
      held.push(loc)
    }
    return await work(lock.guard(ctx))
  } finally {
    for (const loc of held) void entrylk(loc, EntrylkCommand.UNLOCK)
  }
}

/** Locks the inode's permissions on the first child. */
export async function withPermissions<R>(
  set: StripeSet,
  ctx: Ctx,
  loc: Loc,
  work: Work<R>,
): Promise<R | Failure> {
  const lock = new WholeInodeLock(set.lockOwner(ctx), loc, PERMISSIONS_DOMAIN)
  try {
    const locked = await lock.take(set.first)
    return locked.ok ? await work(lock.guard(ctx)) : locked
  } finally {
    void lock.release()
  }
}

/**
 * Locks the end of the file on every piece. A child without the lock would accept a delayed append
 * after the next holder's. On contention the locks are awaited in the order of the children.
 */
export async function withEnd<R>(file: StripedFile, work: Work<R>): Promise<R | Failure> {
  const { set, ctx, loc, pieces } = file
  const children = set.children.filter(child => pieces.children.includes(child))
  let lock = new WholeInodeLock(set.lockOwner(ctx), loc, APPEND_DOMAIN)
  try {
    let failed = firstFailure(await Promise.all(children.map(child => lock.take(child, false))))
    if (failed?.errno === Errno.EAGAIN) {
      await lock.release()
      lock = new WholeInodeLock(set.lockOwner(ctx), loc, APPEND_DOMAIN)
      failed = undefined
      for (const child of children) failed ??= firstFailure([await lock.take(child)])
    }
    return failed ?? (await work(lock.guard(ctx)))
  } finally {
    void lock.release()
  }
}
