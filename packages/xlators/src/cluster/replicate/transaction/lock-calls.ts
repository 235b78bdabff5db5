/**
 * The lock calls of transactions, on one brick and on all.
 *
 * Locks are first requested on all bricks in parallel, without blocking. On contention all are
 * released and requested again sequentially, blocking, in an order that all clients use to avoid
 * deadlock. Source: xlators/cluster/afr/src/afr-lk-common.c.
 */

import {
  type Ctx,
  Dict,
  EntrylkCommand,
  EntrylkType,
  Errno,
  type Failure,
  failure,
  type Gfid,
  type Inode,
  type Loc,
  LOCK_CHANGES,
  LOCK_CLEAN,
  LockCommand,
  type LockHandle,
  LockType,
  NULL_GFID,
  onBug,
  type Step,
  type Subvolume,
} from '@ashlar/core'
import {
  type ChildMask,
  has,
  indices,
  METADATA_START,
  NO_CHILDREN,
  only,
  without,
} from '@ashlar/formats'
import type { LockHow } from '../../shared/lock-forwarding.ts'
import type { ReplicaSet } from '../replica-set.ts'

export type Quorum = Pick<ReplicaSet, 'count' | 'hasQuorum'>

/**
 * xdata of a lock that implies the pre-op, and of an unlock that implies the post-op
 * (core/changing-lock.ts).
 */
export const CHANGES = new Dict().setInt(LOCK_CHANGES, 1)
export const CLEAN = new Dict().setInt(LOCK_CLEAN, 1)

/** A lock of a transaction. */
export type LockRequest =
  | { readonly kind: 'entry'; readonly loc: Loc; readonly name: string | undefined }
  | { readonly kind: 'data' | 'metadata'; readonly loc: Loc }

/** The reply to a lock call. */
export type LockReply = { readonly ok: true } | Failure

/** The lock call as a step of a compound, owned by `ctx`. */
export function lockStep(
  domain: string,
  ctx: Ctx,
  request: LockRequest,
  how: LockHow,
  inodelkXdata?: Dict,
): Step {
  if (request.kind === 'entry') {
    const command =
      how === 'unlock'
        ? EntrylkCommand.UNLOCK
        : how === 'wait'
          ? EntrylkCommand.LOCK
          : EntrylkCommand.LOCK_NB
    const { loc, name } = request
    const xdata = how === 'unlock' ? undefined : CHANGES
    return {
      fop: 'entrylk',
      ctx,
      args: { loc, domain, name, command, type: EntrylkType.WRLCK, xdata },
    }
  }
  const type = how === 'unlock' ? LockType.UNLCK : LockType.WRLCK
  const start = request.kind === 'metadata' ? METADATA_START : 0n
  return {
    fop: 'inodelk',
    ctx,
    args: {
      loc: request.loc,
      domain,
      command: how === 'wait' ? LockCommand.SETLKW : LockCommand.SETLK,
      flock: { type, whence: 0, start, len: 0n, pid: ctx.pid, lkOwner: ctx.lkOwner },
      xdata: inodelkXdata,
    },
  }
}

/** Sends one lock call to one brick. */
export function callLock(
  child: Subvolume,
  domain: string,
  ctx: Ctx,
  request: LockRequest,
  how: LockHow,
): Promise<LockReply> {
  const step = lockStep(domain, ctx, request, how)
  if (step.fop === 'entrylk') return child.entrylk(ctx, step.args)
  return child.inodelk(ctx, (step as Extract<Step, { fop: 'inodelk' }>).args)
}

/** The result of a non-blocking lock on several bricks. */
export interface TryLockResult {
  readonly granted: ChildMask
  /** Bricks on which another owner holds the lock. */
  readonly contended: ChildMask
  /** Errors other than contention, by child. */
  readonly failures: readonly (Failure | undefined)[]
}

/** Requests the lock on all `members` in parallel, without blocking. */
export async function tryLockAll(
  set: ReplicaSet,
  members: ChildMask,
  lock: LockHandle,
  request: LockRequest,
): Promise<TryLockResult> {
  const { owner } = lock
  const replies = await set.onAll(members, child =>
    callLock(child, set.name, owner, request, 'try'),
  )
  const asked = sortReplies(replies)
  // A brick that disconnected before the last reply arrived has dropped the lock.
  const lost = asked.granted & set.lostBy(lock)
  if (lost !== NO_CHILDREN) unlockAll(set, lost, lock, [request])
  return { ...asked, granted: without(asked.granted, lost) }
}

/** Groups the replies of lock calls by result. */
export function sortReplies(replies: readonly (LockReply | undefined)[]): TryLockResult {
  let granted = NO_CHILDREN
  let contended = NO_CHILDREN
  const failures: (Failure | undefined)[] = []
  for (const [index, reply] of replies.entries()) {
    if (reply === undefined) continue
    if (reply.ok) granted |= only(index)
    else if (reply.errno === Errno.EAGAIN) contended |= only(index)
    else failures[index] = reply
  }
  return { granted, contended, failures }
}

/** Unlocks asynchronously. */
export function unlockAll(
  set: ReplicaSet,
  members: ChildMask,
  lock: LockHandle,
  requests: readonly LockRequest[],
): void {
  const lazy: Ctx = { ...lock.owner, lazy: true }
  for (const index of indices(members)) {
    for (const request of requests) {
      callLock(set.child(index), set.name, lazy, request, 'unlock').catch(
        onBug(set.env, 'an unlock'),
      )
    }
  }
}

/**
 * Takes all `requests`, which are in `lockOrder`, blocking, one brick after the other. Drops a
 * brick that fails, and one that disconnected during a later wait: even if it is back it has lost
 * these locks, and their new holder there may be waiting for the other bricks, a deadlock. Returns
 * the bricks on which all locks are held, or the failure if there are none.
 */
export async function waitForAll(
  set: ReplicaSet,
  members: ChildMask,
  lock: LockHandle,
  requests: readonly LockRequest[],
): Promise<ChildMask | Failure> {
  let left = members
  const failures: Failure[] = []
  const held: { index: number; request: LockRequest }[] = []
  const dropLost = (): void => {
    const lost = set.lostBy(lock)
    for (const { index } of held) left &= ~(only(index) & lost)
  }
  for (const request of requests) {
    for (const index of indices(left)) {
      dropLost()
      if (!has(left, index)) continue
      const reply = await callLock(set.child(index), set.name, lock.owner, request, 'wait')
      if (reply.ok) held.push({ index, request })
      else {
        failures[index] = reply
        left &= ~only(index)
      }
    }
  }
  dropLost()
  const gone = deletedByMajority(set, left, failures)
  if (gone !== undefined) left = NO_CHILDREN
  for (const { index, request } of held)
    if (!has(left, index)) unlockAll(set, only(index), lock, [request])
  return left === NO_CHILDREN
    ? (gone ?? failures.findLast(Boolean) ?? failure(Errno.ENOTCONN))
    : left
}

/**
 * Returns ENOENT or ESTALE if a majority failed with it, and `left`, the bricks that still have the
 * inode, are no quorum.
 */
export function deletedByMajority(
  set: Quorum,
  left: ChildMask,
  failures: readonly (Failure | undefined)[],
): Failure | undefined {
  const saying = failures.filter(
    each => each?.errno === Errno.ENOENT || each?.errno === Errno.ESTALE,
  )
  return saying.length * 2 > set.count && !set.hasQuorum(left) ? saying[0] : undefined
}

/** The lock order of all clients: by gfid, the whole directory first, then by name. */
export function lockOrder(
  one: { readonly loc: Loc; readonly name: string | undefined },
  other: { readonly loc: Loc; readonly name: string | undefined },
): number {
  const first = gfidOfLoc(one.loc)
  const second = gfidOfLoc(other.loc)
  if (first !== second) return first < second ? -1 : 1
  if (one.name === other.name) return 0
  if (one.name === undefined) return -1
  if (other.name === undefined) return 1
  return Buffer.compare(Buffer.from(one.name), Buffer.from(other.name))
}

/** The gfid that a loc acts on. */
export function gfidOfLoc(loc: Loc): Gfid {
  return loc.gfid === NULL_GFID ? loc.inode.gfid : loc.gfid
}

/** A loc of an inode alone; without a path, which no brick needs. */
export function gfidLoc(inode: Inode, gfid: Gfid = inode.gfid): Loc {
  return { gfid, pargfid: NULL_GFID, name: '', path: '', inode, parent: undefined }
}
