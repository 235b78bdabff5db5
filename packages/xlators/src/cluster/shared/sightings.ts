/** Gathers the evidence for `judgeExistence` from lookups of a gfid. */

import { type Dict, type Gfid, inodeLoc, isGone, ROOT_CTX } from '@ashlar/core'
import { judgeExistence, JUST_REMOVED, NO_CHILDREN, type Sighting } from '@ashlar/formats'
import type { ChildSet } from './child-set.ts'
import type { FailoverRules } from './failover/index.ts'
import { type Lookups, succeeded, whose } from './replies.ts'

export function requestRemovals(set: ChildSet, xdata: Dict): Dict {
  return set.areAshlar(set.up) ? xdata.clone().setUint(JUST_REMOVED, 1) : xdata
}

export function sightingOf({ all }: ChildSet, replies: Lookups, blamed = NO_CHILDREN): Sighting {
  return {
    subject: 'inode',
    holders: succeeded(replies),
    lacking: whose(replies, all, reply => !reply.ok && isGone(reply)),
    nameless: whose(replies, all, reply => reply.ok && reply.stat.nlink === 0),
    removed: whose(replies, all, reply => !reply.ok && reply.xdata?.has(JUST_REMOVED) === true),
    blamed,
  }
}

/** A removal does not lock its inode, and reaches the bricks at different times. True if one has just reached some or all. */
export function isJustRemoved(set: ChildSet, rules: FailoverRules, gfid: Gfid): Promise<boolean> {
  return set.withInode(gfid, 0, async inode => {
    if (!set.hasQuorum(set.up) || !set.areAshlar(set.up)) return false
    const args = { loc: inodeLoc(inode), xdata: requestRemovals(set, rules.xdata) }
    return showRemoval(set, rules, await set.onAll(set.up, child => child.lookup(ROOT_CTX, args)))
  })
}

export function showRemoval(set: ChildSet, rules: FailoverRules, replies: Lookups): boolean {
  const sighting = sightingOf(set, replies, rules.blamed(replies))
  return sighting.removed !== NO_CHILDREN && judgeExistence(set, sighting) === 'gone'
}
