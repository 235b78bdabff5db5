/** A replica set and nothing more, for tests of heals: nobody heals or changes anything but the test. */

import { defineXlator } from '@ashlar/core'
import { only } from '../../shared/child-mask.ts'
import { replicateOptions } from '../options.ts'
import { ReplicaSet } from '../replica-set.ts'

let latest: ReplicaSet | undefined

/** The set that was made last. Its bricks count as GlusterFS's: nobody notes that they run compounds. */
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
