/**
 * Takes one lock on all children, and forwards the lock fops of upper layers that way. A blocking
 * lock is first tried on all children in parallel. After a conflict it is released and then awaited
 * on one child after another, so that two clients cannot deadlock.
 */

import {
  type Ctx,
  EntrylkCommand,
  Errno,
  failure,
  type Failure,
  type Flock,
  type FopArgs,
  LockCommand,
  type LockHandle,
  LockType,
  ownHandle,
  type Reply,
  type Subvolume,
  unlockOf,
} from '@ashlar/core'
import { type ChildMask, first, indices, NO_CHILDREN, only, without } from '@ashlar/formats'
import type { ChildSet } from './child-set.ts'
import { ForwardedLock } from './forwarded-lock.ts'
import { failuresIn, NO_QUORUM, succeeded, worstOf } from './replies.ts'

export type LockHow = 'try' | 'wait' | 'unlock'

/** The requests for one lock on one child. */
export interface LockRequests<R> {
  readonly waits: boolean
  /** Undefined if the caller has none. */
  readonly lock: LockHandle | undefined
  /** Tells a lock of a translator above from the other locks of its handle. */
  readonly key?: string
  readonly ask: (child: Subvolume, how: LockHow) => Promise<R | Failure>
  /** See `LateReads.most`. After it has returned true, `ask` must release the locks that are granted. */
  readonly enough?: ((replies: readonly (R | Failure | undefined)[]) => boolean) | undefined
}

/** Attempts of a lock while bricks keep connecting and disconnecting; then ENOTCONN. */
const ATTEMPTS_MAX = 32

/** Succeeds if a quorum grants the lock and no child reports a conflict. */
export async function lockAll<R extends { readonly ok: true }>(
  set: ChildSet,
  requests: LockRequests<R>,
): Promise<R | Failure> {
  for (let attempt = 1; ; attempt++) {
    const { losses, up } = set
    const reply = await lockOnce(set, requests, up)
    // Bricks that reconnected during the wait may form a quorum that was not tried: retry.
    const changed = set.up !== up || set.lostSince(losses) !== NO_CHILDREN
    const unreached = !reply.ok && reply.errno === Errno.ENOTCONN
    if (!unreached || !changed || !set.hasQuorum(set.up) || attempt === ATTEMPTS_MAX) return reply
  }
}

async function lockOnce<R extends { readonly ok: true }>(
  set: ChildSet,
  requests: LockRequests<R>,
  members: ChildMask,
): Promise<R | Failure> {
  if (!set.hasQuorum(members)) return NO_QUORUM
  const { enough } = requests
  const attempt = (child: Subvolume): Promise<R | Failure> => requests.ask(child, 'try')
  const replies = await (enough === undefined
    ? set.onAll(members, attempt)
    : set.late.most(members, attempt, enough))
  const granted = succeeded(replies)
  const failures = failuresIn(replies)
  const taken = failures.some(each => each.errno === Errno.EAGAIN)
  if (!taken && keep(set, requests, granted)) return replies[first(granted)] as R
  await release(set, requests, granted)
  if (!taken) return worstOf(failures)
  if (!requests.waits) return failure(Errno.EAGAIN)
  return waitInOrder(set, requests, members)
}

async function waitInOrder<R extends { readonly ok: true }>(
  set: ChildSet,
  requests: LockRequests<R>,
  members: ChildMask,
): Promise<R | Failure> {
  let held = NO_CHILDREN
  let reply: R | Failure = NO_QUORUM
  for (const index of indices(members)) {
    const result = await requests.ask(set.child(index), 'wait')
    if (result.ok) {
      held |= only(index)
      reply = result
    } else if (result.errno === Errno.EINTR || result.errno === Errno.EDEADLK) {
      // The wait was interrupted, or would deadlock.
      await release(set, requests, held)
      return result
    }
  }
  if (keep(set, requests, held)) return reply
  await release(set, requests, held)
  return reply.ok ? NO_QUORUM : reply
}

/** True if a quorum of the bricks that have granted the lock still holds it. Tells the handle of that quorum. */
function keep<R extends { readonly ok: true }>(
  set: ChildSet,
  { lock, key = '', ask }: LockRequests<R>,
  granted: ChildMask,
): boolean {
  if (lock === undefined) return set.hasQuorum(granted)
  const held = without(granted, set.lostBy(lock))
  if (!set.hasQuorum(held)) return false
  if (lock.scope === 'brick') return true
  lock.granted(new ForwardedLock(set, lock, { key, ask }, held))
  return true
}

async function release<R>(
  set: ChildSet,
  requests: LockRequests<R>,
  members: ChildMask,
): Promise<void> {
  await set.onAll(members, child => requests.ask(child, 'unlock'))
}

/** A child that has fenced this client counts as down, but still has the locks of upper layers. */
async function unlockEverywhere<R extends { readonly ok: true }>(
  set: ChildSet,
  call: (child: Subvolume) => Promise<R | Failure>,
): Promise<R | Failure> {
  const replies = await set.onAll(set.all, call)
  const done = succeeded(replies)
  if (done !== NO_CHILDREN) return replies[first(done)] as R
  return worstOf(failuresIn(replies))
}

/** The request of a migrator that freezes a file's POSIX locks (formats/src/lock-transfer.ts). Any refusal is final. */
export function freeze(set: ChildSet, ctx: Ctx, args: FopArgs['lk']): Promise<Reply<'lk'>> {
  const { flock } = args
  if (flock.type === LockType.UNLCK) return unlockEverywhere(set, child => child.lk(ctx, args))
  return lockAll(set, {
    waits: false,
    lock: undefined,
    ask: (child, how) =>
      child.lk(ctx, how === 'unlock' ? { ...args, flock: unlockOf(flock) } : args),
  })
}

function keyOf(set: ChildSet, args: InodeLockArgs | EntryLockArgs): string {
  const gfid = 'fd' in args ? args.fd.inode.gfid : args.loc.gfid
  const part = 'flock' in args ? `${args.flock.start} ${args.flock.len}` : args.name
  return `${set.name} ${args.domain} ${gfid} ${part}`
}

type InodeLockArgs = FopArgs['inodelk'] | FopArgs['finodelk']

function inodeLock(
  set: ChildSet,
  ctx: Ctx,
  args: InodeLockArgs,
  call: (child: Subvolume, args: { command: number; flock: Flock }) => Promise<Reply<'inodelk'>>,
): Promise<Reply<'inodelk'>> {
  const { flock, command } = args
  const [lock, key] = [ownHandle(ctx), keyOf(set, args)]
  if (flock.type === LockType.UNLCK) {
    lock?.released(key)
    return unlockEverywhere(set, child => call(child, args))
  }
  return lockAll(set, {
    waits: command === LockCommand.SETLKW,
    lock,
    key,
    ask: (child, how) =>
      call(child, {
        command: how === 'wait' ? LockCommand.SETLKW : LockCommand.SETLK,
        flock: how === 'unlock' ? unlockOf(flock) : flock,
      }),
  })
}

export function inodelk(
  set: ChildSet,
  ctx: Ctx,
  args: FopArgs['inodelk'],
): Promise<Reply<'inodelk'>> {
  return inodeLock(set, ctx, args, (child, { command, flock }) =>
    child.inodelk(ctx, { ...args, command, flock }),
  )
}

export function finodelk(
  set: ChildSet,
  ctx: Ctx,
  args: FopArgs['finodelk'],
): Promise<Reply<'finodelk'>> {
  return inodeLock(set, ctx, args, (child, { command, flock }) =>
    child.finodelk(ctx, { ...args, command, flock }),
  )
}

type EntryLockArgs = FopArgs['entrylk'] | FopArgs['fentrylk']

function entryLock(
  set: ChildSet,
  ctx: Ctx,
  args: EntryLockArgs,
  call: (child: Subvolume, command: number) => Promise<Reply<'entrylk'>>,
): Promise<Reply<'entrylk'>> {
  const [lock, key] = [ownHandle(ctx), keyOf(set, args)]
  if (args.command === EntrylkCommand.UNLOCK) {
    lock?.released(key)
    return unlockEverywhere(set, child => call(child, args.command))
  }
  return lockAll(set, {
    waits: args.command === EntrylkCommand.LOCK,
    lock,
    key,
    ask: (child, how) =>
      call(
        child,
        how === 'wait'
          ? EntrylkCommand.LOCK
          : how === 'try'
            ? EntrylkCommand.LOCK_NB
            : EntrylkCommand.UNLOCK,
      ),
  })
}

export function entrylk(
  set: ChildSet,
  ctx: Ctx,
  args: FopArgs['entrylk'],
): Promise<Reply<'entrylk'>> {
  return entryLock(set, ctx, args, (child, command) => child.entrylk(ctx, { ...args, command }))
}

export function fentrylk(
  set: ChildSet,
  ctx: Ctx,
  args: FopArgs['fentrylk'],
): Promise<Reply<'fentrylk'>> {
  return entryLock(set, ctx, args, (child, command) => child.fentrylk(ctx, { ...args, command }))
}
