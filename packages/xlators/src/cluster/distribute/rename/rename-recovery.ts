/**
 * Recovery of renames with an unknown outcome, by the client that has sent them. The caller got an
 * error and may find either file under the target's name, but never both, and neither while the
 * hashed subvolume is down.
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
import { settleEntry } from '../contested-entries.ts'
import type { ContestedEntry } from '../contested-mark.ts'
import { refreshLayout, repairName } from '../lookup.ts'
import { type Distribution, newInodeLoc } from '../volume.ts'

type RenameArgs = FopArgs['rename']

const POLL_MS = 1000
const POLL_MS_MAX = 10_000
/** About ten minutes. After a longer outage only a stored mark leads to the repair. */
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
  entries: readonly ContestedEntry[],
): void {
  for (const entry of entries) {
    const settle = async (): Promise<boolean> =>
      (await settleEntry(volume, ctx, entry, { wait: true })) === undefined
    watch(volume, settle, entry.modified === undefined ? volume.markUncertain(entry) : undefined)
  }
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

/** Gives a name its linkto file as soon as its hashed subvolume can store one. */
export function repairNameLater(volume: Distribution, ctx: Ctx, loc: Loc): void {
  watch(volume, () => isRepaired(volume, ctx, loc))
}

/** The same under the parent's newest layout, with a first attempt at once. */
export async function repairNameSoon(volume: Distribution, ctx: Ctx, loc: Loc): Promise<void> {
  const attempt = async (): Promise<boolean> => {
    const failed = loc.parent && (await refreshLayout(volume, ctx, loc.parent))
    return failed === undefined ? isRepaired(volume, ctx, loc) : isGone(failed)
  }
  if (!(await attempt())) watch(volume, attempt)
}

async function isRepaired(volume: Distribution, ctx: Ctx, loc: Loc): Promise<boolean> {
  const found = await repairName(volume, ctx, newInodeLoc(loc))
  if (!found.ok) return isGone(found)
  const hashed = volume.hashedChild(loc.parent, loc.name)
  return (await hashed?.lookup(ctx, { loc: newInodeLoc(loc) }))?.ok === true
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

/** The reverse of a rename. It moves no other file, and replaces none. */
export function renameBack({ oldloc, newloc }: FopArgs['rename']): FopArgs['rename'] {
  const { gfid, inode } = oldloc
  const locs = { oldloc: { ...newloc, gfid, inode }, newloc: newInodeLoc(oldloc) }
  return renameOnly({ ...locs, xdata: exclusiveXdata() }, gfid)
}
