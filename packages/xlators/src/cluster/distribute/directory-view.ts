/**
 * The xdata that distribute requests in a lookup, and the merged view of a directory's replies.
 * Facts: xlators/cluster/dht/src/dht-layout.c.
 */

import { Dict, Errno, type Gfid, type Iatt, type Reply, type Subvolume } from '@ashlar/core'
import { CONTESTED_KEY } from './contested-mark.ts'
import { absentRange, Layout, LAYOUT_BYTES, NO_LAYOUT, parseRange, type Range } from './layout.ts'
import { LINKTO_BYTES_MAX } from './linkto.ts'
import type { Distribution } from './volume.ts'

export const MDS_BYTES = 4

/** A subvolume's reply to a lookup. */
export interface ChildReply {
  readonly child: Subvolume
  readonly reply: Reply<'lookup'>
}

/** Adds distribute's keys to those that the caller requests. */
export function lookupXdata(volume: Distribution, xdata: Dict | undefined): Dict {
  const dict = xdata?.clone() ?? new Dict()
  dict.setUint(volume.linktoKey, LINKTO_BYTES_MAX)
  if (volume.single) return dict
  return dict
    .setUint(volume.layoutKey, LAYOUT_BYTES)
    .setUint(volume.mdsKey, MDS_BYTES)
    .setUint(CONTESTED_KEY, 0)
    .setUint('glusterfs.open-fd-count', MDS_BYTES)
}

/** A directory's state on all subvolumes. */
export interface DirectoryView {
  readonly gfid: Gfid
  readonly layout: Layout
  /** Attributes by child; undefined where the directory is missing. */
  readonly stats: readonly (Iatt | undefined)[]
  readonly mds: Subvolume | undefined
  /** The MDS counter. Nonzero: some subvolumes may have missed an xattr change. */
  readonly counted: number
}

/** Merges the lookup replies of a directory's subvolumes. */
export function viewDirectory(
  volume: Distribution,
  answers: readonly ChildReply[],
  gfid: Gfid,
): DirectoryView {
  const ranges: Range[] = volume.children.map(child => absentRange(child.index, Errno.ENOTCONN))
  const stats: (Iatt | undefined)[] = volume.children.map(() => undefined)
  let mds: Subvolume | undefined
  let counted = 0
  for (const { child, reply } of answers) {
    if (!reply.ok) {
      ranges[child.index] = absentRange(child.index, reply.errno)
      continue
    }
    const value = reply.xdata?.getBytes(volume.layoutKey)
    const range = value === undefined ? undefined : parseRange(child.index, value)
    ranges[child.index] = range ?? absentRange(child.index, NO_LAYOUT)
    stats[child.index] = reply.stat
    if (mds !== undefined || reply.xdata?.has(volume.mdsKey) !== true) continue
    mds = child
    const counter = reply.xdata.getBytes(volume.mdsKey)
    if (counter?.length === MDS_BYTES) counted = counter.readInt32BE(0)
  }
  return { gfid, layout: new Layout(ranges), stats, mds, counted }
}
