/** Recognizes a file that has lost too many fragments with a replaced disk. Pure. */

import type { LookupReply } from '@ashlar/core'
import {
  type ChildMask,
  decodeState,
  indices,
  isZeroPair,
  NO_CHILDREN,
  without,
} from '@ashlar/formats'
import { whose } from '../../shared/replies.ts'
import type { Replies } from '../combine.ts'
import type { DisperseSet } from '../disperse-set.ts'
import type { InodeLock } from '../inode-lock.ts'

/**
 * True if new fragments would form a quorum with those of `holders` that have missed every write, and outvote the
 * written ones. That is right only if a power failure has undone an unsynced file. A brick whose `parent` is still
 * unfilled says nothing of that: the disk that it replaces may have had the data.
 */
export function wouldReadAsEmpty(
  set: DisperseSet,
  parent: InodeLock,
  entries: Replies<LookupReply>,
  holders: ChildMask,
): boolean {
  const written = whose(entries, holders, reply => reply.ok && decodeState(reply.xdata).size > 0)
  const blank = whose(
    entries,
    without(holders, written),
    reply => reply.ok && isZeroPair(decodeState(reply.xdata).version),
  )
  const lacking = without(parent.present, holders)
  if (written === NO_CHILDREN || set.hasQuorum(blank) || !set.hasQuorum(blank | lacking))
    return false
  return indices(without(lacking, parent.good)).some(
    index => parent.states[index]?.version[0] === 0,
  )
}
