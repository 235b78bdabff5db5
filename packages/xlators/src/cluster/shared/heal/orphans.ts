/**
 * A power failure can keep a deleted file's handle and index entry on a brick, without its name.
 * No entry heal finds such a file, so it would stay in `heal info` for good.
 */

import { type Gfid, gfidText, inodeLoc, isGone } from '@ashlar/core'
import type { ChildSet } from '../child-set.ts'
import { succeeded } from '../replies.ts'
import { HEAL_CTX } from './context.ts'
import { inspectBrick } from './inspect-brick.ts'

/** Sets the file aside if no brick of the set has a name for it. Returns true if a brick has done so. */
export async function setOrphanAside(set: ChildSet, gfid: Gfid): Promise<boolean> {
  if (set.up !== set.all) return false
  const lookups = await set.withInode(gfid, 0, inode =>
    set.onAll(set.all, child => child.lookup(HEAL_CTX, { loc: inodeLoc(inode) })),
  )
  if (!lookups.every(reply => reply && (reply.ok ? reply.stat.nlink === 0 : isGone(reply))))
    return false
  const results = await set.onAll(succeeded(lookups), child =>
    inspectBrick(child, 'setOrphanAside', { gfid: gfidText(gfid) }),
  )
  return results.some(result => result !== undefined && 'value' in result && result.value !== null)
}
