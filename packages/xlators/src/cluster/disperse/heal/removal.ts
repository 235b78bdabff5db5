/**
 * Recognizes an interrupted unlink, rmdir or replacing rename that cannot be undone: some bricks have
 * deleted their fragments, and too few of the others are current. Self-heal completes such a removal.
 * Its intent is the dirty mark of the parent, which a brick gets before it changes an entry.
 */

import { type Iatt, type Inode, inodeLoc, isGone, type LookupReply } from '@ashlar/core'
import {
  type ChildMask,
  decodeState,
  has,
  indices,
  NO_CHILDREN,
  requestState,
  where,
} from '@ashlar/formats'
import { HEAL_CTX } from '../../shared/heal/context.ts'
import { succeeded, whose } from '../../shared/replies.ts'
import type { Replies } from '../combine.ts'
import type { DisperseSet } from '../disperse-set.ts'
import { COUNT_REQUEST, lockCount } from '../eager-lock.ts'
import type { InodeLock } from '../inode-lock.ts'
import { resolveReplies } from '../inspect.ts'

function lookUp(set: DisperseSet, inode: Inode): Promise<Replies<LookupReply>> {
  const xdata = requestState().setString(COUNT_REQUEST, set.name)
  return set.onAll(set.up, child => child.lookup(HEAL_CTX, { loc: inodeLoc(inode), xdata }))
}

/** Undefined if a brick has failed, or a client holds the lock and may be updating the versions. */
function restingState(replies: Replies<LookupReply>): string | undefined {
  const states = replies.map(reply => {
    if (reply?.ok !== true) return reply !== undefined && isGone(reply) ? null : undefined
    return lockCount(reply.xdata) > 0 ? undefined : decodeState(reply.xdata)
  })
  return states.includes(undefined) ? undefined : JSON.stringify(states)
}

function changedSince(directory: Iatt, fragment: Iatt): boolean {
  return (directory.mtime - fragment.ctime || directory.mtimeNsec - fragment.ctimeNsec) >= 0
}

/**
 * Returns the bricks that have removed the inode beyond repair: none if it can be decoded, or if they
 * lack it for another reason. `holders` have its entry in the locked `parent`. Returns undefined if
 * that cannot be decided now; a new, empty fragment would then destroy the evidence.
 */
export async function removedBy(
  set: DisperseSet,
  parent: InodeLock,
  holders: ChildMask,
  { gfid, type }: Iatt,
): Promise<ChildMask | undefined> {
  const interrupted = where(set.count, index => {
    const state = parent.states[index]
    // A directory that self-heal has created and not yet filled has version 0.
    const filled = has(parent.good, index) || state?.version[0] !== 0
    return !has(holders, index) && state !== undefined && state.dirty[0] !== 0 && filled
  })
  if (interrupted === NO_CHILDREN) return NO_CHILDREN
  return set.withInode(gfid, type, async inode => {
    const replies = await lookUp(set, inode)
    const lacking = whose(replies, interrupted, reply => !reply.ok && isGone(reply))
    const present = succeeded(replies)
    if (lacking === NO_CHILDREN || !set.hasQuorum(present)) return NO_CHILDREN
    if (resolveReplies(set, replies, present) !== undefined) return NO_CHILDREN
    const fragments = indices(present).map(index => (replies[index] as LookupReply).stat)
    // An outdated brick may have missed the creation instead. It has then changed no entry since.
    const removers =
      whose(
        await lookUp(set, parent.inode),
        lacking & ~parent.good,
        reply => reply.ok && fragments.some(fragment => changedSince(reply.stat, fragment)),
      ) |
      (lacking & parent.good)
    if (removers === NO_CHILDREN) return NO_CHILDREN
    // Locking the inode here could deadlock, so two equal readings stand in for the lock.
    const state = restingState(replies)
    if (state === undefined || state !== restingState(await lookUp(set, inode))) return undefined
    return removers
  })
}
