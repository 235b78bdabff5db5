/**
 * Merges a directory's attributes from its subvolumes.
 */

import { type Iatt, isPostdated } from '@ashlar/core'

/** The size and blocks that every directory reports, whatever the bricks return. */
const DIRECTORY_BYTES = 4096
const DIRECTORY_BLOCKS = 8

/** Sets the fixed size and blocks of a directory. */
export function asDirectory(stat: Iatt): Iatt {
  stat.size = DIRECTORY_BYTES
  stat.blocks = DIRECTORY_BLOCKS
  return stat
}

/** Takes the latest times and the highest link count. Owner and mode are those of `leading`. */
export function mergeDirectoryStats(stats: readonly Iatt[], leading?: Iatt): Iatt {
  const merged = (leading ?? (stats[0] as Iatt)).clone()
  // A change of entries resets a future mtime on one subvolume only; the others must not hide it.
  const current = stats.find(stat => !stat.isEmpty && !isPostdated(stat))
  if (current !== undefined && isPostdated(merged)) {
    merged.mtime = current.mtime
    merged.mtimeNsec = current.mtimeNsec
  }
  for (const stat of stats) {
    const counts = current === undefined || !isPostdated(stat)
    // A subvolume that still lacks the directory's ACL must not hide it.
    merged.flags |= stat.flags
    if (stat.nlink > merged.nlink) merged.nlink = stat.nlink
    if (later(stat.atime, stat.atimeNsec, merged.atime, merged.atimeNsec)) {
      merged.atime = stat.atime
      merged.atimeNsec = stat.atimeNsec
    }
    if (counts && later(stat.mtime, stat.mtimeNsec, merged.mtime, merged.mtimeNsec)) {
      merged.mtime = stat.mtime
      merged.mtimeNsec = stat.mtimeNsec
    }
    if (later(stat.ctime, stat.ctimeNsec, merged.ctime, merged.ctimeNsec)) {
      merged.ctime = stat.ctime
      merged.ctimeNsec = stat.ctimeNsec
    }
  }
  return asDirectory(merged)
}

/** Returns the attributes with the latest ctime. */
export function lastChanged(stats: readonly (Iatt | undefined)[]): Iatt | undefined {
  let last: Iatt | undefined
  for (const stat of stats) {
    if (stat === undefined) continue
    if (last === undefined || later(stat.ctime, stat.ctimeNsec, last.ctime, last.ctimeNsec))
      last = stat
  }
  return last
}

function later(sec: number, nsec: number, thanSec: number, thanNsec: number): boolean {
  return sec > thanSec || (sec === thanSec && nsec > thanNsec)
}

/** True if owner, group and mode are equal. */
export function hasSameAccess(one: Iatt, other: Iatt): boolean {
  return one.uid === other.uid && one.gid === other.gid && one.mode === other.mode
}
