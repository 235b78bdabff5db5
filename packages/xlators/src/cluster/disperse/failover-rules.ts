/** Whether some bricks of a disperse set can serve an inode without the others. */

import { decodeState, NO_CHILDREN, requestState } from '@ashlar/formats'
import type { FailoverRules } from '../shared/failover/index.ts'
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
      set.hasQuorum((resolveReplies(set, replies, set.all)?.good ?? NO_CHILDREN) & bricks),
    serves(replies, use) {
      const resolved = resolveReplies(set, replies, set.all)
      return resolved !== undefined && (use === 'read' || set.hasWriteQuorum(resolved.good))
    },
  }
}
