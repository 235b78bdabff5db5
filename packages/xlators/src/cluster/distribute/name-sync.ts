/** Makes a name durable between the steps of a change that spans subvolumes. */

import { type Ctx, type Failure, isGone, type Loc, type Subvolume } from '@ashlar/core'
import { syncEntries } from '../../barriers.ts'
import { type Distribution, internalCtx } from './volume.ts'

/** Makes the creation, removal or rename of `name` durable on one subvolume. */
export async function syncName(
  volume: Distribution,
  ctx: Ctx,
  on: Subvolume,
  name: Loc,
): Promise<Failure | undefined> {
  const { self } = volume
  const failed = await syncEntries(
    self,
    internalCtx(ctx),
    on,
    name.parent ?? self.inodes.obtain(name.pargfid),
  )
  // Another client may have removed the directory that this name has left.
  return failed === undefined || isGone(failed) ? undefined : failed
}

/**
 * Syncs the removal of a data file. Its linkto file must keep the name taken until then: a power failure could
 * otherwise bring the old file back beside a synced new one. After a failure, the next lookup tries again.
 */
export async function isDurablyGone(
  volume: Distribution,
  ctx: Ctx,
  on: Subvolume,
  name: Loc,
): Promise<boolean> {
  return (await syncName(volume, ctx, on, name)) === undefined
}
