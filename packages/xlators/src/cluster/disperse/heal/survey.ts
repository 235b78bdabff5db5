/** Decides, without a lock, whether an inode needs healing. */

import { type Iatt, type Inode, inodeLoc, type LookupReply } from '@ashlar/core'
import { type ChildMask, first, has, NO_CHILDREN } from '../../shared/child-mask.ts'
import { LIST_XATTRS } from '../../shared/heal/attributes.ts'
import { HEAL_CTX } from '../../shared/heal/context.ts'
import { isGone, succeeded, whose } from '../../shared/replies.ts'
import { groupBy, resolve } from '../combine.ts'
import type { DisperseSet } from '../disperse-set.ts'
import { COUNT_REPLY, COUNT_REQUEST } from '../eager-lock.ts'
import { decodeState, isZero, requestState } from '../format.ts'
import { xattrsKey } from '../metadata.ts'

export interface Survey {
  /** `busy`: the only dirty mark is that of a client that holds the lock. */
  readonly kind: 'gone' | 'clean' | 'busy' | 'damaged'
  readonly present: ChildMask
  /** Bricks that are up and lack the inode. */
  readonly missing: ChildMask
  /** Bricks that have an outdated fragment; undefined if too few fragments match to tell. */
  readonly stale: ChildMask | undefined
  readonly stat: Iatt | undefined
}

/** Equal for bricks that agree on owner, mode and xattrs. Requires a lookup with LIST_XATTRS. */
export function attributesKey({ stat, xdata }: LookupReply): string {
  return `${stat.mode} ${stat.uid} ${stat.gid} ${xattrsKey(xdata)}`
}

export async function survey(set: DisperseSet, inode: Inode): Promise<Survey> {
  const xdata = requestState().setInt(LIST_XATTRS, 1).setString(COUNT_REQUEST, set.name)
  const replies = await set.onAll(set.up, child =>
    child.lookup(HEAL_CTX, { loc: inodeLoc(inode), xdata }),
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
  const good = resolve(set, states)?.good
  const stale = good === undefined ? undefined : present & ~good
  const result = { present, missing, stale, stat: found(first(good ?? present)).stat }
  if (good !== set.all) return { kind: 'damaged', ...result }
  const isLocked = replies.some(reply => (reply?.xdata?.getNumber(COUNT_REPLY) ?? 0) > 0)
  if (isLocked && states.every(state => state?.dirty.every(count => count <= 1)))
    return { kind: 'busy', ...result }
  const identical = groupBy(present, index => attributesKey(found(index))).length === 1
  const clean = identical && states.every(state => state !== undefined && isZero(state.dirty))
  return { kind: clean ? 'clean' : 'damaged', ...result }
}
