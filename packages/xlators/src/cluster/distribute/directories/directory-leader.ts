/**
 * The leader of a directory: the subvolume on which its owner and mode change first, and from which they
 * are healed. They cannot change while the leader is down, because its return would undo the change.
 */

import { Errno, failure, type Failure, type Iatt, type Inode, type Subvolume } from '@ashlar/core'
import { lastChanged } from './directory-stats.ts'
import { NO_LAYOUT } from '../layout.ts'
import type { Distribution, InodeState } from '../volume.ts'

type Placement = Pick<InodeState, 'layout' | 'mds'>

/**
 * Returns the MDS, or undefined if none is known. The root has the first subvolume instead, since GlusterFS's
 * clients assign it an MDS for xattrs only. A root without a layout is on a new brick, and has arbitrary attributes.
 */
export function leaderOf(
  { children }: Distribution,
  isRoot: boolean,
  { layout, mds }: Placement,
): Subvolume | undefined {
  if (!isRoot) return mds
  return children.find(({ index }) => layout?.ranges[index]?.state !== NO_LAYOUT) ?? children[0]
}

/** Returns the subvolume to change first, or a failure if the directory must not change now. */
export function reachableLeader(
  volume: Distribution,
  directory: Inode,
  placement: Placement,
): Subvolume | Failure {
  const leader = leaderOf(volume, directory.isRoot, placement)
  if (leader !== undefined)
    return volume.childUp[leader.index] === true ? leader : failure(Errno.ENOTCONN)
  // A subvolume that is down, or has failed the lookup, may be the MDS.
  const errno = volume.childUp.includes(false) ? Errno.ENOTCONN : placement.layout?.lookupError()
  return errno === undefined ? (volume.children[0] as Subvolume) : failure(errno)
}

/**
 * Returns the attributes that have the current owner and mode, from `stats` by subvolume. Without the
 * leader's, the latest change decides, preferably among the subvolumes that have a range.
 */
export function leadingStat(
  volume: Distribution,
  isRoot: boolean,
  placement: Placement,
  stats: readonly (Iatt | undefined)[],
): Iatt | undefined {
  const isUsed = (index: number): boolean => placement.layout?.ranges[index]?.state === 0
  return (
    stats[leaderOf(volume, isRoot, placement)?.index ?? -1] ??
    lastChanged(stats.filter((_, index) => isUsed(index))) ??
    lastChanged(stats)
  )
}

/** The subvolumes that can serve a directory's xattr. `isRootMetadata`: a new brick lacks it until its heal. */
export function xattrSources(
  volume: Distribution,
  isRootMetadata: boolean,
  { layout, mds }: Placement,
): readonly Subvolume[] {
  if (mds !== undefined && volume.childUp[mds.index] === true) return [mds]
  const isOld = ({ index }: Subvolume): boolean => layout?.ranges[index]?.state !== NO_LAYOUT
  const up = volume.upChildren()
  return isRootMetadata && volume.children.some(isOld) ? up.filter(isOld) : up
}
