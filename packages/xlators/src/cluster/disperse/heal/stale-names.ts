/**
 * Recognizes a deleted file that several bricks keep, each under a name whose removal it has missed. The heal of
 * each name would otherwise take the others for current, and wait for them.
 */

import { entryLoc, type Inode, inodeLoc, isGone, S_IFDIR } from '@ashlar/core'
import { indices, NO_CHILDREN, requestState, size } from '@ashlar/formats'
import { HEAL_CTX } from '../../shared/heal/context.ts'
import { syncBricks } from '../../shared/heal/sync.ts'
import { namesOn, type Place, placeByNames } from '../../shared/paths-on-brick.ts'
import { succeeded, whose } from '../../shared/replies.ts'
import type { DisperseSet } from '../disperse-set.ts'
import { resolveReplies } from '../inspect.ts'

/** True if all bricks reply, and each that has the file has one name for it, which the good bricks have removed. */
export async function hasOnlyStaleNames(set: DisperseSet, file: Inode): Promise<boolean> {
  const replies = await set.onAll(set.up, child => child.lookup(HEAL_CTX, { loc: inodeLoc(file) }))
  const holders = whose(replies, set.all, reply => reply.ok && reply.stat.nlink === 1)
  const lacking = whose(replies, set.all, reply => !reply.ok && isGone(reply))
  // A rename during this check would need a quorum besides the brick whose name the caller has locked.
  if ((holders | lacking) !== set.all || size(holders) > set.dataCount) return false
  for (const index of indices(holders)) {
    const child = set.child(index)
    const place = await placeByNames(child, HEAL_CTX, file, await namesOn(child, HEAL_CTX, file))
    if ('ok' in place || !(await isOutvoted(set, place, file))) return false
  }
  // A power failure could otherwise restore the file's name, without the fragments that the caller deletes.
  return succeeded(await syncBricks(set, set.all, set.self.inodes.root)) === set.all
}

/** Only the directory's good bricks count. A stale one may never have got the name of an interrupted rename. */
function isOutvoted(set: DisperseSet, { parent, name }: Place, file: Inode): Promise<boolean> {
  return set.withInode(parent, S_IFDIR, async directory => {
    const args = { loc: inodeLoc(directory), xdata: requestState() }
    const states = await set.onAll(set.up, child => child.lookup(HEAL_CTX, args))
    if (set.hasQuorum(whose(states, set.all, reply => !reply.ok && isGone(reply)))) return true
    const good = resolveReplies(set, states, set.all)?.good ?? NO_CHILDREN
    const entries = await set.onAll(good, child =>
      child.lookup(HEAL_CTX, { loc: entryLoc(directory, name, set.self.inodes.create()) }),
    )
    return set.hasQuorum(
      whose(entries, good, reply => (reply.ok ? reply.stat.gfid !== file.gfid : isGone(reply))),
    )
  })
}
