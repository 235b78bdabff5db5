/**
 * Two directories under one name. A rename over an empty directory was interrupted before its last step, on the hashed
 * subvolume. Or a power failure has undone such a rename, or an rmdir and a mkdir, on any subvolume.
 */

import {
  type Ctx,
  entryLoc,
  Errno,
  exclusiveXdata,
  type Iatt,
  inodeLoc,
  isGone,
  type Loc,
  renameOnly,
  type Reply,
  S_IFDIR,
  type Subvolume,
} from '@ashlar/core'
import { directoryNames, placeByNames } from '../../shared/paths-on-brick.ts'
import { fenceXdata, ReadFence } from '../../shared/read-fence.ts'
import { lastChanged } from './directory-stats.ts'
import { createDirectoryOn } from './heal.ts'
import { acquireForHeal } from '../locks/held-locks.ts'
import { isOccupied } from './subvolume-listing.ts'
import { namespaceLocks } from '../locks/locks.ts'
import { type Distribution, internalCtx, namelessLoc, newInodeLoc } from '../volume.ts'

/**
 * Replaces the old directory everywhere if that is still empty, and else undoes the rename. Returns false if the gfid
 * mismatch has another cause.
 */
export async function finishReplacing(volume: Distribution, ctx: Ctx, loc: Loc): Promise<boolean> {
  const { parent, name } = loc
  const hashed = volume.hashedChild(parent, name)
  if (parent === undefined || hashed === undefined) return false
  const root = internalCtx(ctx)
  // Waits for a rename that is still in progress.
  const locks = await acquireForHeal(volume, root, namespaceLocks(hashed, inodeLoc(parent), name))
  if (!locks.ok) return false
  return unify(volume, root, newInodeLoc(loc), hashed).finally(() => locks.release())
}

async function unify(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  hashed: Subvolume,
): Promise<boolean> {
  const { children } = volume
  const xdata = fenceXdata(ReadFence.OWN_READS)
  const copies = await Promise.all(children.map(each => each.lookup(ctx, { loc, xdata })))
  if (copies.some(copy => (copy.ok ? !copy.stat.isDirectory : !isGone(copy)))) return false
  const stats = copies.map(copy => (copy.ok ? copy.stat : undefined))
  // The lookup has overlapped a change that has ended by now.
  if (new Set(stats.flatMap(stat => stat?.gfid ?? [])).size <= 1) return true
  const own = stats[hashed.index]
  if (own === undefined) return false
  const others = stats.filter(stat => stat !== undefined && stat.gfid !== own.gfid) as Iatt[]
  const rival = others[0] as Iatt
  if (others.some(({ gfid }) => gfid !== rival.gfid)) return false
  const replace = async (on: Subvolume, by: Iatt): Promise<boolean> => {
    const gfid = stats[on.index]?.gfid
    if (gfid === by.gfid) return true
    const steps =
      gfid === undefined
        ? []
        : [{ fop: 'rmdir', args: { loc: { ...loc, gfid }, xflags: 0 } } as const]
    return (await createDirectoryOn(ctx, on, { ...loc, gfid: by.gfid }, by, steps)).ok
  }
  // A subvolume that lacks a rename has the new directory under its former name.
  const find = (on: Subvolume, { gfid }: Iatt): Promise<Reply<'lookup'>> =>
    on.lookup(ctx, { loc: namelessLoc(newInodeLoc(loc), gfid), xdata })
  const mayBeOld = isGone(await find(hashed, rival))
  const isOld = mayBeOld && (await find(children[stats.indexOf(rival)] as Subvolume, own)).ok
  const kept = isOld ? own : mayBeOld ? await chooseDirectory(volume, ctx, own, rival) : rival
  if (kept === undefined) return false
  const winner = kept === rival && (await replace(hashed, rival)) ? rival : own
  const rest = children.filter(child => child !== hashed)
  if (winner === own && !mayBeOld) {
    if ((await isOccupied(volume, ctx, own.gfid))?.errno !== Errno.ENOTEMPTY) return false
    const renamed = rest.filter(({ index }) => stats[index]?.gfid === rival.gfid)
    return undoRename(ctx, { ...loc, gfid: rival.gfid }, hashed, renamed)
  }
  return (await Promise.all(rest.map(child => replace(child, winner)))).every(Boolean)
}

/** Moves the directory `loc` back to the name that it still has on `hashed`. An entry in the target prevents its rename. */
async function undoRename(
  ctx: Ctx,
  loc: Loc,
  hashed: Subvolume,
  renamed: readonly Subvolume[],
): Promise<boolean> {
  const { table } = loc.inode
  const { gfid } = loc
  using inode = table.ref(table.link(table.create(), { gfid, type: S_IFDIR }))
  const former = await placeByNames(hashed, ctx, inode, await directoryNames(hashed, ctx, inode))
  if ('errno' in former) return false
  const newloc = entryLoc(table.obtain(former.parent), former.name, table.create())
  const args = renameOnly({ oldloc: { ...loc, inode }, newloc, xdata: exclusiveXdata() }, gfid)
  const replies = await Promise.all(renamed.map(child => child.rename(ctx, args)))
  return replies.every(reply => reply.ok)
}

/** Either may be the old one. Keeps one that has entries on any subvolume, or else the later. Undefined if a listing fails. */
async function chooseDirectory(
  volume: Distribution,
  ctx: Ctx,
  own: Iatt,
  rival: Iatt,
): Promise<Iatt | undefined> {
  for (const directory of [own, rival]) {
    const occupied = await isOccupied(volume, ctx, directory.gfid)
    if (occupied !== undefined) return occupied.errno === Errno.ENOTEMPTY ? directory : undefined
  }
  return lastChanged([rival, own])
}
