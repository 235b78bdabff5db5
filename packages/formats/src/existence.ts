/**
 * The one rule for whether an entry or an inode exists, if only some bricks of a set have it. The others have either
 * missed its creation, or seen its removal. The verdict chooses a reply, and never lets a heal delete anything.
 *
 * existence.test.ts checks it against every short history of links, removals and heals.
 */

import { assert } from '@ashlar/core'
import { allChildren, type ChildMask, NO_CHILDREN, size, without } from './child-mask.ts'
import { majority, type ReplicaRule } from './current-replicas.ts'

export interface Sighting {
  /** An `open-file` is an inode for which the caller has a descriptor, so that it exists without a name. */
  readonly subject: 'entry' | 'inode' | 'open-file'
  readonly holders: ChildMask
  /** The bricks that have replied with ENOENT or ESTALE. */
  readonly lacking: ChildMask
  /** The holders whose link count is 0. */
  readonly nameless?: ChildMask
  /** Those of `lacking` on which a client has just removed the inode's last name. */
  readonly removed?: ChildMask
  /** The bricks that have missed a change of the inode, according to its holders. */
  readonly blamed?: ChildMask
  /** The bricks that have every entry of the subject's directory, if the caller has read its changelog. */
  readonly current?: ChildMask
  /** The holders of an inode that have its entry in that directory. */
  readonly named?: ChildMask
}

/** `gone` includes a removal that is in progress. */
export type Existence = 'exists' | 'gone' | 'undecided'

type Quorum = Pick<ReplicaRule, 'count' | 'hasQuorum'>

export function judgeExistence(rule: Quorum, sighting: Sighting): Existence {
  const { subject, holders, lacking } = sighting
  assert((holders & lacking) === NO_CHILDREN, 'a brick has one reply')
  if (subject !== 'entry') return judgeInode(rule, sighting)
  const judges = judgesOfEntry(rule, sighting)
  if (judges === NO_CHILDREN) return 'undecided'
  return (judges & holders) === NO_CHILDREN ? 'gone' : 'exists'
}

/** The bricks whose replies decide. If no replica of the directory is current, its heal will merge them all. */
export function judgesOfEntry(
  { count }: Quorum,
  { holders, lacking, current = NO_CHILDREN }: Sighting,
): ChildMask {
  const answered = holders | lacking
  return answered & current || (answered === allChildren(count) ? answered : NO_CHILDREN)
}

function judgeInode(rule: Quorum, sighting: Sighting): Existence {
  const { subject, holders, lacking, nameless = NO_CHILDREN, removed = NO_CHILDREN } = sighting
  const { blamed = NO_CHILDREN, current = NO_CHILDREN, named = NO_CHILDREN } = sighting
  if (!rule.hasQuorum(holders | lacking)) return 'undecided'
  if (holders === NO_CHILDREN) return 'gone'
  // A brick that has missed a link removes its last name too early, and is blamed for that link.
  const witnesses = without(lacking, blamed)
  if (subject === 'inode') {
    if ((witnesses & removed) !== NO_CHILDREN) return 'gone'
    // A power failure can leave a handle without a name.
    if (nameless === holders && size(lacking) >= majority(rule.count)) return 'gone'
  }
  if (rule.hasQuorum(holders)) return 'exists'
  if (rule.hasQuorum(witnesses & current)) return 'gone'
  // The others have missed the creation. Every change has met quorum without them, so the holders know of all blame.
  const isNew = (witnesses | (lacking & current)) === NO_CHILDREN
  return isNew && (named & current) !== NO_CHILDREN ? 'exists' : 'undecided'
}
