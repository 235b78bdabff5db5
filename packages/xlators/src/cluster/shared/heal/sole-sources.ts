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
/** A large index is read only for so long. */
const COUNT_MS_MAX = 10_000

export async function countSoleSources(
  set: ChildSet,
  rules: FailoverRules,
  own: ChildMask,
): Promise<SoleSources> {
  const { clock } = set.env
  const deadline = clock.monotonic() + COUNT_MS_MAX
  const needed = new Set<Gfid>()
  const isNeeded = (gfid: Gfid): Promise<boolean> =>
    set.withInode(gfid, 0, async inode => {
      const args = { loc: inodeLoc(inode), xdata: rules.xdata }
      const replies = await set.onAll(set.up, child => child.lookup(HEAL_CTX, args))
      if (succeeded(replies) === NO_CHILDREN || !rules.serves(replies, 'read')) return false
      const others = replies.map((reply, index) => (has(own, index) ? undefined : reply))
      return succeeded(others) === NO_CHILDREN || !rules.serves(others, 'read')
    })
  for (const index of own === set.all ? [] : indices(own)) {
    await new IndexView(set, index, HEAL_CTX).each(IndexKind.PENDING, async page => {
      await forEachConcurrently(page, PARALLEL_LOOKUPS, async ({ gfid }) => {
        if (await isNeeded(gfid)) needed.add(gfid)
      })
      return clock.monotonic() < deadline
    })
  }
  return { count: needed.size, canHeal: set.hasQuorum(without(set.up, own)) }
}
