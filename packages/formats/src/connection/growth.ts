/**
 * The growth of a volume is its version at the last add-brick that gave it subvolumes. A client with a lower
 * number would rename or remove a directory on the old subvolumes alone, and miss files that have migrated.
 */

import {
  crossing,
  defineOptions,
  Dict,
  Errno,
  extensionKey,
  type Failure,
  failure,
} from '@ashlar/core'

export const GROWTH = 'growth'
/** The brick's number: in its reply to SETVOLUME, and in a cache invalidation when it changes. */
export const ANNOUNCED_GROWTH = 'ashlar-growth'

/**
 * In a request that adds or removes a name: the growth of a client whose graph has one subvolume. A brick with a higher
 * number refuses the request if the layout of the parent, or of the named directory, has given names to another subvolume.
 */
export const ONLY_SUBVOLUME = extensionKey(
  'only-subvolume',
  crossing('the brick that commits an entry has the layout of its directory'),
)

export const ONLY_SUBVOLUME_FOPS = [
  'create',
  'mknod',
  'mkdir',
  'symlink',
  'link',
  'rename',
  'unlink',
  'rmdir',
] as const

export function refusedAsOutgrown(): Failure {
  return failure(Errno.EIO, new Dict().setInt(ONLY_SUBVOLUME, 1))
}

export function isRefusedAsOutgrown({ xdata }: Failure): boolean {
  return xdata?.has(ONLY_SUBVOLUME) === true
}

export const growthOptions = defineOptions({
  [GROWTH]: {
    kind: 'int',
    default: '0',
    min: 0,
    doc: "A client whose number is lower than a brick's makes no call that needs the new subvolumes.",
  },
})
