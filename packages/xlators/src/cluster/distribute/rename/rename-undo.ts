/**
 * Rolls a rename back, under its locks. After the target name has been created, the unlink of the
 * old name or of the replaced file can still fail, for example without quorum. The caller then gets
 * the error and finds both files as they were.
 */

import type { Ctx, Failure, FopArgs, Reply } from '@ashlar/core'
import { makeLinkto, removeLinkto } from '../linkto.ts'
import { syncName } from '../name-sync.ts'
import type { Places } from './rename-check.ts'
import { renameBack, unlinkOnly } from './rename-recovery.ts'
import { type Distribution, newInodeLoc } from '../volume.ts'

type RenameArgs = FopArgs['rename']

/**
 * Undoes a rename on the cached subvolume, and restores the target's linkto file that it has
 * replaced. Returns false if that fails.
 */
export async function rollBackRename(
  volume: Distribution,
  root: Ctx,
  args: RenameArgs,
  places: Places,
): Promise<boolean> {
  const { oldloc, newloc } = args
  const back = await places.sourceCached.rename(root, renameBack(args))
  report(volume, oldloc.path, back)
  return back.ok && restoreTargetLinkto(volume, root, newloc, places)
}

/**
 * Undoes the link of the target name, and first restores the old name if that was unlinked. Returns
 * false if that is impossible; the file then keeps the target name.
 */
export async function rollBackLink(
  volume: Distribution,
  root: Ctx,
  { oldloc, newloc }: RenameArgs,
  places: Places,
  oldNameGone: boolean,
): Promise<boolean> {
  const { sourceCached, targetCached, targetHashed } = places
  // The old target was replaced atomically, and is gone.
  if (targetCached === targetHashed) return false
  if (oldNameGone) {
    const linked = await sourceCached.link(root, { oldloc, newloc: oldloc })
    report(volume, oldloc.path, linked)
    if (!linked.ok) return false
  }
  if (!(await restoreSourceLinkto(volume, root, oldloc, places))) return false
  const unlinked = await sourceCached.unlink(root, unlinkOnly(newloc, oldloc.gfid))
  report(volume, newloc.path, unlinked)
  if (unlinked.ok) await restoreTargetLinkto(volume, root, newloc, places)
  return unlinked.ok
}

/**
 * If both names hash to one subvolume, the old name's linkto file has become the target's, and no lookup
 * finds the old name any more. Returns false unless its linkto file is on the disks again.
 */
export async function restoreSourceLinkto(
  volume: Distribution,
  root: Ctx,
  oldloc: RenameArgs['oldloc'],
  { sourceCached, sourceHashed, targetHashed, source: owner }: Places,
): Promise<boolean> {
  if (sourceHashed !== targetHashed) return true
  const link = { loc: oldloc, gfid: oldloc.gfid, on: sourceHashed, to: sourceCached }
  const failed =
    (await makeLinkto(volume, root, owner === undefined ? link : { ...link, owner })) ??
    (await syncName(volume, root, sourceHashed, oldloc))
  report(volume, oldloc.path, failed)
  return failed === undefined
}

/**
 * Restores the target's linkto file on its hashed subvolume, or removes it if the name was free.
 * Returns false if the target may lack it.
 */
async function restoreTargetLinkto(
  volume: Distribution,
  root: Ctx,
  newloc: RenameArgs['newloc'],
  { targetCached, targetHashed, target }: Places,
): Promise<boolean> {
  if (targetCached === undefined || target === undefined) {
    await removeLinkto(root, newloc, targetHashed)
    return true
  }
  const link = { loc: newInodeLoc(newloc), gfid: target.gfid, on: targetHashed, to: targetCached }
  const failed = await makeLinkto(volume, root, { ...link, force: true })
  report(volume, newloc.path, failed)
  return failed === undefined
}

function report(
  volume: Distribution,
  path: string,
  reply: Reply<'rename' | 'link' | 'unlink'> | Failure | undefined,
): void {
  if (reply === undefined || reply.ok) return
  const { errno } = reply
  volume.self.env.log.warning('the rollback of a failed rename is incomplete', { path, errno })
}
