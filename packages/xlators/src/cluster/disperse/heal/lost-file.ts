/** Recognizes a file that has lost too many fragments with a replaced disk. */

import { Errno, inodeLoc, type LookupReply } from '@ashlar/core'
import {
  type ChildMask,
  decodeState,
  first,
  has,
  isZeroPair,
  NO_CHILDREN,
  requestState,
  where,
  without,
} from '@ashlar/formats'
import { HEAL_CTX } from '../../shared/heal/context.ts'
import { succeeded, whose } from '../../shared/replies.ts'
import type { Replies } from '../combine.ts'
import type { DisperseSet } from '../disperse-set.ts'
import type { InodeLock } from '../inode-lock.ts'
import { failedLookup, type Unhealed, unhealed } from './outcome.ts'

/**
 * Fails if new fragments would form a quorum with those of `holders` that have missed every write, and outvote the
 * written ones. That is right only if a power failure has undone an unsynced file. A brick whose `parent` is still
 * unfilled says nothing of that: the disk that it replaces may have had the data.
 */
export async function checkEnoughFragments(
  set: DisperseSet,
  parent: InodeLock,
  name: string,
  entries: Replies<LookupReply>,
  holders: ChildMask,
): Promise<Unhealed | undefined> {
  const entry = entries[first(holders)]
  const unfilled = where(
    set.count,
    index => !has(parent.good | holders, index) && parent.states[index]?.version[0] === 0,
  )
  if (entry?.ok !== true || !entry.stat.isRegular || unfilled === NO_CHILDREN) return undefined
  const named = classify(entries, holders)
  if (set.hasQuorum(named.written) || set.hasQuorum(named.blank)) return undefined
  // After an interrupted rename, other bricks have their fragments under another name.
  const replies = await set.withInode(entry.stat.gfid, entry.stat.type, inode =>
    set.onAll(without(parent.present, holders), child =>
      child.lookup(HEAL_CTX, { loc: inodeLoc(inode), xdata: requestState() }),
    ),
  )
  const unread = failedLookup(set, replies, name)
  if (unread !== undefined) return unread
  const renamed = classify(replies, succeeded(replies))
  const blank = named.blank | renamed.blank
  const lacking = without(parent.present, holders | succeeded(replies))
  if ((named.written | renamed.written) === NO_CHILDREN || set.hasQuorum(blank)) return undefined
  if (!set.hasQuorum(blank | lacking) || (lacking & unfilled) === NO_CHILDREN) return undefined
  return unhealed(Errno.EIO, `too few fragments of ${name} are left: delete or restore it`)
}

function classify(
  replies: Replies<LookupReply>,
  holders: ChildMask,
): { written: ChildMask; blank: ChildMask } {
  const written = whose(replies, holders, reply => reply.ok && decodeState(reply.xdata).size > 0)
  const blank = whose(
    replies,
    without(holders, written),
    reply => reply.ok && isZeroPair(decodeState(reply.xdata).version),
  )
  return { written, blank }
}
