/** Whether some bricks of a disperse set can serve an inode without the others. */

import { isGone } from '@ashlar/core'
import { decodeState, NO_CHILDREN, requestState, where } from '@ashlar/formats'
import type { FailoverRules } from '../shared/failover/index.ts'
import type { Lookups } from '../shared/replies.ts'
import type { DisperseSet } from './disperse-set.ts'
import { resolveReplies } from './inspect.ts'

export function failoverRules(set: DisperseSet): FailoverRules {
  return {
    xdata: requestState(),
    absenceMs: () => set.options['absent-brick-timeout'] * 1000,
    // A mark above 1 outlasts its change, and does not name the brick that has missed it.
    blamed: replies =>
      replies.some(reply => decodeState(reply?.xdata).dirty[1] > 1) ? set.all : NO_CHILDREN,
    areSources: (replies, bricks) =>
      isRemoved(set, replies) ||
      set.hasQuorum((resolveReplies(set, replies, set.all)?.good ?? NO_CHILDREN) & bricks),
    serves(replies, use) {
      const resolved = resolveReplies(set, replies, set.all)
      return resolved !== undefined && (use === 'read' || set.hasWriteQuorum(resolved.good))
    },
  }
}

/** True if too few fragments can be left, as after a deletion that some bricks have missed. A heal needs no source then. */
function isRemoved(set: DisperseSet, replies: Lookups): boolean {
  const mayHaveIt = where(set.count, index => {
    const reply = replies[index]
    return reply === undefined || reply.ok || !isGone(reply)
  })
  return !set.canRestore(mayHaveIt)
}
