/** The kinds of heal that the replicas of an inode need. */

import { ChangeKind, type ChildMask, has } from '@ashlar/formats'
import type { ReplicaSet } from '../replica-set.ts'
import { type Replicas, isReplica, logsOf, present } from './replicas.ts'
import { attributesDiffer } from './metadata.ts'

export interface Needs {
  readonly data: boolean
  readonly metadata: boolean
  readonly entry: boolean
  /** As in `MetadataOptions`. True unless it is set. */
  readonly awaitsLinks?: boolean
}

/** Derives from the replicas the heals that `members` need. */
export function needsOf(set: ReplicaSet, replicas: Replicas, members: ChildMask = set.all): Needs {
  const logs = logsOf(replicas)
  const marked = (kind: ChangeKind): boolean =>
    logs.some(
      log =>
        log !== undefined &&
        (log.dirty[kind] !== 0 ||
          log.pending.some((counters, index) => has(members, index) && counters[kind] !== 0)),
    )
  const found = replicas.filter(isReplica)
  const directory = found.some(replica => replica.stat.isDirectory)
  const regular = found.some(replica => replica.stat.isRegular)
  return {
    data: !directory && (marked(ChangeKind.DATA) || (regular && sizesDiffer(set, replicas))),
    metadata: marked(ChangeKind.METADATA) || attributesDiffer(replicas, present(replicas)),
    entry: directory && (marked(ChangeKind.ENTRY) || marked(ChangeKind.DATA)),
  }
}

function sizesDiffer(set: ReplicaSet, replicas: Replicas): boolean {
  const sizes = replicas.flatMap((replica, index) =>
    isReplica(replica) && index !== set.arbiter ? [replica.stat.size] : [],
  )
  return new Set(sizes).size > 1
}
