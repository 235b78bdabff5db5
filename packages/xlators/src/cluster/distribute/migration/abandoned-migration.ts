/**
 * A migrator that crashes after its commit leaves a complete destination beside the marked source.
 * A chmod, link or rename of the source alone would make the two diverge, so a client that needs
 * one of these finishes the switch itself.
 */

import {
  type Ctx,
  Errno,
  type Failure,
  type Inode,
  inodeLoc,
  isGone,
  LINKTO_MODE,
  type LookupReply,
  SetAttr,
  type Subvolume,
} from '@ashlar/core'
import { markedPhase } from '@ashlar/formats'
import { syncFile } from '../../../barriers.ts'
import { evenIfNameless } from '../../shared/heal/nameless.ts'
import { lookupXdata } from '../directories/directory-view.ts'
import { isLinkto, linktoTarget } from '../linkto.ts'
import { lacksMode, originalPermissions } from './migrating-mode.ts'
import { type Distribution, internalCtx, NO_TIMES } from '../volume.ts'

/**
 * The caller holds the migration lock on `source`, and `found` is a lookup there under that lock.
 * Returns the destination once the source is a stub, or undefined if the source is authoritative.
 */
export async function finishAbandoned(
  volume: Distribution,
  caller: Ctx,
  { inode, source }: { readonly inode: Inode; readonly source: Subvolume },
  found: LookupReply,
): Promise<Subvolume | Failure | undefined> {
  const destination = linktoTarget(volume, found.xdata)
  if (markedPhase(found.stat) !== 'copying' || destination === undefined) return undefined
  const ctx = { ...internalCtx(caller), time: NO_TIMES }
  const loc = inodeLoc(inode)
  const copy = await destination.lookup(ctx, {
    loc,
    xdata: lookupXdata(volume, found.stat.nlink === 0 ? evenIfNameless() : undefined),
  })
  if (!copy.ok) return isGone(copy) ? undefined : copy
  if (destination === source || isLinkto(volume, copy.stat, copy.xdata)) return undefined
  const final = copy.stat.clone()
  if ((final.mode & LINKTO_MODE) !== 0) {
    const xattrs = await source.getxattr(ctx, { loc, name: '' })
    if (!xattrs.ok && xattrs.errno !== Errno.ENODATA) return xattrs
    if (xattrs.ok && lacksMode(copy.stat, found.stat, xattrs.dict))
      final.mode = final.type | originalPermissions(found.stat, xattrs.dict)
  }
  // The crash may have left the final mode on some replicas only, or unsynced.
  const set = await destination.setattr(ctx, { loc, stat: final, valid: SetAttr.MODE })
  if (!set.ok) return set
  const unsynced = await syncFile(volume.self, ctx, destination, inode)
  if (unsynced !== undefined) return unsynced
  const stat = found.stat.clone()
  stat.mode = stat.type | LINKTO_MODE
  const stubbed = await source.setattr(ctx, { loc, stat, valid: SetAttr.MODE })
  return stubbed.ok ? destination : stubbed
}
