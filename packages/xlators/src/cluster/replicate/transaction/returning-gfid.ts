/**
 * Guards the creation of a linkto file, which has the gfid of its data file. A replica that has missed that file's
 * migration still has the old data, and its blame was deleted with the other replicas. The brick would link the new
 * name to that data, and no heal would notice.
 */

import {
  entryLoc,
  type Failure,
  hasLinktoMode,
  type Iatt,
  type Inode,
  inodeLoc,
  type Loc,
  ROOT_CTX,
  S_IFDIR,
  type Step,
  type Subvolume,
} from '@ashlar/core'
import {
  blamedBy,
  ChangeKind,
  type ChildMask,
  indices,
  majority,
  NO_CHILDREN,
  size,
  without,
} from '@ashlar/formats'
import { namesOn } from '../../shared/paths-on-brick.ts'
import { NO_QUORUM, whose } from '../../shared/replies.ts'
import { sightingOf } from '../../shared/sightings.ts'
import type { ReplicaSet } from '../replica-set.ts'

/** The members that may run `step`. The transaction blames the others as if they were down. */
export async function membersForLinkto(
  set: ReplicaSet,
  step: Step,
  members: ChildMask,
): Promise<ChildMask | Failure> {
  if (step.fop !== 'mknod' || !hasLinktoMode(step.args)) return members
  const gfid = step.args.xdata?.getGfid('gfid-req')
  if (gfid === undefined) return members
  const fit = await set.withInode(gfid, 0, inode => agreeingMembers(set, inode, members))
  return set.hasQuorum(fit) ? fit : NO_QUORUM
}

/** None if the members cannot tell whether the file still belongs to this set. */
async function agreeingMembers(
  set: ReplicaSet,
  file: Inode,
  members: ChildMask,
): Promise<ChildMask> {
  const args = { loc: inodeLoc(file), xdata: set.requestChangelog() }
  const replies = await set.onAll(members, child => child.lookup(ROOT_CTX, args))
  const sighting = sightingOf(set, replies)
  const answered = sighting.holders | sighting.lacking
  // A brick that cannot answer may have the only copy.
  if (answered !== members && size(answered) < majority(set.count)) return NO_CHILDREN
  const found = without(sighting.holders, sighting.nameless ?? NO_CHILDREN)
  const lacking = without(answered, found)
  const holders = whose(replies, found, reply => reply.ok && hasContent(reply.stat))
  if (holders === NO_CHILDREN || lacking === NO_CHILDREN) return answered
  if (size(found) >= majority(set.count)) return found
  const logs = indices(holders).map(index => set.changelog(replies[index]?.xdata))
  let witnesses = without(lacking, blamedBy(ChangeKind.DATA, logs))
  for (const blamed of await set.onAll(holders, child => blamedAbove(set, child, file)))
    if (blamed !== undefined) witnesses = without(witnesses, blamed)
  return witnesses === NO_CHILDREN ? NO_CHILDREN : lacking
}

function hasContent(stat: Iatt): boolean {
  return stat.isRegular && (stat.size > 0 || !hasLinktoMode(stat))
}

/** The bricks that may never have had the file, such as a new disk: `holder` blames them in one of its ancestors. */
async function blamedAbove(set: ReplicaSet, holder: Subvolume, file: Inode): Promise<ChildMask> {
  const descend = async (loc: Loc, [name = '', ...rest]: readonly string[]): Promise<ChildMask> => {
    const found = await holder.lookup(ROOT_CTX, { loc, xdata: set.requestChangelog() })
    if (!found.ok) return set.all
    const blamed = blamedBy(ChangeKind.ENTRY, [set.changelog(found.xdata)])
    if (rest.length === 0) return blamed
    const below = await set.withInode(found.stat.gfid, S_IFDIR, directory =>
      descend(entryLoc(directory, name, file.table.create()), rest),
    )
    return blamed | below
  }
  const names = await namesOn(holder, ROOT_CTX, file)
  return names === undefined ? set.all : descend(inodeLoc(file.table.root), names)
}
