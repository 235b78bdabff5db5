/** The locks that order the steps of different clients. All are taken on the first child. */

import {
  type Ctx,
  EntrylkCommand,
  EntrylkType,
  type Failure,
  type Loc,
  LockCommand,
  LockType,
} from '@ashlar/core'
import type { StripeSet } from './stripe-set.ts'

const ENTRY_DOMAIN = 'stripe.entry'
/** Held from reading the size of a file until the append has been written. */
export const APPEND_DOMAIN = 'stripe.append'
/** Held while owner, mode or ACLs change, so that all children apply changes in one order. */
export const PERMISSIONS_DOMAIN = 'stripe.permissions'

/**
 * Runs `work` with the names of `locs` locked. They are locked in sorted order, to avoid deadlock.
 */
export async function withNames<R>(
  set: StripeSet,
  ctx: Ctx,
  locs: readonly Loc[],
  work: () => Promise<R | Failure>,
): Promise<R | Failure> {
  const owner = set.lockOwner(ctx)
  const byKey = new Map(locs.map(loc => [`${loc.pargfid}${loc.name}`, loc]))
  const entrylk = ({ pargfid, name }: Loc, command: number) =>
    set.first.entrylk(owner, {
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
    return await work()
  } finally {
    for (const loc of held) void entrylk(loc, EntrylkCommand.UNLOCK)
  }
}

/** Runs `work` with the whole inode locked in `domain`. */
export async function withInode<R>(
  set: StripeSet,
  ctx: Ctx,
  { loc, domain }: { readonly loc: Loc; readonly domain: string },
  work: () => Promise<R | Failure>,
): Promise<R | Failure> {
  const owner = set.lockOwner(ctx)
  const inodelk = (command: number, type: number) => {
    const flock = { type, whence: 0, start: 0n, len: 0n, pid: owner.pid, lkOwner: owner.lkOwner }
    return set.first.inodelk(owner, { loc, domain, command, flock })
  }
  const locked = await inodelk(LockCommand.SETLKW, LockType.WRLCK)
  if (!locked.ok) return locked
  try {
    return await work()
  } finally {
    void inodelk(LockCommand.SETLK, LockType.UNLCK)
  }
}
