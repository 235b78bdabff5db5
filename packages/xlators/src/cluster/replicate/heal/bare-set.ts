/** A bare replica set for tests of heals: it neither heals nor changes anything by itself. */

import { defineXlator } from '@ashlar/core'
import { only } from '../../shared/child-mask.ts'
import { replicateOptions } from '../options.ts'
import { ReplicaSet } from '../replica-set.ts'

let latest: ReplicaSet | undefined

/** The set that was created last. It treats its bricks as GlusterFS bricks, without compounds. */
export function bareSet(): ReplicaSet {
  if (latest === undefined) throw new Error('no graph with a bare set has been joined')
  return latest
}

export const bare = defineXlator({
  type: 'testing/replica',
  options: replicateOptions,
  create: self => {
    const set = new ReplicaSet(self)
    latest = set
    return {
      notify(event, from) {
        if (event.kind === 'child-up') set.up |= only(from.index)
        if (event.kind === 'child-down') set.up &= ~only(from.index)
      },
    }
  },
})
