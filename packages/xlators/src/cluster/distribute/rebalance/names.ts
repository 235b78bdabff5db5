/** Creates and removes the names of a migrating file. Directories keep their times. */

import {
  Dict,
  inodeLoc,
  internalFop,
  type Loc,
  type LookupReply,
  type ParentReply,
  type Subvolume,
  UNLINK_GFID,
} from '@ashlar/core'
import { lookupXdata } from '../directories/directory-view.ts'
import { isLinkto, removeLinkto } from '../linkto.ts'
import { newInodeLoc } from '../volume.ts'
import { MigrationError, type Move, must, unlessGone } from './steps.ts'

/**
 * Returns what the destination has of the file under `name`. The linkto file of another file is
 * removed; any other file is never touched.
 */
export async function claimName(move: Move, name: Loc): Promise<LookupReply | undefined> {
  const { volume, ctx, destination, inode } = move
  const loc = newInodeLoc(name)
  const xdata = lookupXdata(volume, undefined)
  const found = await unlessGone('lookup of the copy', destination.lookup(ctx, { loc, xdata }))
  if (found === undefined || found.stat.gfid === inode.gfid) return found
  if (!isLinkto(volume, found.stat, found.xdata)) {
    throw new MigrationError('failed', `another file has this name on ${destination.name}`)
  }
  await removeLinkto(ctx, loc, destination, found.stat.gfid)
  return undefined
}

/** Gives the copy the names that it lacks. */
export async function linkNames(move: Move, names: readonly Loc[]): Promise<void> {
  const [oldloc] = names
  for (const name of names.slice(1)) {
    if (oldloc === undefined || (await claimName(move, name)) !== undefined) continue
    const args = { oldloc, newloc: name, xdata: internalFop() }
    await must('link', move.destination.link(move.ctx, args))
  }
}

/** Removes `name` if it leads to the file. Returns undefined if it did not. */
export async function removeName(
  move: Move,
  on: Subvolume,
  name: Loc,
  more = new Dict(),
): Promise<ParentReply | undefined> {
  const { ctx, inode } = move
  if (!on.capabilities().conditionalUnlink && !(await hasName(move, on, name))) return undefined
  const xdata = internalFop(more.clone().setGfid(UNLINK_GFID, inode.gfid))
  return unlessGone('unlink', on.unlink(ctx, { loc: name, xflags: 0, xdata }))
}

export async function hasName({ ctx, inode }: Move, on: Subvolume, name: Loc): Promise<boolean> {
  const found = await unlessGone('lookup', on.lookup(ctx, { loc: newInodeLoc(name) }))
  return found?.stat.gfid === inode.gfid
}

/** True if the subvolume has the file itself, and not a linkto file, under any name. */
export async function hasNamedCopy(
  { volume, ctx, inode }: Pick<Move, 'volume' | 'ctx' | 'inode'>,
  on: Subvolume,
): Promise<boolean> {
  const args = { loc: inodeLoc(inode), xdata: lookupXdata(volume, undefined) }
  const found = await unlessGone('lookup', on.lookup(ctx, args))
  return found !== undefined && found.stat.nlink > 0 && !isLinkto(volume, found.stat, found.xdata)
}

/** Removes from the destination the names that a client has unlinked on the source. */
export async function dropDeletedNames(move: Move, names: readonly Loc[]): Promise<void> {
  for (const name of names) {
    if (!(await hasName(move, move.source, name))) await removeName(move, move.destination, name)
  }
}

/** Until the copy is open, a lookup can take any of its names for a stale linkto file, and remove it. */
export async function requireNames(move: Move, names: readonly Loc[]): Promise<void> {
  for (const name of names) {
    if (!(await hasName(move, move.destination, name)))
      throw new MigrationError('retry', 'its copy has lost a name')
  }
}
