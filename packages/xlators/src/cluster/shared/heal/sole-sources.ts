/** Counts the pending heals whose inodes the rest of a set cannot serve without one server's bricks. */

import { forEachConcurrently, type Gfid, inodeLoc } from '@ashlar/core'
import { type ChildMask, has, indices, NO_CHILDREN, without } from '@ashlar/formats'
import type { ChildSet } from '../child-set.ts'
import type { FailoverRules } from '../failover/index.ts'
import { succeeded } from '../replies.ts'
import { HEAL_CTX } from './context.ts'
import type { SoleSources } from './healer.ts'
import { IndexKind, IndexView } from './index-view.ts'

const PARALLEL_LOOKUPS = 16
/** Once a needed heal is found, the rest of the index only makes the number exact. */
const EXACT_MS_MAX = 5000

/** Stops after about `limitMs`. */
export async function countSoleSources(
  set: ChildSet,
  rules: FailoverRules,
  own: ChildMask,
  limitMs: number,
): Promise<SoleSources> {
  const { clock } = set.env
  const began = clock.monotonic()
  const needed = new Set<Gfid>()
  const isLate = (): boolean =>
    clock.monotonic() - began >= (needed.size > 0 ? Math.min(limitMs, EXACT_MS_MAX) : limitMs)
  const isNeeded = (gfid: Gfid): Promise<boolean> =>
    set.withInode(gfid, 0, async inode => {
      const args = { loc: inodeLoc(inode), xdata: rules.xdata }
      const replies = await set.onAll(set.up, child => child.lookup(HEAL_CTX, args))
      if (succeeded(replies) === NO_CHILDREN || !rules.serves(replies, 'read')) return false
      const others = replies.map((reply, index) => (has(own, index) ? undefined : reply))
      return succeeded(others) === NO_CHILDREN || !rules.serves(others, 'read')
    })
  const isFound = (): boolean => needed.size > 0
  let isComplete = true
  for (const index of own === set.all ? [] : indices(own)) {
    let isCut = false
    const failed = await new IndexView(set, index, HEAL_CTX).search(
      IndexKind.PENDING,
      isFound,
      async page => {
        await forEachConcurrently(page, PARALLEL_LOOKUPS, async ({ gfid }) => {
          if (isLate()) isCut = true
          else if (await isNeeded(gfid)) needed.add(gfid)
        })
        return !isCut
      },
    )
    if (failed !== undefined || isCut) isComplete = false
  }
  return { count: needed.size, isComplete, canHeal: set.hasQuorum(without(set.up, own)) }
}
