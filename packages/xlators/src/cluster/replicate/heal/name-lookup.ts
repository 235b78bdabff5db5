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
  type Failure,
  type Iatt,
  type Inode,
  inodeLoc,
  NULL_GFID,
  type Reply,
  type Subvolume,
} from '@ashlar/core'
import { type ChildMask, only } from '@ashlar/formats'
import { GFIDLESS_LOOKUP, removeEmpty } from '../../shared/heal/gfidless.ts'
import type { Resolution } from '../../shared/heal/healer.ts'
import { syncInode } from '../../shared/heal/sync.ts'
import { failuresIn } from '../../shared/replies.ts'
import type { ReplicaSet } from '../replica-set.ts'
import { type Replicas, isAbsent, isReplica, parseReplica, statOf, withGfid } from './replicas.ts'
import { planRestOfRemoval } from './half-removed.ts'
import { type HealJob, type Unhealed, unhealed } from './job.ts'
import {
  mayDeleteEntries,
  mayOrphanFile,
  mergedName,
  outvoteFiles,
  replaceEmptyDirectories,
} from './merged-name.ts'
import { type EntrySource, type NameAction, planName } from './name-plan.ts'
import { blameStep } from './undo.ts'

/** Looks up a name of the job's directory on each of its bricks. */
export async function lookupName(job: HealJob, name: string): Promise<Replicas> {
  const { set, ctx, inode } = job
  const replies = await set.onAll(job.members, child =>
    lookupEntry({ set, ctx, child }, inode, name),
  )
  return replies.map(reply => parseReplica(set, reply))
}

/** A brick, and the caller of the requests to it. */
interface BrickRequest {
  readonly set: ReplicaSet
  readonly ctx: Ctx
  readonly child: Subvolume
}

function lookupEntry(
  { set, ctx, child }: BrickRequest,
  directory: Inode,
  name: string,
): Promise<Found> {
  const xdata = set.requestChangelog(new Dict().setInt(GFIDLESS_LOOKUP, 1))
  return child.lookup(ctx, { loc: entryLoc(directory, name, set.self.inodes.create()), xdata })
}

type Found = Reply<'lookup'>

/**
 * Confirms an ENOENT. GlusterFS bricks resolve paths, and find nothing in a directory while it or
 * an ancestor is being renamed. Returns EAGAIN if that is still the case.
 */
export async function confirmAbsent(
  request: BrickRequest,
  directory: Inode,
  name: string,
): Promise<Found> {
  const { set, ctx, child } = request
  // An Ashlar brick resolves entries by directory handles, which a rename leaves intact.
  if (set.isAshlar(child.index)) return failure(Errno.ENOENT)
  // If the directory resolves between the two lookups, it was in place for the first, or is in its
  // new place for the second.
  const found = await child.stat(ctx, { loc: inodeLoc(directory) })
  return found.ok ? lookupEntry(request, directory, name) : failure(Errno.EAGAIN)
}

export interface PlannedName {
  readonly replicas: Replicas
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
  const plan = async (replicas: Replicas): Promise<PlannedName> => {
    let planned = planName(set, at, replicas, resolution)
    if (merges && 'kind' in planned && planned.splitBrain)
      planned = (await replaceEmptyDirectories(job, replicas, at.sources)) ?? planned
    if (at.disputed === true && resolution === undefined && 'kind' in planned && planned.splitBrain)
      planned = (await outvoteFiles(job, replicas)) ?? planned
    if (!merges || 'kind' in planned) return { replicas, planned }
    if (await mayDeleteEntries(job, replicas, planned))
      return { replicas, planned: planName(set, { ...at, disputed: true }, replicas) }
    if (await mayOrphanFile(job, replicas, planned))
      return { replicas, planned: unhealed(Errno.EAGAIN, "the other file's old name comes first") }
    const creates = planned.some(({ kind }) => kind === 'create')
    const removal = creates ? await planRestOfRemoval(job, replicas) : undefined
    return { replicas, planned: removal ?? (await mergedName(job, replicas, planned)) }
  }
  const first = await plan(await repairGfidless(job, name, await lookupName(job, name)))
  const { replicas, planned } = first
  // Only removals need ENOENT confirmed: a create would notice an existing entry.
  const needsNoConfirmation = 'kind' in planned || planned.some(action => action.kind !== 'remove')
  if (needsNoConfirmation || !replicas.some(isAbsent)) return first
  const again = await Promise.all(
    replicas.map(async (replica, index) => {
      if (!isAbsent(replica)) return replica
      return parseReplica(
        set,
        await confirmAbsent({ set, ctx, child: set.child(index) }, inode, name),
      )
    }),
  )
  return plan(again)
}

/**
 * Gives an entry that a crash left without a gfid the gfid of the other bricks. If the brick
 * already has that gfid under another name, the entry is a duplicate and is removed instead.
 */
async function repairGfidless(job: HealJob, name: string, replicas: Replicas): Promise<Replicas> {
  const gfidless = replicas.map(replica => isReplica(replica) && replica.stat.gfid === NULL_GFID)
  if (!gfidless.includes(true)) return replicas
  const { set, ctx, inode } = job
  // An entry of another type gets another gfid, so that lookups detect the mismatch.
  const { type } = statOf(replicas, gfidless.indexOf(true))
  const known = replicas.find(
    replica => isReplica(replica) && replica.stat.gfid !== NULL_GFID && replica.stat.type === type,
  )
  // An absent brick may have the entry's gfid.
  if (known === undefined && job.isPartial) return replicas
  const gfid = isReplica(known) ? known.stat.gfid : set.env.random.uuid()
  const xdata = new Dict().setGfid('gfid-req', gfid)
  const holders = withGfid(replicas, gfid)
  await set.onAll(job.members, async (child, index) => {
    if (gfidless[index] !== true) return
    const object = set.self.inodes.obtain(gfid)
    const loc = entryLoc(inode, name, set.self.inodes.create())
    const there = await child.lookup(ctx, { loc: inodeLoc(object) })
    const stat = statOf(replicas, index)
    const reply = there.ok
      ? await removeEmpty(child, ctx, loc, stat)
      : ((await blameUnfinished(job, object, holders, { index, stat })) ??
        (await child.lookup(ctx, { loc, xdata })))
    if (!reply.ok && reply.errno !== Errno.ENOENT)
      set.env.log.warning('cannot assign a gfid to an entry', { name, brick: child.name })
  })
  return lookupName(job, name)
}

/** An interrupted create has not set the owner and xattrs either. With a gfid, its object would pass for a good replica. */
async function blameUnfinished(
  { set, ctx }: HealJob,
  object: Inode,
  holders: ChildMask,
  { index, stat }: { readonly index: number; readonly stat: Iatt },
): Promise<Failure | undefined> {
  using inode = set.self.inodes.ref(object)
  inode.type ||= stat.type
  const isEmptyFile = stat.isRegular && stat.size === 0
  const steps = [blameStep(set, inode, only(index), [Number(isEmptyFile), 1, 0])]
  const replies = await set.onAll(holders, child => child.compound(ctx, { steps }))
  const [failed] = failuresIn(
    replies.map(reply => (reply?.ok === true ? reply.replies.at(-1) : reply)),
  )
  if (failed !== undefined || !(stat.isRegular || stat.isDirectory)) return failed
  return failuresIn(await syncInode(set, holders, inode))[0]
}
