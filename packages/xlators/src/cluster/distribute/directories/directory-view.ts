/**
 * The xdata that distribute requests in a lookup, and the merged view of a directory's replies.
 * Facts: xlators/cluster/dht/src/dht-layout.c.
 */

import {
  type Ctx,
  Dict,
  Errno,
  type Gfid,
  type Iatt,
  type Loc,
  type Reply,
  type Subvolume,
} from '@ashlar/core'
import { fenceXdata, ReadFence } from '../../shared/read-fence.ts'
import { CONTESTED_KEY } from '../contested-mark.ts'
import { hasSameAccess, lastChanged } from './directory-stats.ts'
import { absentRange, Layout, LAYOUT_BYTES, NO_LAYOUT, parseRange, type Range } from '../layout.ts'
import { LINKTO_BYTES_MAX } from '../linkto.ts'
import { type Distribution, namelessLoc } from '../volume.ts'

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
  /** The MDS counter. Nonzero: some subvolumes may have missed a change. */
  readonly counted: number
  /** The subvolumes that have the MDS xattr besides `mds`. */
  readonly rivals: readonly Subvolume[]
}

/** A subvolume that has the MDS xattr. */
interface Marked {
  readonly child: Subvolume
  readonly stat: Iatt
  readonly counted: number
}

/** Prefers a subvolume that has counted a change which others missed. */
function currentOf(marked: readonly Marked[], stats: DirectoryView['stats']): Marked | undefined {
  if (marked.length < 2) return marked[0]
  const ahead = marked.filter(({ counted }) => counted !== 0)
  const candidates = (ahead.length > 0 ? ahead : marked).map(({ stat }) => stat)
  const current = likelyCurrent(candidates, stats)
  return marked.find(({ stat }) => stat === current)
}

/**
 * Returns the candidate with the latest change. A change of entries, which sets ctime and mtime alike, says
 * nothing about owner and mode. The candidate that agrees with most subvolumes is then preferred.
 */
function likelyCurrent(
  candidates: readonly Iatt[],
  stats: DirectoryView['stats'],
): Iatt | undefined {
  const last = lastChanged(candidates)
  if (last === undefined || last.ctime !== last.mtime || last.ctimeNsec !== last.mtimeNsec)
    return last
  const votes = candidates.map(
    candidate => stats.filter(stat => stat !== undefined && hasSameAccess(stat, candidate)).length,
  )
  const most = Math.max(...votes)
  return lastChanged(candidates.filter((_, index) => votes[index] === most))
}

/** Merges the lookup replies of a directory's subvolumes. */
export function viewDirectory(
  volume: Distribution,
  answers: readonly ChildReply[],
  gfid: Gfid,
): DirectoryView {
  const ranges: Range[] = volume.children.map(child => absentRange(child.index, Errno.ENOTCONN))
  const stats: (Iatt | undefined)[] = volume.children.map(() => undefined)
  const marked: Marked[] = []
  for (const { child, reply } of answers) {
    if (!reply.ok) {
      ranges[child.index] = absentRange(child.index, reply.errno)
      continue
    }
    const value = reply.xdata?.getBytes(volume.layoutKey)
    const range = value === undefined ? undefined : parseRange(child.index, value)
    ranges[child.index] = range ?? absentRange(child.index, NO_LAYOUT)
    stats[child.index] = reply.stat
    if (reply.xdata?.has(volume.mdsKey) !== true) continue
    const counter = reply.xdata.getBytes(volume.mdsKey)
    const counted = counter?.length === MDS_BYTES ? counter.readInt32BE(0) : 0
    marked.push({ child, stat: reply.stat, counted })
  }
  const { child: mds, counted = 0 } = currentOf(marked, stats) ?? {}
  const rivals = marked.map(({ child }) => child).filter(child => child !== mds)
  return { gfid, layout: new Layout(ranges), stats, mds, counted, rivals }
}

/**
 * Looks the directory up again on all subvolumes. Returns undefined if it was deleted or replaced,
 * or a subvolume fails.
 */
export async function lookupAgain(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  { gfid }: { readonly gfid: Gfid },
): Promise<DirectoryView | undefined> {
  const args = {
    loc: loc.name === '' ? namelessLoc(loc, gfid) : loc,
    xdata: lookupXdata(volume, fenceXdata(ReadFence.OWN_READS)),
  }
  const answers = await Promise.all(
    volume.children.map(async child => ({ child, reply: await child.lookup(ctx, args) })),
  )
  for (const { reply } of answers) {
    if (
      reply.ok
        ? reply.stat.gfid !== gfid
        : reply.errno !== Errno.ENOENT && reply.errno !== Errno.ESTALE
    )
      return undefined
  }
  if (!answers.some(({ reply }) => reply.ok)) return undefined
  return viewDirectory(volume, answers, gfid)
}
