/** A small write that shows whether a brick's disk works. */

import { causeOf, type Clock, Errno } from '@ashlar/core'
import * as sys from '@ashlar/sys'

/**
 * Returns an errno if the disk fails. Syncing an overwrite reaches the device without a journal
 * commit. Use `newBlock` after a failure, so that one bad sector stops no brick.
 */
export async function testWrite(
  root: string,
  clock: Clock,
  newBlock = false,
): Promise<number | undefined> {
  const flags = sys.O.WRONLY | sys.O.CREAT | (newBlock ? sys.O.TRUNC : 0)
  try {
    const file = await sys.open(`${root}/.glusterfs/health_check`, flags)
    try {
      await file.write(`${clock.wall().sec}`)
      await file.datasync()
    } finally {
      await file.close()
    }
    return undefined
  } catch (error) {
    const errno = Math.abs((error as NodeJS.ErrnoException).errno ?? Errno.EIO)
    // A full disk and an exhausted process are no failures of the disk.
    return causeOf('fsync', errno) === 'shortage' ? undefined : errno
  }
}
