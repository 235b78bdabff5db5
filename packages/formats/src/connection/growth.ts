/**
 * The growth of a volume is its version at the last add-brick that gave it subvolumes. A client with a lower
 * number would rename or remove a directory on the old subvolumes alone, and miss files that have migrated.
 */

import { defineOptions } from '@ashlar/core'

export const GROWTH = 'growth'
/** The brick's number: in its reply to SETVOLUME, and in a cache invalidation when it changes. */
export const ANNOUNCED_GROWTH = 'ashlar-growth'

export const growthOptions = defineOptions({
  [GROWTH]: {
    kind: 'int',
    default: '0',
    min: 0,
    doc: "A client whose number is lower than a brick's makes no call that needs the new subvolumes.",
  },
})
