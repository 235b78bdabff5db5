/**
 * After an interrupted change, unblamed replicas can differ in length, and each stores an append at its own end. They
 * then differ in acknowledged data, so all but one version must be blamed before the append is acknowledged.
 */

import { type Ctx, Errno, type Failure, failure, type Iatt, type Inode } from '@ashlar/core'
import { type ChildMask, groupBy, NO_CHILDREN, without } from '@ashlar/formats'
import type { ReadSelector } from '../read-selector.ts'

type Replies = readonly ({ readonly ok: boolean; readonly prestat?: Iatt } | undefined)[]

/** Groups the replicas by the append's offset, the largest group first. */
export function byOffset(replies: Replies, replicas: ChildMask): ChildMask[] {
  return groupBy(replicas, index => replies[index]?.prestat?.size)
}

/** The unblamed replicas outside the largest group that has a good one. The caller holds the file's lock. */
export async function shiftedReplicas(
  selector: ReadSelector,
  ctx: Ctx,
  inode: Inode,
  groups: readonly ChildMask[],
): Promise<ChildMask | Failure> {
  const unblamed = (accused = NO_CHILDREN): ChildMask[] =>
    groups.map(group => without(group, accused)).filter(group => group !== NO_CHILDREN)
  if (unblamed(selector.current(inode)?.accused).length < 2) return NO_CHILDREN
  const state = await selector.refresh(ctx, inode)
  if ('ok' in state) return state
  const rivals = unblamed(state.accused)
  if (rivals.length < 2) return NO_CHILDREN
  const kept = rivals.find(group => (group & state.data) !== NO_CHILDREN)
  if (kept === undefined) return failure(Errno.EIO)
  return without(
    rivals.reduce((all, group) => all | group),
    kept,
  )
}
