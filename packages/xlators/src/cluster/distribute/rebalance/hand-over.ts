/** Gives the remaining subvolumes those attributes of a directory that only a drained one has. */

import {
  type Ctx,
  Dict,
  Errno,
  type Iatt,
  type Inode,
  inodeLoc,
  isGone,
  SetAttr,
  type Subvolume,
  XattrFlag,
  xattrRules,
} from '@ashlar/core'
import { healXattrs } from '../directories/heal-xattrs.ts'
import type { Distribution } from '../volume.ts'
import { userKeys } from './metadata.ts'
import { MigrationError, stepError, unlessGone } from './steps.ts'

export const TIMES = SetAttr.MTIME | SetAttr.CTIME

export async function handOverDirectory(
  volume: Distribution,
  ctx: Ctx,
  directory: Inode,
  leaving: Subvolume,
): Promise<void> {
  await handOverXattrs(volume, ctx, directory, leaving)
  await handOverTimes(volume, ctx, directory, leaving)
}

/** The directory heal copies only some xattrs to a new subvolume, and not `security.NTACL`, for example. */
async function handOverXattrs(
  volume: Distribution,
  ctx: Ctx,
  directory: Inode,
  leaving: Subvolume,
): Promise<void> {
  const loc = inodeLoc(directory)
  const listed = await unlessGone('getxattr', leaving.getxattr(ctx, { loc, name: '' }))
  const heirs = volume.children.filter(child => !volume.decommissioned.has(child.name))
  const isMds = listed !== undefined && volume.states.get(directory)?.mds === leaving
  // An heir can have missed a change, or lost it in a power failure. After the commit, no heal could restore it.
  if (isMds && !(await healXattrs(volume, ctx, loc, leaving, 0, heirs)))
    throw new MigrationError('retry', 'its xattrs have not reached the remaining subvolumes')
  for (const key of userKeys(listed?.dict ?? new Dict()).filter(
    each => !xattrRules(each).healedFromMds,
  )) {
    const dict = new Dict().setBytes(key, listed?.dict.getBytes(key) ?? Buffer.alloc(0))
    for (const heir of heirs) {
      const reply = await heir.setxattr(ctx, { loc, dict, flags: XattrFlag.CREATE })
      if (!reply.ok && reply.errno !== Errno.EEXIST && !isGone(reply))
        throw stepError('setxattr', reply)
    }
  }
}

/** A directory shows the latest times of its subvolumes, so removing one could set them back. */
async function handOverTimes(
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

export function isLater(one: Iatt, other: Iatt): boolean {
  return one.mtime > other.mtime || (one.mtime === other.mtime && one.mtimeNsec > other.mtimeNsec)
}
