/** A directory shows the latest times of its subvolumes, so removing one could set them back. */

import { type Ctx, type Iatt, type Inode, inodeLoc, SetAttr, type Subvolume } from '@ashlar/core'
import type { Distribution } from '../volume.ts'
import { unlessGone } from './steps.ts'

const TIMES = SetAttr.MTIME | SetAttr.CTIME

/** Gives a remaining subvolume the directory's times on `leaving`, if those are later. */
export async function handOverTimes(
  volume: Distribution,
  ctx: Ctx,
  directory: Inode,
  leaving: Subvolume,
): Promise<void> {
  const heir = volume.children.find(child => !volume.decommissioned.has(child.name))
  if (heir === undefined) return
  const loc = inodeLoc(directory)
  const old = await unlessGone('stat', leaving.stat(ctx, { loc }))
  const current = await unlessGone('stat', heir.stat(ctx, { loc }))
  if (old === undefined || current === undefined || !isLater(old.stat, current.stat)) return
  const set = await unlessGone('setattr', heir.setattr(ctx, { loc, stat: old.stat, valid: TIMES }))
  // A client has changed the directory in between.
  if (set !== undefined && isLater(set.prestat, old.stat)) {
    await heir.setattr(ctx, { loc, stat: set.prestat, valid: TIMES })
  }
}

function isLater(one: Iatt, other: Iatt): boolean {
  return one.mtime > other.mtime || (one.mtime === other.mtime && one.mtimeNsec > other.mtimeNsec)
}
