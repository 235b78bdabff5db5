/**
 * The exceptions to a conservative merge. A merge keeps every entry that any brick has, except the
 * leftovers of an interrupted unlink or rename: a file that only the arbiter still has, whose data
 * no longer exists, and the second name of a directory.
 */

import { Errno, type Gfid, hasLinktoMode, inodeLoc, S_IFDIR } from '@ashlar/core'
import {
  type ChildMask,
  first,
  indices,
  NO_CHILDREN,
  only,
  size,
  where,
  without,
} from '@ashlar/formats'
import { readDirectory } from '../../shared/heal/directory-reader.ts'
import { AnonymousInodeDirectory } from './anonymous-inode.ts'
import {
  type Replicas,
  isAbsent,
  isReplica,
  parseReplica,
  present,
  statOf,
  withGfid,
} from './replicas.ts'
import { type HealJob, type Unhealed, unhealed } from './job.ts'
import { breakTie, type NameAction, quorumOf, towards } from './name-plan.ts'
import { waitsForAbsent } from './partial.ts'
import { setAside } from './set-aside.ts'
import { ctimeOf, greatest } from './split-brain.ts'

/** Applies those exceptions to the actions that a merge has `planned` for a name. */
export async function mergedName(
  job: HealJob,
  replicas: Replicas,
  planned: readonly NameAction[],
): Promise<readonly NameAction[] | Unhealed> {
  const making = planned
    .filter(action => action.kind !== 'remove')
    .find(action => action.kind === 'create' || action.isTieBreak === true)
  if (making === undefined) return planned
  const stat = statOf(replicas, making.from)
  const arbiter = only(job.set.arbiter)
  const here = withGfid(replicas, stat.gfid)
  if (!stat.isDirectory && !(stat.isRegular && job.set.arbiter >= 0 && here === arbiter))
    return planned
  // The absent data brick may have the file.
  if (!stat.isDirectory && job.isPartial) return waitsForAbsent(job.set, job.members)
  const elsewhere = await holdersOf(job, stat.gfid, job.members & ~here)
  if ('kind' in elsewhere) return elsewhere
  const { members } = elsewhere
  if (!stat.isDirectory)
    return members === NO_CHILDREN ? [{ kind: 'remove', on: job.set.arbiter }] : planned
  if (
    prevails(here, members) ||
    prevails(here, (await unparked(job, stat.gfid, members)) ?? members)
  )
    return planned
  return unhealed(Errno.EAGAIN, 'more bricks have this directory under another name')
}

/**
 * Plans a name under which a quorum of `unblamed` bricks has different directories. They all have every synced change,
 * so a power failure has undone a replacement on some, and either outcome is valid. The only directory with entries
 * wins, or else the latest. Undefined if the name stays in split-brain.
 */
export async function replaceEmptyDirectories(
  job: HealJob,
  replicas: Replicas,
  unblamed: ChildMask,
): Promise<NameAction[] | undefined> {
  const { set } = job
  const holders = present(replicas) & unblamed
  if (set.quorum === 0 || !set.hasQuorum(holders)) return undefined
  let filled = NO_CHILDREN
  for (const index of indices(holders)) {
    const { gfid, isDirectory } = statOf(replicas, index)
    if (!isDirectory) return undefined
    if (!(await isEmpty(job, gfid, index))) filled |= only(index)
  }
  if (new Set(indices(filled).map(index => statOf(replicas, index).gfid)).size > 1) return undefined
  // The arbiter has the entries, but not their data.
  const winners =
    filled === NO_CHILDREN ? greatest(replicas, holders, ctimeOf) : filled & set.dataBricks
  return winners === NO_CHILDREN ? undefined : breakTie(replicas, first(winners), job.members)
}

/**
 * Plans a name with different files in a directory whose replicas are all blamed. A synced change is on the disks of a
 * quorum, so a majority has none that is older. The other file is set aside, because the volume may once have had no
 * quorum. Undefined if the name stays in split-brain.
 */
export async function outvoteFiles(
  job: HealJob,
  replicas: Replicas,
): Promise<NameAction[] | undefined> {
  const { set } = job
  const holders = present(replicas)
  if (indices(holders).some(index => statOf(replicas, index).isDirectory)) return undefined
  const majority = quorumOf(set, replicas, holders)
  if (2 * size(majority) <= set.count) return undefined
  for (const index of indices(without(holders, majority))) {
    const { gfid, nlink, isRegular } = statOf(replicas, index)
    if (nlink > 1) continue
    // The others may have lost its rename, and lack its latest data. The merge first links its old name here.
    const elsewhere = await holdersOf(job, gfid, majority)
    if ('kind' in elsewhere || elsewhere.named !== NO_CHILDREN) return undefined
    if (isRegular && (await setAside(job, gfid, index)) !== 'kept') return undefined
  }
  return towards(replicas, first(majority), job.members)
}

/**
 * True if a file that loses a tie would keep only a name that the winner's brick alone has. That brick has lost the
 * file's rename. If it is blamed before that name is merged, the next heal deletes the file.
 */
export async function mayOrphanFile(
  job: HealJob,
  replicas: Replicas,
  planned: readonly NameAction[],
): Promise<boolean> {
  const { set } = job
  for (const action of planned) {
    if (action.kind !== 'replace') continue
    const loser = statOf(replicas, action.on)
    if (loser.isDirectory || loser.nlink > 1 || hasLinktoMode(loser)) continue
    const winners = withGfid(replicas, statOf(replicas, action.from).gfid)
    if (set.hasQuorum(winners)) continue
    const elsewhere = await holdersOf(job, loser.gfid, winners)
    if ('kind' in elsewhere) return true
    if (elsewhere.named === NO_CHILDREN) continue
    if ((await unparked(job, loser.gfid, elsewhere.named)) !== NO_CHILDREN) return true
  }
  return false
}

/** False only if each directory that loses a tie-break is empty, or has another name on the winner's brick. */
export async function mayDeleteEntries(
  job: HealJob,
  replicas: Replicas,
  planned: readonly NameAction[],
): Promise<boolean> {
  for (const action of planned) {
    if (action.kind !== 'replace' || action.isTieBreak !== true) continue
    const { on, from } = action
    const { gfid, isDirectory } = statOf(replicas, on)
    // Only a blamed brick can have another type here.
    if (!isDirectory) continue
    const elsewhere = await holdersOf(job, gfid, only(from))
    if ('kind' in elsewhere) return true
    const isKept = (await unparked(job, gfid, elsewhere.members)) === only(from)
    if (!isKept && !(await isEmpty(job, gfid, on))) return true
  }
  return false
}

/** False also if the brick cannot list the directory. */
async function isEmpty({ set, ctx }: HealJob, gfid: Gfid, on: number): Promise<boolean> {
  const { inodes } = set.self
  using directory = inodes.ref(inodes.link(inodes.create(), { gfid, type: S_IFDIR }))
  let entries = 0
  const reading = { set, ctx, child: set.child(on), directory, plus: false }
  const failed = await readDirectory(reading, async page => {
    entries += page.length
    return false
  })
  return failed === undefined && entries === 0
}

/** Chooses one of a directory's two names, with the same result from either side. */
function prevails(here: ChildMask, elsewhere: ChildMask): boolean {
  return size(here) === size(elsewhere)
    ? first(here) < first(elsewhere)
    : size(here) > size(elsewhere)
}

/**
 * Leaves out the bricks on which a heal has parked the directory. It has no name there that could prevail.
 * Undefined if a brick fails the lookup.
 */
async function unparked(
  { set, ctx }: HealJob,
  gfid: Gfid,
  holders: ChildMask,
): Promise<ChildMask | undefined> {
  await using anonymous = AnonymousInodeDirectory.of(set, ctx)
  if (anonymous === undefined) return holders
  const parked = await set.onAll(holders, child => anonymous.has(child, gfid))
  if (indices(holders).some(index => parked[index] === undefined)) return undefined
  return where(parked.length, index => parked[index] === false)
}

/** The bricks of `asked` that have the gfid. `named` excludes those on which a crash has left only its handle. */
export async function holdersOf(
  { set, ctx }: HealJob,
  gfid: Gfid,
  asked: ChildMask,
): Promise<{ readonly members: ChildMask; readonly named: ChildMask } | Unhealed> {
  const { inodes } = set.self
  using inode = inodes.ref(inodes.link(inodes.create(), { gfid, type: 0 }))
  const replies = await set.onAll(asked, child => child.lookup(ctx, { loc: inodeLoc(inode) }))
  const replicas = replies.map(reply =>
    reply === undefined ? undefined : parseReplica(set, reply),
  )
  const silent = replicas.find(
    replica => replica !== undefined && !isReplica(replica) && !isAbsent(replica),
  )
  if (silent !== undefined && !isReplica(silent))
    return unhealed(silent.errno, 'a brick failed the lookup')
  const links = replicas.map(replica => (isReplica(replica) ? replica.stat.nlink : undefined))
  return {
    members: where(links.length, index => links[index] !== undefined),
    named: where(links.length, index => (links[index] ?? 0) > 0),
  }
}
