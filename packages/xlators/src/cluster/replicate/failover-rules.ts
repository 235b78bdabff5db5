/** Whether some bricks of a replica set can serve an inode without the others. */

import { NO_CHILDREN, without } from '@ashlar/formats'
import type { FailoverRules } from '../shared/failover/index.ts'
import { succeeded } from '../shared/replies.ts'
import type { ReadSelector } from './read-selector.ts'
import type { ReplicaSet } from './replica-set.ts'

/** They anticipate the pre-checks of the transactions. */
export function failoverRules(set: ReplicaSet, selector: ReadSelector): FailoverRules {
  return {
    xdata: selector.changelogXdata(),
    serves(replies, use) {
      const { data, metadata, accused } = selector.interpret(replies)
      if (data === NO_CHILDREN || metadata === NO_CHILDREN) return false
      const stale = use === 'removal' ? accused : NO_CHILDREN
      return use === 'read' || set.hasQuorum(without(succeeded(replies), stale))
    },
  }
}
