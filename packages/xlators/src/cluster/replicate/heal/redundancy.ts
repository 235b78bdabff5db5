/** The `Redundancy` of a replica set. */

import { Dict, type LookupReply } from '@ashlar/core'
import {
  ChangeKind,
  countersOf,
  groupBy,
  isClean,
  majority,
  NO_CHILDREN,
  size,
  without,
} from '@ashlar/formats'
import type { Redundancy } from '../../shared/heal/redundancy.ts'
import { failuresIn } from '../../shared/replies.ts'
import type { ReplicaSet } from '../replica-set.ts'
import { NO_INTACT_SOURCE, planData } from './data-plan.ts'
import { ALL_HEALS, healInode, type InodeOutcome } from './inode.ts'
import { healNameOutcome } from './name.ts'
import { parseReplica } from './replicas.ts'
import { blameStep } from './undo.ts'

export function replicaRedundancy(set: ReplicaSet): Redundancy {
  const isSettled = ({ xdata }: LookupReply): boolean => {
    const log = set.changelog(xdata)
    return isClean(log) && log.torn !== true
  }
  return {
    set,
    coded: false,
    dataBricks: set.dataBricks,
    majority: majority(set.count),
    sources: 1,
    request: () => set.requestChangelog(new Dict()),
    standing: replies => (replies.every(isSettled) ? NO_CHILDREN : 'pending'),
    outliers(windows, members) {
      const [equal = NO_CHILDREN] = groupBy(members, index => {
        const window = windows[index]
        return typeof window?.digest === 'string' ? `${window.size} ${window.digest}` : undefined
      })
      if (equal === members) return NO_CHILDREN
      return size(equal) >= majority(size(set.dataBricks)) ? without(members, equal) : undefined
    },
    lacksIntactSource(replies) {
      const replicas = replies.map(reply => parseReplica(set, reply))
      return planData(set, replicas, undefined) === NO_INTACT_SOURCE
    },
    async blame(ctx, inode, aspect, bricks) {
      const kind = aspect === 'data' ? ChangeKind.DATA : ChangeKind.METADATA
      const steps = [blameStep(set, inode, bricks, countersOf(kind, 1))]
      const replies = await set.onAll(without(set.all, bricks), async child => {
        const reply = await child.compound(ctx, { steps })
        return reply.ok ? reply.replies.at(-1) : reply
      })
      return failuresIn(replies)[0]
    },
    // A data heal without blame would decide by the sizes alone.
    heal: async (gfid, aspect) => {
      const wanted =
        aspect === undefined
          ? ALL_HEALS
          : { data: aspect === 'data', metadata: aspect === 'metadata', entry: false }
      return reasonOf(await healInode(set, gfid, { wanted }))
    },
    healName: async (directory, name) => reasonOf(await healNameOutcome(set, directory, name)),
  }
}

function reasonOf(outcome: InodeOutcome): string | undefined {
  if (outcome.kind === 'busy') return 'a client is changing it'
  return outcome.kind === 'failed' ? outcome.reason : undefined
}
