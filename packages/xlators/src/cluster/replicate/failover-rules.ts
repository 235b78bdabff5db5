/** Whether some bricks of a replica set can serve an inode without the others. */

import { accusersOf, ChangeKind, indices, NO_CHILDREN, only, without } from '@ashlar/formats'
import type { FailoverRules } from '../shared/failover/index.ts'
import { type Lookups, succeeded, whose } from '../shared/replies.ts'
import type { ReadSelector } from './read-selector.ts'
import type { ReplicaSet } from './replica-set.ts'

/** They anticipate the pre-checks of the transactions. */
export function failoverRules(set: ReplicaSet, selector: ReadSelector): FailoverRules {
  return {
    xdata: selector.changelogXdata(),
    absenceMs: () => set.options['absent-brick-timeout'] * 1000,
    blamed(replies) {
      const { accused, accusedMetadata } = selector.interpret(replies)
      return accused | accusedMetadata
    },
    isSplit: replies => isSplit(set, selector, replies),
    areSources(replies, bricks) {
      const { data, metadata } = selector.interpret(replies)
      // An arbiter has the entries of a directory, but not the data of the files below it.
      return (data & bricks & set.dataBricks) !== NO_CHILDREN && (metadata & bricks) !== NO_CHILDREN
    },
    serves(replies, use) {
      const { data, metadata, accused } = selector.interpret(replies)
      if (data === NO_CHILDREN || metadata === NO_CHILDREN) return false
      const stale = use === 'removal' ? accused : NO_CHILDREN
      return use === 'read' || set.hasQuorum(without(succeeded(replies), stale))
    },
  }
}

/** True if no brick that has replied is current, and no absent one can be. */
export function isSplit(set: ReplicaSet, selector: ReadSelector, replies: Lookups): boolean {
  const { data, metadata } = selector.interpret(replies)
  if (data !== NO_CHILDREN && metadata !== NO_CHILDREN) return false
  const logs = replies.map(reply => (reply?.ok === true ? set.changelog(reply.xdata) : undefined))
  const isDirectory = replies.some(reply => reply?.ok === true && reply.stat.isDirectory)
  const content = isDirectory ? ChangeKind.ENTRY : ChangeKind.DATA
  const kind = data === NO_CHILDREN ? content : ChangeKind.METADATA
  // A brick that a quorum blames has missed a change too.
  const absent = without(
    set.all,
    whose(replies, set.all, () => true),
  )
  return indices(absent).every(index => set.hasQuorum(accusersOf(kind, logs, only(index))))
}
