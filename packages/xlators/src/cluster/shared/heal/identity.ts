/** Whether two bricks have the same object under a name. */

import type { Iatt } from '@ashlar/core'

/** The gfid is not enough: a migration replaces a linkto file with a special file of the same gfid. */
export function identityOf({ gfid, type }: Pick<Iatt, 'gfid' | 'type'>): string {
  return `${gfid} ${type}`
}
