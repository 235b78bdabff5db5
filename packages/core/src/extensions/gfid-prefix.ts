/** Finding an inode on a brick. The prefix of a gfid is 51 of its leading bits, which fit a file handle. */

import { confined, extensionKey } from '../base/extension-keys.ts'
import type { Gfid } from '../base/gfid.ts'

/**
 * A getxattr of the root with this name, and a prefix under the same key in its xdata, returns the
 * brick's gfids that have the prefix. A mount's users cannot send xdata, so they cannot search.
 */
export const GFIDS_BY_PREFIX = extensionKey(
  'gfids-by-prefix',
  confined('a mount sends it to single bricks'),
)
export const GFID_PREFIXES = 2 ** 51

/** The first six bytes, and the low three bits of the seventh, whose high bits are the UUID's version. */
export function gfidPrefix(gfid: Gfid): number {
  let prefix = 0
  for (let at = 0; at < 6; at++) prefix = prefix * 256 + gfid.charCodeAt(at)
  return prefix * 8 + (gfid.charCodeAt(6) & 7)
}

/** The first 12 hexadecimal digits of the gfids with this prefix. */
export function prefixDigits(prefix: number): string {
  return Math.floor(prefix / 8)
    .toString(16)
    .padStart(12, '0')
}

/** The getxattr that returns an inode's paths on a brick. */
export const GFID_TO_PATH = 'glusterfs.gfidtopath'
