/**
 * What a merge of a directory's copies must know of a name beyond what bricks have under it. Where no copy is known
 * to be right every name is kept that some brick has, but for what a removal or a rename has left that was cut off:
 * a file that only the arbiter has left, of which nobody has the data, and the other name of a directory.
 */

import { Errno, type Gfid, inodeLoc } from '@ashlar/core'
import { type ChildMask, first, NO_CHILDREN, only, size, where } from '../../shared/child-mask.ts'
import { type Copies, isAbsent, isCopy, readCopy, statOf } from './copies.ts'
import { type HealJob, type Unhealed, unhealed } from './job.ts'
import type { NameAction } from './name-plan.ts'

/** What becomes of a name for which `planned` is to be done, by a merge. */
export async function mergedName(
  job: HealJob,
  copies: Copies,
  planned: readonly NameAction[],
): Promise<readonly NameAction[] | Unhealed> {
  const making = planned.find(action => action.kind === 'create')
  if (making === undefined) return planned
  const stat = statOf(copies, making.from)
  const arbiter = only(job.set.arbiter)
  const here = where(copies.length, index => {
    const copy = copies[index]
    return isCopy(copy) && copy.stat.gfid === stat.gfid
  })
  if (!stat.isDirectory && !(stat.isRegular && job.set.arbiter >= 0 && here === arbiter))
    return planned
  const elsewhere = await holdersOf(job, stat.gfid, job.set.all & ~here)
  if ('kind' in elsewhere) return elsewhere
  const { members } = elsewhere
  if (!stat.isDirectory)
    return members === NO_CHILDREN ? [{ kind: 'remove', on: job.set.arbiter }] : planned
  if (members === NO_CHILDREN || prevails(here, members)) return planned
  return unhealed(Errno.EAGAIN, 'more bricks have this directory under another name')
}

/** Of two places of a directory one is kept, the same whichever is looked at. */
function prevails(here: ChildMask, elsewhere: ChildMask): boolean {
  return size(here) === size(elsewhere)
    ? first(here) < first(elsewhere)
    : size(here) > size(elsewhere)
}

/** Who of `asked` has the object under whatever name. */
async function holdersOf(
  { set, ctx }: HealJob,
  gfid: Gfid,
  asked: ChildMask,
): Promise<{ readonly members: ChildMask } | Unhealed> {
  const { inodes } = set.self
  const inode = inodes.ref(inodes.link(inodes.create(), { gfid, type: 0 }))
  try {
    const replies = await set.onAll(asked, child => child.lookup(ctx, { loc: inodeLoc(inode) }))
    const copies = replies.map(reply => (reply === undefined ? undefined : readCopy(set, reply)))
    const silent = copies.find(copy => copy !== undefined && !isCopy(copy) && !isAbsent(copy))
    if (silent !== undefined && !isCopy(silent))
      return unhealed(silent.errno, 'a brick does not tell what it has')
    return { members: where(copies.length, index => isCopy(copies[index])) }
  } finally {
    inodes.unref(inode)
  }
}
