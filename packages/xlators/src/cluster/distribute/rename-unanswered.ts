/**
 * Renames that were not answered. A subvolume that loses its bricks in the midst of one may have given the
 * file its new name, beside the file that had that name on another subvolume. Whoever asked was told of
 * the failure, and may find either; not both, and neither while the subvolume is away that settles it. When
 * the subvolumes answer again the name keeps what it leads to, and the other file goes back to its old name,
 * or, as the one that was replaced, away.
 */

import {
  type Ctx,
  delay,
  type Failure,
  type FopArgs,
  type Gfid,
  isOutcomeUnknown,
  type Loc,
  type Reply,
  type Subvolume,
} from '@ashlar/core'
import { parentLoc } from './directories.ts'
import { acquire } from './held-locks.ts'
import { isLinkto, linktoTarget, makeLinkto } from './linkto.ts'
import { lookupXdata } from './directory-view.ts'
import { namespaceLocks, namespaceOrder } from './locks.ts'
import { mendName } from './lookup.ts'
import type { Places } from './rename-check.ts'
import { type Distribution, internalCtx, isGone, newInodeLoc } from './volume.ts'

type RenameArgs = FopArgs['rename']

const LOOK_MS = 1000
const LOOK_MS_MAX = 10_000
/** About ten minutes: whoever is away for longer may leave both files. */
const LOOKS_MAX = 60

/** Why a name is still there, or may be: `open` when nobody knows. */
export interface Refusal {
  readonly failure: Failure
  readonly open: boolean
}

/** Whether a name has gone; who did not answer is asked. Undefined: it has. */
export async function refusalOf(
  ctx: Ctx,
  on: Subvolume,
  loc: Loc,
  removed: Reply<'unlink'> | undefined,
): Promise<Refusal | undefined> {
  if (removed === undefined || removed.ok || isGone(removed)) return undefined
  if (!isOutcomeUnknown(removed)) return { failure: removed, open: false }
  const there = await on.lookup(ctx, { loc: newInodeLoc(loc) })
  return isGone(there) ? undefined : { failure: removed, open: !there.ok }
}

/** Sees to both names, should two files have the new one. Nobody waits for it. */
export function settleLater(
  volume: Distribution,
  ctx: Ctx,
  args: RenameArgs,
  places: Places,
): void {
  const { sourceCached, targetCached, targetGfid } = places
  if (targetCached === undefined || targetCached === sourceCached || targetGfid === undefined)
    return
  const replaced = { on: targetCached, gfid: targetGfid }
  const look = () => isSettled(volume, internalCtx(ctx), args, { ...places, replaced })
  watch(volume, look, volume.leaveOpen(args.newloc))
}

/**
 * The same of a directory, of which some copies may have the new name, and the others the old one: looking up
 * either brings them together, and files in it are not to be seen until then. Nobody waits for it.
 */
export function gatherLater(
  volume: Distribution,
  ctx: Ctx,
  { oldloc, newloc }: Pick<RenameArgs, 'oldloc' | 'newloc'>,
): void {
  watch(volume, async () => {
    if (volume.childUp.includes(false)) return false
    // Copies were given the old name again wherever that could be done.
    const old = await mendName(volume, ctx, newInodeLoc(oldloc))
    if (!old.ok && !isGone(old)) return false
    const found = await mendName(volume, ctx, newInodeLoc(newloc))
    return found.ok || isGone(found)
  })
}

interface Unanswered extends Places {
  /** What had the new name before. */
  readonly replaced: { readonly on: Subvolume; readonly gfid: Gfid }
}

/** Looks until `isDone`, or for as long as anybody may expect; calls `ended` then. */
function watch(volume: Distribution, isDone: () => Promise<boolean>, ended?: () => void): void {
  const { signal } = volume.ended
  const look = async (): Promise<void> => {
    let wait = LOOK_MS
    for (let looks = 0; looks < LOOKS_MAX; looks++) {
      await delay(volume.self.env.clock, wait, signal)
      if (signal.aborted || (await isDone())) return
      wait = Math.min(2 * wait, LOOK_MS_MAX)
    }
  }
  look()
    .catch((bug: unknown) => {
      volume.self.env.log.critical('a rename was left as it is', { error: String(bug) })
    })
    .finally(ended)
}

/** Under the locks of the rename. False: it is to be looked at again. */
async function isSettled(
  volume: Distribution,
  root: Ctx,
  { oldloc, newloc }: RenameArgs,
  places: Unanswered,
): Promise<boolean> {
  const { sourceCached, sourceHashed, targetHashed, replaced } = places
  const requests = [
    { on: sourceHashed, loc: parentLoc(oldloc), name: oldloc.name },
    { on: targetHashed, loc: parentLoc(newloc), name: newloc.name },
  ]
    .sort(namespaceOrder)
    .flatMap(({ on, loc, name }) => namespaceLocks(on, loc, name))
  const locks = await acquire(volume, root, requests)
  if (!locks.ok) return false
  try {
    const look = (on: Subvolume, loc: Loc): Promise<Reply<'lookup'>> =>
      on.lookup(root, { loc: newInodeLoc(loc), xdata: lookupXdata(volume, undefined) })
    const [moved, before, old, hashed] = await Promise.all([
      look(sourceCached, newloc),
      look(replaced.on, newloc),
      look(sourceCached, oldloc),
      look(targetHashed, newloc),
    ])
    const holds = (reply: Reply<'lookup'>, gfid: Gfid): boolean =>
      reply.ok && reply.stat.gfid === gfid && !isLinkto(volume, reply.stat, reply.xdata)
    // A brick that has made the new name, or had it, may still be away.
    if (![moved, before, hashed].every(reply => reply.ok || isGone(reply))) return false
    const kept = holds(before, replaced.gfid)
    if (!hashed.ok) {
      // Removed meanwhile, or the way to it went with the rename: it is to be found, and is not ours to remove.
      if (before.ok && kept) {
        const { uid, gid } = before.stat
        const way = { on: targetHashed, to: replaced.on, owner: { uid, gid } }
        await makeLinkto(volume, root, { loc: newInodeLoc(newloc), gfid: replaced.gfid, ...way })
      }
      return !kept
    }
    const leadsTo = isLinkto(volume, hashed.stat, hashed.xdata)
      ? linktoTarget(volume, hashed.xdata)
      : targetHashed
    if (leadsTo === undefined) return false
    const unchanged = kept && leadsTo === replaced.on
    // The name may be that of a third file by now, which was renamed to it later.
    if (kept && !unchanged) {
      if (!holds(await look(leadsTo, newloc), hashed.stat.gfid)) return false
      const gone = await replaced.on.unlink(root, { loc: newInodeLoc(newloc), xflags: 0 })
      if (!isDone(gone)) return false
    }
    if (leadsTo === sourceCached) return true
    if (!holds(moved, oldloc.gfid)) return !unchanged
    if (holds(old, oldloc.gfid))
      return isDone(await sourceCached.unlink(root, { loc: newInodeLoc(newloc), xflags: 0 }))
    if (!isGone(old)) return old.ok
    const { gfid, inode } = oldloc
    const back = { oldloc: { ...newloc, gfid, inode }, newloc: newInodeLoc(oldloc) }
    return isDone(await sourceCached.rename(root, back))
  } finally {
    locks.release()
  }
}

function isDone(reply: Reply<'unlink' | 'rename'>): boolean {
  return reply.ok || isGone(reply)
}
