/** Decides whether an inode needs healing. On Ashlar bricks that takes no lock. */

import { type Iatt, type Inode, inodeLoc, isGone, type LookupReply, MARK_HELD } from '@ashlar/core'
import {
  type ChildMask,
  decodeState,
  first,
  groupBy,
  has,
  indices,
  isZeroPair,
  NO_CHILDREN,
  requestState,
  resolveFragments,
  withDataOf,
} from '@ashlar/formats'
import { LIST_XATTRS } from '../../shared/heal/attributes.ts'
import { HEAL_CTX } from '../../shared/heal/context.ts'
import { evenIfNameless, preferringNamed } from '../../shared/heal/nameless.ts'
import { linksDiffer } from '../../shared/link-changes.ts'
import { succeeded, whose } from '../../shared/replies.ts'
import type { DisperseSet } from '../disperse-set.ts'
import { COUNT_REQUEST, lockCount } from '../eager-lock.ts'
import { xattrsKey } from '../metadata.ts'
import { locked } from './outcome.ts'

export interface Survey {
  /** `busy`: the only dirty mark is that of a change in progress. */
  readonly kind: 'gone' | 'clean' | 'busy' | 'damaged'
  readonly present: ChildMask
  /** Bricks that are up and lack the inode. */
  readonly missing: ChildMask
  /** Bricks that have an outdated fragment; undefined if too few fragments match to tell. */
  readonly stale: ChildMask | undefined
  readonly stat: Iatt | undefined
  /** All bricks have the data, but some are outdated, and the link counts differ. */
  readonly lacksLinks?: boolean
  /** Some fragment's data is dirty, or is being rebuilt. */
  readonly hasDataPending?: boolean
}

/** Equal for bricks that agree on owner, mode and xattrs. Requires a lookup with LIST_XATTRS. */
export function attributesKey({ stat, xdata }: LookupReply): string {
  return `${stat.mode} ${stat.uid} ${stat.gid} ${xattrsKey(xdata)}`
}

export async function survey(set: DisperseSet, inode: Inode): Promise<Survey> {
  const wanted = requestState().setInt(LIST_XATTRS, 1).setString(COUNT_REQUEST, set.name)
  const args = { loc: inodeLoc(inode), xdata: evenIfNameless(wanted.setInt(MARK_HELD, 1)) }
  const replies = preferringNamed(
    set,
    await set.onAll(set.up, child => child.lookup(HEAL_CTX, args)),
  )
  const present = succeeded(replies)
  const missing = whose(replies, set.all, reply => !reply.ok && isGone(reply))
  const found = (index: number): LookupReply => replies[index] as LookupReply
  if (present === NO_CHILDREN) {
    const kind = set.hasQuorum(missing) ? 'gone' : 'damaged'
    return { kind, present, missing, stale: undefined, stat: undefined }
  }
  const states = replies.map((_, index) => {
    if (!has(present, index)) return undefined
    const { stat, xdata } = found(index)
    return decodeState(xdata, stat.isRegular ? stat.size : undefined)
  })
  const resolved = resolveFragments(set, states)
  const good = resolved?.good
  const stale = good === undefined ? undefined : present & ~good
  const lacksLinks =
    resolved !== undefined &&
    good !== set.all &&
    withDataOf(states, resolved) === set.all &&
    linksDiffer(indices(present).map(index => found(index).stat))
  const hasDataPending = states.some(state => state && (state.dirty[0] !== 0 || state.healing))
  const result = {
    present,
    missing,
    stale,
    lacksLinks,
    hasDataPending,
    stat: found(first(good ?? present)).stat,
  }
  if (present === set.all) {
    const kind = await kindInUse(set, inode, replies as LookupReply[])
    if (kind !== undefined) return { kind, ...result }
  }
  if (good !== set.all) return { kind: 'damaged', ...result }
  const identical = groupBy(present, index => attributesKey(found(index))).length === 1
  const clean = identical && states.every(state => state !== undefined && isZeroPair(state.dirty))
  return { kind: clean ? 'clean' : 'damaged', ...result }
}

/**
 * Judges an inode that a client has locked, from the replies of all bricks. Undefined if no change
 * can be in progress. During a change the sizes and attributes of the bricks differ for moments.
 */
async function kindInUse(
  set: DisperseSet,
  inode: Inode,
  replies: readonly LookupReply[],
): Promise<'busy' | 'damaged' | undefined> {
  if (!replies.some(({ xdata }) => lockCount(xdata) > 0)) return undefined
  const states = replies.map(({ xdata }) => decodeState(xdata))
  const versions = new Set(states.map(({ version }) => version.join()))
  if (versions.size > 1 || states.some(({ healing }) => healing)) return undefined
  const held = replies
    .filter(({ xdata }) => !isZeroPair(decodeState(xdata).dirty))
    .map(({ xdata }) => xdata?.getNumber(MARK_HELD))
  if (held.length === 0 || held.includes(0)) return undefined
  if (!held.includes(undefined)) return 'busy'
  // A GlusterFS brick does not tell a writer's lock from a reader's. A writer clears its mark
  // before it hands over the lock.
  const clean = await locked(set, inode, async ({ good, states }) =>
    states.every(state => good === set.all && state !== undefined && isZeroPair(state.dirty)),
  )
  return clean === true ? 'busy' : 'damaged'
}
