/** Refuses a change of names from a client that has missed the volume's first add-brick; see `ONLY_SUBVOLUME`. */

import { type Dict, Errno, type Failure, type Loc } from '@ashlar/core'
import { LAYOUT_KEY, ONLY_SUBVOLUME, refusedAsOutgrown } from '@ashlar/formats'
import type { Brick } from './brick.ts'

/** A stored range ends with its first and its last hash. */
const WHOLE_RING = Buffer.from('00000000ffffffff', 'hex')

type Args = Partial<Record<'loc' | 'oldloc' | 'newloc', Loc>> & {
  readonly xdata?: Dict | undefined
}

/** Call in the synchronous section of the fop, so that no change of the layout can come between. */
export function refuseOutgrown(brick: Brick, args: Args): Failure | undefined {
  // After a `remove-brick force`, the layouts of the only subvolume have holes too.
  const growth = args.xdata?.getNumber(ONLY_SUBVOLUME)
  if (growth === undefined || growth >= brick.growth()) return undefined
  const names = [args.loc, args.oldloc, args.newloc]
  return names.some(loc => loc !== undefined && sharesNames(brick, loc))
    ? refusedAsOutgrown()
    : undefined
}

/** True if another subvolume may have names of the directory that holds `loc`, or of the one that `loc` names. */
function sharesNames(brick: Brick, loc: Loc): boolean {
  const entry = brick.entry(loc)
  // The source of a link has no name. Otherwise the fop reports the error.
  if (typeof entry === 'number') return false
  const directory = brick.handles.directoryPath(entry.directoryFd, entry.parent)
  return [directory, entry].some(subject => {
    const range = brick.xattrs.get(subject, LAYOUT_KEY)
    // Files and free names have no layout, and neither has the root of a volume with one subvolume.
    if (typeof range === 'number') return range !== -Errno.ENODATA && range !== -Errno.ENOENT
    return !range.subarray(-WHOLE_RING.length).equals(WHOLE_RING)
  })
}
