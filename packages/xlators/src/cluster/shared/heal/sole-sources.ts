/** Counts the pending heals whose inodes the rest of a set cannot serve without some of its bricks. */

import { delay, type Dict, forEachConcurrently, type Gfid, inodeLoc, isGone } from '@ashlar/core'
import {
  type ChildMask,
  has,
  indices,
  majority,
  NO_CHILDREN,
  OPEN_FD_COUNT,
  size,
  UNINDEXED_COUNT,
  where,
  without,
} from '@ashlar/formats'
import type { ChildSet } from '../child-set.ts'
import type { FailoverRules } from '../failover/index.ts'
import { type Lookups, succeeded, whose } from '../replies.ts'
import { HEAL_CTX } from './context.ts'
import type { SoleSources } from './healer.ts'
import { IndexKind, IndexView } from './index-view.ts'
import { canHealNameless, evenIfNameless } from './nameless.ts'

const PARALLEL_LOOKUPS = 16
/** Once a needed heal is found, the rest of the index only makes the number exact. */
const EXACT_MS_MAX = 5000
/** A change in flight makes the replies differ for a moment. So few entries are therefore inspected again. */
const RECHECKED_MAX = 64
const RECHECK_PAUSES_MS = [50, 100, 200]

/** For bricks that will be down for a while. Stops after about `limitMs`. */
export async function countSoleSources(
  set: ChildSet,
  rules: FailoverRules,
  own: ChildMask,
  limitMs: number,
): Promise<SoleSources> {
  const isNeeded = inspector(set, rules, replies => {
    if (succeeded(replies) === NO_CHILDREN || !rules.serves(replies, 'read')) return false
    const others = replies.map((reply, index) => (has(own, index) ? undefined : reply))
    if (succeeded(others) === NO_CHILDREN || !rules.serves(others, 'read')) return true
    // Without a quorum, a stale replica serves once the only brick that blames it is down.
    return set.hasQuorum(own) && !rules.areSources(replies, without(set.all, own))
  })
  const searched = own === set.all ? NO_CHILDREN : own
  const { needed, isComplete } = await search(set, searched, isNeeded, limitMs)
  return { count: needed.size, isComplete, canHeal: set.hasQuorum(without(set.up, own)) }
}

/**
 * For bricks that leave for good, with their changelogs: a stale replica that only they blame would pass
 * for current. Their side of a split-brain counts too. Bricks that are down are not searched.
 */
export async function countLosses(
  set: ChildSet,
  rules: FailoverRules,
  names: readonly string[],
  limitMs: number,
): Promise<SoleSources> {
  const leaving = where(set.count, index => names.includes(set.child(index).name))
  const rest = without(set.all, leaving)
  const searched = leaving & set.up
  const { losses } = set
  const isNeeded = inspector(set, rules, replies => {
    const mayHaveIt = indices(searched).some(index => {
      const reply = replies[index]
      return reply === undefined || reply.ok || !isGone(reply)
    })
    // A brick of a pair blames itself for a file that its partner has changed, and then deleted.
    const isObsolete =
      set.count === 2 &&
      whose(replies, rest, reply => !reply.ok && isGone(reply)) === rest &&
      without(searched, rules.blamed(replies)) === NO_CHILDREN
    return (
      mayHaveIt &&
      !isObsolete &&
      (!rules.areSources(replies, rest) || losesDeletedFile(set, replies, rest))
    )
  })
  const { needed, isComplete } = await search(set, searched, isNeeded, limitMs, RECHECK_PAUSES_MS)
  const query = { loc: inodeLoc(set.self.inodes.root), name: UNINDEXED_COUNT }
  // GlusterFS's bricks do not serve `UNINDEXED_COUNT`.
  const counting = searched & where(set.count, at => set.child(at).capabilities().isAshlar)
  const counts = await set.onAll(counting, child => child.getxattr(HEAL_CTX, query))
  const isAllIndexed = indices(counting).every(
    index => counts[index]?.ok === true && counts[index].dict.getNumber(UNINDEXED_COUNT) === 0,
  )
  return {
    count: needed.size,
    isComplete: isComplete && isAllIndexed && (set.lostSince(losses) & searched) === NO_CHILDREN,
    canHeal: set.hasQuorum(set.up & rest),
  }
}

/** True for a deleted file that some of the `rest` lack, and that could no longer be healed from the others. */
function losesDeletedFile(set: ChildSet, replies: Lookups, rest: ChildMask): boolean {
  const holders = succeeded(replies)
  const isDeleted = replies.some(reply => reply?.ok === true && reply.stat.nlink === 0)
  const isLacking = without(rest & set.up, holders) !== NO_CHILDREN
  return isDeleted && isLacking && !canHealNameless(set, holders & rest)
}

/** Returns a function that looks an inode up on all bricks, and judges their replies. */
function inspector(
  set: ChildSet,
  { xdata }: FailoverRules,
  judge: (replies: Lookups) => boolean,
): (gfid: Gfid) => Promise<boolean> {
  return gfid =>
    set.withInode(gfid, 0, async inode => {
      const lookUp = (request: Dict): Promise<Lookups> =>
        set.onAll(set.up, child => child.lookup(HEAL_CTX, { loc: inodeLoc(inode), xdata: request }))
      const named = await lookUp(xdata)
      if (size(succeeded(named)) >= majority(set.count)) return judge(named)
      // A deleted file counts for as long as a client has it open.
      const all = await lookUp(evenIfNameless(xdata.clone()).setUint(OPEN_FD_COUNT, 0))
      const isOpen = all.some(reply => (reply?.xdata?.getNumber(OPEN_FD_COUNT) ?? 0) > 0)
      return judge(isOpen ? all : named)
    })
}

/**
 * Finds the needed entries in the heal indices of `bricks`. It inspects those again after each of `pausesMs`,
 * and before they end the search: a directory that is healed meanwhile leaves new entries in the index.
 */
async function search(
  set: ChildSet,
  bricks: ChildMask,
  isNeeded: (gfid: Gfid) => Promise<boolean>,
  limitMs: number,
  pausesMs: readonly number[] = [],
): Promise<{ needed: Set<Gfid>; isComplete: boolean }> {
  const { clock } = set.env
  const began = clock.monotonic()
  const needed = new Set<Gfid>()
  const isLate = (): boolean =>
    clock.monotonic() - began >= (needed.size > 0 ? Math.min(limitMs, EXACT_MS_MAX) : limitMs)
  const isFound = (): boolean => needed.size > 0
  let isComplete = true
  for (const index of indices(bricks)) {
    let isCut = false
    const failed = await new IndexView(set, index, HEAL_CTX).search(
      IndexKind.PENDING,
      isFound,
      async page => {
        await forEachConcurrently(page, PARALLEL_LOOKUPS, async ({ gfid }) => {
          if (isLate()) isCut = true
          else if (await isNeeded(gfid)) needed.add(gfid)
        })
        for (const ms of pausesMs) {
          const due = page.filter(({ gfid }) => needed.has(gfid))
          if (due.length === 0 || needed.size > RECHECKED_MAX) break
          await delay(clock, ms)
          await forEachConcurrently(due, PARALLEL_LOOKUPS, async ({ gfid }) => {
            if (!(await isNeeded(gfid))) needed.delete(gfid)
          })
        }
        return !isCut
      },
    )
    if (failed !== undefined || isCut) isComplete = false
  }
  return { needed, isComplete }
}
