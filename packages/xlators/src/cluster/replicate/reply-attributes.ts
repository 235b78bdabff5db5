/**
 * The attributes in a reply, also when no replica is good for both data and metadata. A wrong size in
 * any reply is as bad as wrong data: the kernel sends no read beyond it.
 */

import { type Ctx, type Failure, Fd, type Iatt, Inode, type StatReply } from '@ashlar/core'
import { type ChildMask, first, has, indices, NO_CHILDREN, without } from '@ashlar/formats'
import { internalCtx } from '../shared/child-set.ts'
import { staleSizes } from '../shared/failover/stale-sizes.ts'
import { failuresIn, succeeded, worstOf } from '../shared/replies.ts'
import type { InodeState } from './inode-state.ts'
import type { ReplicaSet } from './replica-set.ts'
import { gfidLoc } from './transaction/lock-calls.ts'

/** The replies to a change, by child. */
export interface Changed<R> {
  readonly replies: readonly (R | Failure | undefined)[]
  /** The bricks on which it has succeeded. */
  readonly done: ChildMask
  /** The fields of a reply that have the inode's attributes. */
  readonly fields?: readonly string[]
}
const CHANGE_FIELDS = ['prestat', 'poststat']

/** Joins the owner and mode of one replica with the size and the later times of another. `done` have replied. */
export function joinAttributes(
  set: ReplicaSet,
  state: Pick<InodeState, 'data' | 'metadata' | 'accusedMetadata'>,
  done: ChildMask,
  statOf: (index: number) => Iatt,
): Iatt {
  const { dataBricks } = set
  const holders = done & dataBricks
  const described = first(describing(set, state, done) || holders || done)
  const stat = statOf(described).clone()
  if (!stat.isRegular) return stat
  // Without a good replica, a smaller size would hide a split-brain in which one side is empty.
  const sized = done & state.data
  const [longest = stat] = indices(sized || holders)
    .map(statOf)
    .sort((one, other) => other.size - one.size)
  stat.size = longest.size
  stat.blocks = longest.blocks
  // Caches and backups would miss each write that the describing replica has not stored.
  if (!has(sized || holders, described)) takeLaterTimes(stat, longest)
  // The good replica may be down. With size 0 a program would see an empty file instead of EIO.
  if (sized === NO_CHILDREN && holders !== dataBricks) {
    stat.size ||= 1
    staleSizes.add(stat)
  }
  return stat
}

function takeLaterTimes(stat: Iatt, other: Iatt): void {
  for (const time of ['mtime', 'ctime'] as const) {
    const nsec = `${time}Nsec` as const
    if ((other[time] - stat[time] || other[nsec] - stat[nsec]) <= 0) continue
    stat[time] = other[time]
    stat[nsec] = other[nsec]
  }
}

/** True if the data bricks that have made a change report the same size, mode and owner after it. */
export function haveEqualStats<R>(
  { dataBricks }: ReplicaSet,
  { replies, done, fields = CHANGE_FIELDS }: Changed<R>,
): boolean {
  const field = fields.at(-1) as keyof R
  let one: Iatt | undefined
  for (const index of indices(done & dataBricks)) {
    const stat = (replies[index] as R)[field] as Iatt | undefined
    if (stat === undefined) continue
    one ??= stat
    if (stat.mode !== one.mode || stat.uid !== one.uid || stat.gid !== one.gid) return false
    if (stat.isRegular && stat.size !== one.size) return false
  }
  return true
}

/** `state` is undefined if it cannot be read. `choose` picks one of equally good bricks. */
export function replyOfChange<R extends object>(
  set: ReplicaSet,
  state: InodeState | undefined,
  { replies, done, fields = CHANGE_FIELDS }: Changed<R>,
  choose: (members: ChildMask) => number,
): R {
  const data = done & (state?.data ?? NO_CHILDREN)
  const metadata = done & (state?.metadata ?? NO_CHILDREN)
  const both = data & metadata
  // The xdata of a reply can have the mode and xattrs, so metadata comes before data.
  const reply = replies[choose(both || metadata || data || done & set.dataBricks || done)] as R
  if (both !== NO_CHILDREN || state === undefined) return reply
  const joined = { ...reply } as Record<string, unknown>
  for (const field of fields.filter(each => each in reply)) {
    const statOf = (index: number): Iatt => (replies[index] as R)[field as keyof R] as Iatt
    joined[field] = joinAttributes(set, state, done, statOf)
  }
  return joined as R
}

/** The members with good metadata. The arbiter counts only if it is the last one. */
function describing(
  { dataBricks }: ReplicaSet,
  state: Pick<InodeState, 'metadata' | 'accusedMetadata'>,
  members: ChildMask,
): ChildMask {
  return members & state.metadata || without(members, dataBricks | state.accusedMetadata)
}

/** True if, among `members`, the good data and the good metadata are on different bricks. */
export function isCrossed(set: ReplicaSet, state: InodeState, members: ChildMask): boolean {
  const { data } = state
  const metadata = describing(set, state, members)
  const hasEach = (data & members) !== NO_CHILDREN && (metadata & members) !== NO_CHILDREN
  return hasEach && (data & metadata & members) === NO_CHILDREN
}

/** Queries the attributes of a crossed inode. An unlinked file is reachable only through `fd`. */
export async function joinedStat(
  set: ReplicaSet,
  ctx: Ctx,
  state: InodeState,
  { inode, fd }: { readonly inode: Inode; readonly fd: Fd | undefined },
): Promise<Iatt | Failure> {
  const caller = internalCtx(ctx, ctx.lkOwner)
  const replies = await set.onAll((set.up & state.data) | describing(set, state, set.up), child =>
    fd === undefined ? child.stat(caller, { loc: gfidLoc(inode) }) : child.fstat(caller, { fd }),
  )
  const done = succeeded(replies)
  if (!isCrossed(set, state, done)) return worstOf(failuresIn(replies))
  return joinAttributes(set, state, done, index => (replies[index] as StatReply).stat)
}
