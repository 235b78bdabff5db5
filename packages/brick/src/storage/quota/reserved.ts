/** The space that `fallocate --keep-size` has reserved beyond the end of a file. */

import type { ByteRange } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import type { Place } from '../posix/xattr-space.ts'

/** Beyond this many ranges the block count decides, so that a write's cost stays bounded. */
const RANGES_MAX = 256

/**
 * The ranges from `end` on, without XFS's speculative preallocation. If the file system has no extent
 * map or fails, all `excess` bytes of the block count are taken for reserved.
 */
export function reservedRanges(
  subject: Place | string,
  end: number,
  excess: number,
): readonly ByteRange[] {
  const flags = sys.O.RDONLY | sys.O.NOFOLLOW | sys.O.NONBLOCK | sys.O.CLOEXEC
  const fd =
    typeof subject === 'object'
      ? sys.openat(subject.directoryFd, subject.name, flags)
      : sys.openat(sys.AT_FDCWD, subject, flags)
  const map = fd < 0 ? fd : sys.unwrittenRanges(fd, end)
  if (fd >= 0) sys.close(fd)
  if (typeof map !== 'number' && map.next === 0 && map.ranges.length <= RANGES_MAX)
    return map.ranges
  return excess > 0 ? [[end, excess]] : []
}

/** The bytes of `ranges` between two offsets. */
export function bytesWithin(
  ranges: readonly ByteRange[] | undefined,
  start: number,
  end = Number.POSITIVE_INFINITY,
): number {
  let bytes = 0
  for (const [offset, length] of ranges ?? [])
    bytes += Math.max(0, Math.min(end, offset + length) - Math.max(start, offset))
  return bytes
}
