/**
 * Recovery of renames with an unknown outcome. A subvolume that disconnects during a rename may
 * have given the source the target name, while the old target still has it on another subvolume.
 * The caller got an error and may find either file under the name, but never both, and neither
 * while the hashed subvolume is down. Once the subvolumes are back, the name keeps the file to
 * which the hashed subvolume leads. If that is the old target, the source gets its old name back;
 * otherwise the old target is deleted.
 */

import {
  Backoff,
  type Ctx,
  Dict,
  delay,
  exclusiveXdata,
  type Failure,
  type FopArgs,
  type Gfid,
  isGone,
  isOutcomeUnknown,
  type Loc,
  onBug,
  renameOnly,
  type Reply,
  type Subvolume,
  UNLINK_GFID,
} from '@ashlar/core'
import { parentLoc } from './directories.ts'
import { acquire } from './held-locks.ts'
import { isLinkto, linktoTarget, makeLinkto } from './linkto.ts'
import { lookupXdata } from './directory-view.ts'
import { namespaceLocks, namespaceOrder } from './locks.ts'
import { repairName } from './lookup.ts'
import type { Places } from './rename-check.ts'
import { type Distribution, internalCtx, newInodeLoc } from './volume.ts'

type RenameArgs = FopArgs['rename']

const POLL_MS = 1000
const POLL_MS_MAX = 10_000
/** About ten minutes. A longer outage can leave both files. */
const ATTEMPTS_MAX = 60

/** A failed step of a rename. `open`: its outcome is unknown. */
export interface FailedStep {
  readonly failure: Failure
  readonly open: boolean
}

/** The unlink of a name, if it still leads to `gfid`. A delayed request can arrive after the locks are lost. */
export function unlinkOnly(loc: Loc, gfid: Gfid | undefined, given?: Dict): FopArgs['unlink'] {
  const xdata =
    gfid === undefined ? given : (given?.clone() ?? new Dict()).setGfid(UNLINK_GFID, gfid)
  return { loc, xflags: 0, xdata }
}

/**
 * Returns undefined if the unlink has removed the name. After an unknown outcome a lookup decides.
 */
export async function failedUnlink(
  ctx: Ctx,
  on: Subvolume,
  loc: Loc,
  removed: Reply<'unlink'> | undefined,
): Promise<FailedStep | undefined> {
  if (removed === undefined || removed.ok || isGone(removed)) return undefined
  if (!isOutcomeUnknown('unlink', removed)) return { failure: removed, open: false }
  const there = await on.lookup(ctx, { loc: newInodeLoc(loc) })
  return isGone(there) ? undefined : { failure: removed, open: !there.ok }
}

/**
 * Starts the asynchronous recovery of a rename that may have left two files under the target name.
 */
export function recoverLater(
  volume: Distribution,
  ctx: Ctx,
  args: RenameArgs,
  places: Places,
): void {
  const { sourceCached, targetCached, targetGfid } = places
  if (targetCached === undefined || targetCached === sourceCached || targetGfid === undefined)
    return
  const replaced = { on: targetCached, gfid: targetGfid }
  const look = () => tryRecovery(volume, internalCtx(ctx), args, { ...places, replaced })
  watch(volume, look, volume.markUncertain(args.newloc))
}

/**
 * Starts the asynchronous recovery of a directory that may have the new name on some subvolumes and
 * the old name on others. A lookup of either name heals it; until then some of its files are
 * invisible.
 */
export function healDirectoryLater(
  volume: Distribution,
  ctx: Ctx,
  { oldloc, newloc }: Pick<RenameArgs, 'oldloc' | 'newloc'>,
): void {
  watch(volume, async () => {
    if (volume.childUp.includes(false)) return false
    // The rollback has restored the old name wherever it could.
    const old = await repairName(volume, ctx, newInodeLoc(oldloc))
    if (!old.ok && !isGone(old)) return false
    const found = await repairName(volume, ctx, newInodeLoc(newloc))
    return found.ok || isGone(found)
  })
}

interface Unanswered extends Places {
  /** The file that had the target name before. */
  readonly replaced: { readonly on: Subvolume; readonly gfid: Gfid }
}

/** Polls `isDone` with backoff until it is true or the attempts run out, and then calls `ended`. */
function watch(volume: Distribution, isDone: () => Promise<boolean>, ended?: () => void): void {
  const { signal } = volume.ended
  const look = async (): Promise<void> => {
    const backoff = new Backoff(POLL_MS, POLL_MS_MAX)
    for (let attempts = 0; attempts < ATTEMPTS_MAX; attempts++) {
      await delay(volume.self.env.clock, backoff.next(), signal)
      if (signal.aborted || (await isDone())) return
    }
  }
  look().catch(onBug(volume.self.env, 'the recovery of a rename')).finally(ended)
}

/**
 * One attempt at recovery, under the rename's namespace locks. Returns false if it must be retried.
 */
async function tryRecovery(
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
  const guarded = locks.guard(root)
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
    // A brick that has or had the target name may still be down.
    if (![moved, before, hashed].every(reply => reply.ok || isGone(reply))) return false
    const kept = holds(before, replaced.gfid)
    if (!hashed.ok) {
      // The name was deleted meanwhile, or the rename removed its linkto file. A surviving old
      // target must stay reachable.
      if (before.ok && kept) {
        const { uid, gid } = before.stat
        const way = { on: targetHashed, to: replaced.on, owner: { uid, gid } }
        await makeLinkto(volume, guarded, { loc: newInodeLoc(newloc), gfid: replaced.gfid, ...way })
      }
      return !kept
    }
    const leadsTo = isLinkto(volume, hashed.stat, hashed.xdata)
      ? linktoTarget(volume, hashed.xdata)
      : targetHashed
    if (leadsTo === undefined) return false
    const unchanged = kept && leadsTo === replaced.on
    // A later rename may have given the name to a third file.
    if (kept && !unchanged) {
      if (!holds(await look(leadsTo, newloc), hashed.stat.gfid)) return false
      const gone = await replaced.on.unlink(guarded, unlinkOnly(newInodeLoc(newloc), replaced.gfid))
      if (!isDone(gone)) return false
    }
    if (leadsTo === sourceCached) return true
    if (!holds(moved, oldloc.gfid)) return !unchanged
    if (holds(old, oldloc.gfid))
      return isDone(
        await sourceCached.unlink(guarded, unlinkOnly(newInodeLoc(newloc), oldloc.gfid)),
      )
    if (!isGone(old)) return old.ok
    return isDone(await sourceCached.rename(guarded, renameBack({ oldloc, newloc })))
  } finally {
    locks.release()
  }
}

function isDone(reply: Reply<'unlink' | 'rename'>): boolean {
  return reply.ok || isGone(reply)
}

/** The reverse of a rename. It moves no other file, and replaces none. */
export function renameBack({ oldloc, newloc }: FopArgs['rename']): FopArgs['rename'] {
  const { gfid, inode } = oldloc
  const locs = { oldloc: { ...newloc, gfid, inode }, newloc: newInodeLoc(oldloc) }
  return renameOnly({ ...locs, xdata: exclusiveXdata() }, gfid)
}
