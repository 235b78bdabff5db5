/**
 * Marks a recently changed inode after a power failure. Versions and majorities reveal most lost
 * changes, so the inode only has to enter the heal index. They do not reveal the lost changes of a
 * client that died with the brick: that fragment is marked as being rebuilt. A directory stays
 * in the quorum, but gets more dirty marks on the intact bricks, which listings then prefer.
 */

import {
  type Failure,
  type Inode,
  inodeLoc,
  isGone,
  type LookupReply,
  S_IFDIR,
  S_IFREG,
  Xattrop,
} from '@ashlar/core'
import {
  decodeState,
  encodeDelta,
  groupBy,
  has,
  NO_CHILDREN,
  requestState,
  resolveFragments,
  without,
} from '@ashlar/formats'
import type { CatchUpRules } from '../../shared/catch-up/comparison.ts'
import { bricksOf, type Doubt } from '../../shared/catch-up/doubts.ts'
import { LIST_XATTRS, withOtherMtime } from '../../shared/heal/attributes.ts'
import { HEAL_CTX } from '../../shared/heal/context.ts'
import { failuresIn, type Lookups, succeeded } from '../../shared/replies.ts'
import type { DisperseSet } from '../disperse-set.ts'
import { Change } from '../inode-lock.ts'
import { attributesKey } from './survey.ts'

const DOUBLE_MARK: Change = [0, 2]

export function catchUpRules(set: DisperseSet): CatchUpRules {
  return {
    peers: set.children.map(({ name }) => name),
    request: () => requestState().setInt(LIST_XATTRS, 1),
    mark: (inode, lookups, doubts) => mark(set, inode, lookups, doubts),
  }
}

async function mark(
  set: DisperseSet,
  inode: Inode,
  lookups: Lookups,
  doubts: readonly Doubt[],
): Promise<Failure | undefined> {
  const present = succeeded(lookups)
  const states = lookups.map(reply =>
    reply?.ok === true
      ? decodeState(reply.xdata, reply.stat.isRegular ? reply.stat.size : undefined)
      : undefined,
  )
  const doubted = bricksOf(doubts)
  const intact = resolveFragments(
    set,
    states.map((state, index) => (has(doubted, index) ? undefined : state)),
  )
  const good = resolveFragments(set, states)?.good ?? NO_CHILDREN
  const found = (index: number): LookupReply => lookups[index] as LookupReply
  const alike = groupBy(present, index => attributesKey(found(index)))
  // A stat takes its xattrs from any good fragment, and one of them is the size of a sharded file.
  const current =
    alike.find(group => set.hasQuorum(group & (intact?.good ?? NO_CHILDREN))) ?? present
  const lost = intact?.suspect === true ? doubted : without(doubted, current)
  // A brick that has been compared with all intact ones is in use, and the holder of the file's lock counts on it.
  const uncompared = bricksOf(
    doubts.filter(
      ({ witnesses, equals }) =>
        ((witnesses | equals) & (intact?.good ?? NO_CHILDREN)) !== NO_CHILDREN,
    ),
  )
  const torn = inode.type === S_IFREG ? lost & good & uncompared : NO_CHILDREN
  const preferred = inode.type === S_IFDIR && intact?.suspect === true ? intact.good : NO_CHILDREN
  const same =
    alike.length === 1 && withOtherMtime(present, index => found(index).stat) === NO_CHILDREN
  if (
    (torn | preferred) === NO_CHILDREN &&
    same &&
    good === present &&
    failuresIn(lookups).length === 0
  )
    return undefined
  // The rest of a deleted inode is left to the heal of its directory.
  if (!set.hasQuorum(present)) return undefined
  const listed = await set.addTo(present, HEAL_CTX, inode, index => ({
    dirty: has(preferred, index) ? DOUBLE_MARK : Change.METADATA,
  }))
  // Set, not added: two clients may do this at the same time.
  const outdated = await set.onAll(torn, (child, index) => {
    const dict = encodeDelta({ version: states[index]?.version, healing: 1 })
    return child.xattrop(HEAL_CTX, { loc: inodeLoc(inode), op: Xattrop.GET_AND_SET, dict })
  })
  return failuresIn(succeeded(listed) === NO_CHILDREN ? listed : outdated).find(
    each => !isGone(each),
  )
}
