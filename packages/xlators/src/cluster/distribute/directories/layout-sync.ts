/**
 * Makes a directory's new layout durable before this client places an entry by it. A power failure could
 * otherwise undo the layout together with the removal of an earlier file of that name, which would then hide the
 * synced new one. Rebalance syncs a layout before it settles it.
 */

import type { Ctx, Failure, Loc } from '@ashlar/core'
import { syncName } from '../name-sync.ts'
import type { Distribution } from '../volume.ts'

/**
 * Undefined if the layout of the name's directory is settled. Fails unless every subvolume has synced it, and no
 * entry may be placed then. Concurrent callers share one sync.
 */
export function syncUnsettledLayout(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
): Promise<Failure | undefined> | undefined {
  const { volumeCommitHash, layoutSyncs } = volume
  const { parent } = loc
  if (parent === undefined || volumeCommitHash === 0 || volume.single) return undefined
  const layout = volume.states.get(parent)?.layout
  if (layout === undefined || layout.commitHash === volumeCommitHash) return undefined
  const earlier = layoutSyncs.get(parent)
  // The other caller may have failed for a reason of its own, such as a signal.
  if (earlier?.layout.equals(layout) === true)
    return earlier.ended.then(failed => failed && syncUnsettledLayout(volume, ctx, loc))
  const syncs = volume.children.map(child => syncName(volume, ctx, child, loc))
  const ended = Promise.all(syncs).then(failures => {
    const failed = failures.find(Boolean)
    if (failed !== undefined) layoutSyncs.set(parent, undefined)
    return failed
  })
  layoutSyncs.set(parent, { layout, ended })
  return ended
}
