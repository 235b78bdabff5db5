/** The locks that order the steps of different clients. `work` gets the caller, guarded by the lock. */

import {
  confirmGuard,
  type Ctx,
  EntrylkCommand,
  EntrylkType,
  type Failure,
  type Loc,
  LockHandle,
  LockType,
  type Subvolume,
} from '@ashlar/core'
import { EagerInodeLock } from '../shared/eager-inode-lock.ts'
import { WholeInodeLock } from '../shared/whole-inode-lock.ts'
import { EndLock } from './end-lock.ts'
import type { StripedFile } from './fan-out.ts'
import type { StripeSet } from './stripe-set.ts'

const ENTRY_DOMAIN = 'stripe.entry'
/** Exclusive during a truncate, an append or a guarded write, and shared during other writes. */
export const END_DOMAIN = 'stripe.append'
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
 * Locks the end of the file exclusively. Only the first child has the locks of the translators above, so
 * those are then confirmed. Their next holder waits here until a delayed change can no longer arrive.
 */
export async function withEnd<R>(file: StripedFile, work: Work<R>): Promise<R | Failure> {
  const { set, ctx, loc } = file
  await set.sharedEnds.get(loc.inode)?.release()
  const lock = endLockOf(file, LockType.WRLCK)
  try {
    return (await lock.take()) ?? (await confirmGuard(ctx)) ?? (await work(lock.guard(ctx)))
  } finally {
    void lock.release()
  }
}

/**
 * Keeps truncates out of a change at a given offset, which they could otherwise cut on some pieces only.
 * `work` runs again if the lock is lost, and must change only the pieces that its lock `covers`.
 */
export function withSharedEnd<R extends { readonly ok: true }>(
  file: StripedFile,
  work: (lock: EndLock) => Promise<R | Failure>,
): Promise<R | Failure> {
  const { set, loc } = file
  let shared = set.sharedEnds.get(loc.inode)
  if (shared === undefined) {
    shared = new EagerInodeLock(set.self, loc.inode, ctx =>
      endLockOf({ ...file, ctx }, LockType.RDLCK),
    )
    set.sharedEnds.set(loc.inode, shared)
  }
  return shared.run(file.ctx, { run: work, mayRepeat: () => true })
}

function endLockOf({ set, ctx, loc, pieces }: StripedFile, type: number): EndLock {
  const children = set.children.filter(child => pieces.children.includes(child))
  // A write needs only its own pieces.
  const needed = (): readonly Subvolume[] =>
    type === LockType.WRLCK ? children : children.filter(({ index }) => set.isUp(index))
  return new EndLock(needed, () => new WholeInodeLock(set.lockOwner(ctx), loc, END_DOMAIN, type))
}
