/**
 * Keeps rebalance from overwriting, with older data, a change that a client has repeated on the
 * destination.
 */

import { type Dict, Errno, type Failure, failure, type Inode } from '@ashlar/core'
import type { Brick } from './brick.ts'

/** In the xdata of a client's change, and from then on an xattr of the file. */
const PROTECT_KEY = 'trusted.glusterfs.protect.writes'
/** In the xdata of the migrator's writes. */
const AVOID_KEY = 'glusterfs.avoid.overwrite'

/** Call before any change of a file's data. Returns EBUSY to a migrator that must abort. */
export function guardOverwrite(
  brick: Brick,
  inode: Inode,
  xdata: Dict | undefined,
): Failure | undefined {
  if (xdata === undefined) return undefined
  const path = brick.filePath(inode)
  if (xdata.has(AVOID_KEY) && typeof brick.xattrs.get(path, PROTECT_KEY) !== 'number')
    return failure(Errno.EBUSY)
  if (xdata.has(PROTECT_KEY)) brick.xattrs.set(path, PROTECT_KEY, Buffer.from([0]), 0)
  return undefined
}
