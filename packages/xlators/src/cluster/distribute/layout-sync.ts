/**
 * Makes a directory's new layout durable before this client places an entry by it. A power failure could
 * otherwise undo the layout together with the removal of an earlier file of that name, which would then hide the
 * synced new one. Rebalance syncs its layouts before it settles them.
 */

import { type Ctx, errnoText, type Loc } from '@ashlar/core'
import { syncName } from './sync.ts'
import type { Distribution } from './volume.ts'

/** Undefined if the layout of the name's directory is known to be durable. */
export function syncUnsettledLayout(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
): Promise<unknown> | undefined {
  const { volumeCommitHash, syncedLayouts, self } = volume
  const { parent } = loc
  if (parent === undefined || volumeCommitHash === 0 || volume.single) return undefined
  const layout = volume.states.get(parent)?.layout
  if (layout === undefined || layout.commitHash === volumeCommitHash) return undefined
  if (syncedLayouts.get(parent)?.equals(layout) === true) return undefined
  const syncs = volume.upChildren().map(child => syncName(volume, ctx, child, loc))
  const synced = Promise.all(syncs).then(failures => {
    const failed = failures.find(Boolean)
    if (failed === undefined) syncedLayouts.set(parent, layout)
    else
      self.env.log.warning("cannot sync a directory's new layout", {
        path: loc.path,
        error: errnoText(failed.errno),
      })
  })
  // Neither an absent brick nor a failing disk of another subvolume may keep the file from being created.
  return self.graph.brickWaits.unlessStalled(synced)
}
