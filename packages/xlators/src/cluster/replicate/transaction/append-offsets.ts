/**
 * After an interrupted change, unblamed replicas can differ in length, and each stores an append at its own end. They
 * then differ in acknowledged data, so all but one version must be blamed before the append is acknowledged.
 */

import { type Ctx, Errno, type Failure, failure, type Iatt, type Inode } from '@ashlar/core'
import { type ChildMask, groupBy, NO_CHILDREN, without } from '@ashlar/formats'
import type { ReadSelector } from '../read-selector.ts'
import type { Acquisition } from './acquisition.ts'

type Replies = readonly ({ readonly ok: boolean; readonly prestat?: Iatt } | undefined)[]

/** Groups the replicas by the append's offset, the largest group first. */
export function byOffset(replies: Replies, replicas: ChildMask): ChildMask[] {
  return groupBy(replicas, index => replies[index]?.prestat?.size)
}

/**
 * The unblamed replicas outside the largest group that has a good one. The inode's cached state does not decide that,
 * because it includes blames that no brick has stored.
 */
export async function shiftedReplicas(
  selector: ReadSelector,
  ctx: Ctx,
  inode: Inode,
  held: Pick<Acquisition, 'storedBlame'>,
  groups: readonly ChildMask[],
): Promise<ChildMask | Failure> {
  const unblamed = (): ChildMask[] =>
    groups.map(group => without(group, held.storedBlame)).filter(group => group !== NO_CHILDREN)
  if (unblamed().length < 2) return NO_CHILDREN
  const state = await selector.refresh(ctx, inode)
  if ('ok' in state) return state
  held.storedBlame = state.accused
  const rivals = unblamed()
  if (rivals.length < 2) return NO_CHILDREN
  const kept = rivals.find(group => (group & state.data) !== NO_CHILDREN)
  if (kept === undefined) return failure(Errno.EIO)
  return without(
    rivals.reduce((all, group) => all | group),
    kept,
  )
}
