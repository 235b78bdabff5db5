/**
 * Looks up one name on every brick and plans its heal. Also repairs an entry without a gfid, which
 * a brick leaves if it crashes during a create.
 */

import {
  type Ctx,
  Dict,
  entryLoc,
  Errno,
  failure,
  type Iatt,
  type Inode,
  inodeLoc,
  type Loc,
  NULL_GFID,
  type Reply,
  type Subvolume,
} from '@ashlar/core'
import type { Resolution } from '../../shared/heal/healer.ts'
import type { ReplicaSet } from '../replica-set.ts'
import { type Copies, isAbsent, isCopy, readCopy, statOf } from './copies.ts'
import type { HealJob, Unhealed } from './job.ts'
import { mergedName } from './merged-name.ts'
import { type EntrySource, type NameAction, planName } from './name-plan.ts'

const GFIDLESS = 'gfidless-lookup'

/** Looks up a name of the job's directory on every brick. */
export async function lookAtName(job: HealJob, name: string): Promise<Copies> {
  const { set, ctx, inode } = job
  const replies = await set.onAll(set.all, child => look({ set, ctx, child }, inode, name))
  return replies.map(reply => readCopy(set, reply))
}

/** A brick, and the caller of the requests to it. */
interface Asking {
  readonly set: ReplicaSet
  readonly ctx: Ctx
  readonly child: Subvolume
}

function look({ set, ctx, child }: Asking, directory: Inode, name: string): Promise<Found> {
  const xdata = set.askChangelog(new Dict().setInt(GFIDLESS, 1))
  return child.lookup(ctx, { loc: entryLoc(directory, name, set.self.inodes.create()), xdata })
}

type Found = Reply<'lookup'>

/**
 * Confirms an ENOENT. GlusterFS bricks resolve paths, and find nothing in a directory while it or
 * an ancestor is being renamed. Returns EAGAIN if that is still the case.
 */
export async function lookAgain(asking: Asking, directory: Inode, name: string): Promise<Found> {
  const { set, ctx, child } = asking
  if (set.supports(child.index, 'stableHandles')) return failure(Errno.ENOENT)
  // If the directory resolves between the two lookups, it was in place for the first, or is in its
  // new place for the second.
  const found = await child.stat(ctx, { loc: inodeLoc(directory) })
  return found.ok ? look(asking, directory, name) : failure(Errno.EAGAIN)
}

export interface PlannedName {
  readonly copies: Copies
  readonly planned: readonly NameAction[] | Unhealed
}

/** Looks up a name of the job's directory, and plans its heal. */
export async function planFor(
  job: HealJob,
  name: string,
  at: EntrySource,
  resolution?: Resolution,
): Promise<PlannedName> {
  const { set, ctx, inode } = job
  const merges = at.source < 0 && at.disputed !== true && resolution === undefined
  const plan = async (copies: Copies): Promise<PlannedName> => {
    const planned = planName(set, at, copies, resolution)
    const known = !merges || 'kind' in planned
    return { copies, planned: known ? planned : await mergedName(job, copies, planned) }
  }
  const first = await plan(await completed(job, name, await lookAtName(job, name)))
  const { copies, planned } = first
  // Only removals need ENOENT confirmed: a create would notice an existing entry.
  const believes = 'kind' in planned || planned.some(action => action.kind !== 'remove')
  if (believes || !copies.some(isAbsent)) return first
  const again = await Promise.all(
    copies.map(async (copy, index) => {
      if (!isAbsent(copy)) return copy
      return readCopy(set, await lookAgain({ set, ctx, child: set.child(index) }, inode, name))
    }),
  )
  return plan(again)
}

/**
 * Gives an entry that a crash left without a gfid the gfid of the other bricks. If the brick
 * already has that gfid under another name, the entry is a duplicate and is removed instead.
 */
async function completed(job: HealJob, name: string, copies: Copies): Promise<Copies> {
  const nameless = copies.map(copy => isCopy(copy) && copy.stat.gfid === NULL_GFID)
  if (!nameless.includes(true)) return copies
  const { set, ctx, inode } = job
  const known = copies.find(copy => isCopy(copy) && copy.stat.gfid !== NULL_GFID)
  const gfid = isCopy(known) ? known.stat.gfid : set.env.random.uuid()
  const xdata = new Dict().setGfid('gfid-req', gfid)
  await set.onAll(set.all, async (child, index) => {
    if (nameless[index] !== true) return
    const object = set.self.inodes.obtain(gfid)
    const loc = entryLoc(inode, name, set.self.inodes.create())
    const there = await child.lookup(ctx, { loc: inodeLoc(object) })
    const reply = there.ok
      ? await removeEmpty(child, ctx, loc, statOf(copies, index))
      : await child.lookup(ctx, { loc, xdata })
    if (!reply.ok && reply.errno !== Errno.ENOENT)
      set.env.log.warning('an entry stays without a gfid', { name, brick: child.name })
  })
  return lookAtName(job, name)
}

/** Removes a file or directory only if it is empty. */
async function removeEmpty(
  child: Subvolume,
  ctx: Ctx,
  loc: Loc,
  stat: Iatt,
): Promise<Reply<'unlink' | 'rmdir'>> {
  if (stat.isDirectory) return child.rmdir(ctx, { loc, xflags: 0 })
  return stat.size === 0 ? child.unlink(ctx, { loc, xflags: 0 }) : failure(Errno.ENOTEMPTY)
}
