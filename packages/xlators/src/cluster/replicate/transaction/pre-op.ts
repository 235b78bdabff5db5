/**
 * The rules that keep a transaction from blaming the only good replica: the pre-check before its
 * pre-op, and the rollback of a pre-op. Data, metadata and entry transactions share them.
 */

import {
  type Ctx,
  Errno,
  type Failure,
  failure,
  type Fd,
  type Inode,
  type Step,
} from '@ashlar/core'
import {
  type ChangeKind,
  type ChildMask,
  countersOf,
  negated,
  NO_CHILDREN,
  ZERO_COUNTERS,
} from '@ashlar/formats'
import { NO_QUORUM } from '../../shared/replies.ts'
import type { ReadSelector } from '../read-selector.ts'
import type { ReplicaSet } from '../replica-set.ts'
import { changelogStep } from './changelog-update.ts'
import { gfidLoc } from './lock-calls.ts'
import { callStep } from './steps.ts'

/** A pre-op that has been sent. */
export interface PreOp {
  readonly inode: Inode
  /** An open fd, through which even an unlinked file is reachable. */
  readonly fd?: Fd | undefined
  readonly kind: ChangeKind
  /** The bricks that the pre-op has blamed. */
  readonly absent: ChildMask
  /** The bricks on which the pre-op has succeeded. */
  readonly recorded: ChildMask
}

/**
 * A change must reach a quorum with a good replica, and not just the arbiter. `held` are the locked
 * bricks.
 */
export async function precheck(
  set: ReplicaSet,
  selector: ReadSelector,
  ctx: Ctx,
  inode: Inode,
  kind: 'data' | 'metadata',
  held: ChildMask = set.all,
): Promise<Failure | undefined> {
  if (!set.hasQuorum(held & set.up)) return NO_QUORUM
  let state = selector.current(inode) ?? (await selector.state(ctx, inode))
  for (let isRefreshed = false; !('ok' in state); isRefreshed = true) {
    const reached = held & set.up
    // A change of data also needs the permissions, which a metadata split-brain leaves unknown.
    if ((state[kind] & reached) !== NO_CHILDREN && !(kind === 'data' && state.disputed)) {
      const blamed = kind === 'data' ? state.accused : state.accusedMetadata
      return isLoneArbiter(set, reached & ~blamed) ? NO_QUORUM : undefined
    }
    if (isRefreshed) return failure(Errno.EIO)
    state = await selector.refresh(ctx, inode)
  }
  return state
}

/**
 * An arbiter must not be the only unblamed brick that takes a change. GlusterFS has this rule for
 * all three kinds of transaction (afr-transaction.c).
 */
export function isLoneArbiter({ arbiter }: ReplicaSet, unblamed: ChildMask): boolean {
  return arbiter >= 0 && unblamed === 1 << arbiter
}

/**
 * Rolls a pre-op back, only on the bricks that have recorded it, so that no counter goes negative.
 * If the fop may have changed a brick, roll back only the blame: dirty then stays for self-heal.
 */
export async function rollBack(
  set: ReplicaSet,
  owner: Ctx,
  { inode, fd, kind, absent, recorded }: PreOp,
  counters: 'blame' | 'blame and dirty',
): Promise<void> {
  if (absent === NO_CHILDREN && counters === 'blame') return
  const less = negated(countersOf(kind, 1))
  const step = changelogStep(set, owner, {
    loc: gfidLoc(inode),
    fd,
    blamed: absent,
    blame: less,
    dirty: counters === 'blame' ? ZERO_COUNTERS : less,
    readsAll: true,
  }) as Step
  await set.onAll(recorded, child => callStep(child, owner, step))
}

/**
 * Fails a transaction with EIO, when its pre-op has shown that every reachable replica is stale.
 * The pre-check can miss this. The pre-op has blamed the absent bricks, which include the only good
 * replica; left in place, that blame would be a split-brain.
 */
export async function abortStale(
  set: ReplicaSet,
  selector: ReadSelector,
  owner: Ctx,
  preOp: PreOp,
): Promise<Failure> {
  await rollBack(set, owner, preOp, 'blame')
  selector.forget(preOp.inode)
  return failure(Errno.EIO)
}
