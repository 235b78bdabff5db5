/**
 * A file of an arbiter set whose only current data brick has removed it, while the arbiter has lost that removal in a
 * power failure. A merge would restore the name, although the other data brick has only stale data.
 */

import { Errno } from '@ashlar/core'
import {
  blamedBy,
  ChangeKind,
  type ChildMask,
  first,
  NO_CHILDREN,
  only,
  size,
  without,
} from '@ashlar/formats'
import { type HealJob, type Unhealed, unhealed } from './job.ts'
import { holdersOf } from './merged-name.ts'
import type { NameAction } from './name-plan.ts'
import { isReplica, parseReplica, present, type Replicas, statOf, withGfid } from './replicas.ts'

/** Plans the rest of that removal. Undefined for any other name. */
export async function planRestOfRemoval(
  job: HealJob,
  replicas: Replicas,
): Promise<NameAction[] | Unhealed | undefined> {
  const { set } = job
  const arbiter = replicas[set.arbiter]
  if (job.isPartial || !isReplica(arbiter) || !arbiter.stat.isRegular) return undefined
  const { gfid } = arbiter.stat
  const stale = blamedBy(ChangeKind.DATA, [arbiter.log]) & set.dataBricks
  const holders = stale | only(set.arbiter)
  if (size(stale) !== 1 || present(replicas) !== holders || withGfid(replicas, gfid) !== holders)
    return undefined
  // Without the arbiter's blame, the stale replica would pass for current under its other name.
  if (statOf(replicas, first(stale)).nlink > 1) return undefined
  // GlusterFS's bricks cannot set it aside.
  if (!set.isAshlar(first(stale))) return undefined
  const current = without(set.dataBricks, stale)
  const elsewhere = await holdersOf(job, gfid, current)
  if ('kind' in elsewhere) return elsewhere
  if (elsewhere.members !== NO_CHILDREN) return undefined
  const behind = await lackingEntries(job)
  if (typeof behind !== 'number') return behind
  // That brick may be new, or may have lost the file's creation.
  if ((current & behind) !== NO_CHILDREN) return undefined
  return [{ kind: 'remove', on: set.arbiter, stale: first(stale) }]
}

/** The bricks that the arbiter blames for entries of the job's directory. */
async function lackingEntries({ set, ctx, loc }: HealJob): Promise<ChildMask | Unhealed> {
  const reply = await set.child(set.arbiter).lookup(ctx, { loc, xdata: set.requestChangelog() })
  const directory = parseReplica(set, reply)
  return isReplica(directory)
    ? blamedBy(ChangeKind.ENTRY, [directory.log])
    : unhealed(Errno.EAGAIN, 'the arbiter failed the lookup')
}
