/** Records a fop's `Change` as the entries, objects and ranges that a move must copy again. */

import {
  type Change,
  type ChangeOutcome,
  type Gfid,
  type Loc,
  NULL_GFID,
  type PlainFop,
} from '@ashlar/core'
import type { Brick } from '../posix/brick.ts'
import type { PendingChanges } from './pending-changes.ts'

/**
 * Called before a fop on entries, for the objects that lose an entry, and after every fop. Failed
 * fops are recorded too: they may have run in part.
 */
export function recordChange(
  brick: Brick,
  pending: PendingChanges,
  fop: PlainFop,
  change: Change,
  reply?: ChangeOutcome,
): void {
  if ('loc' in change) {
    if (change.kind === 'rename') recordEntry(brick, pending, change.oldloc)
    const gfid = recordEntry(brick, pending, change.loc)
    // Heal and rebalance delete a file or a whole tree, and create it again with the same gfid.
    const created = change.kind === 'create' && fop !== 'symlink' && reply?.ok === true
    if (created && gfid !== NULL_GFID) pending.tail(gfid, 0)
    return
  }
  const { gfid } = change.inode
  if (change.kind === 'data') pending.range(gfid, change.offset, change.length)
  else pending.object(gfid)
  if (fop !== 'writev' || reply?.ok !== true) return
  // An append ignores its offset.
  const before = reply.prestat?.size ?? 0
  if ((reply.poststat?.size ?? 0) > before) pending.tail(gfid, before)
}

/** Returns the gfid of the object that the entry has now, or NULL_GFID. */
function recordEntry(brick: Brick, pending: PendingChanges, loc: Loc): Gfid {
  const entry = brick.entry(loc)
  if (typeof entry === 'number') return NULL_GFID
  pending.entry(entry.parent, entry.name)
  const gfid = brick.storedGfid(entry)
  if (gfid !== NULL_GFID) pending.object(gfid)
  return gfid
}
