/**
 * The checks of a rename under its locks, before its first change: the source is unchanged, the
 * caller has permission, and which file has the target name now.
 *
 * A lookup shares the compound of its subvolume's locks if its result does not depend on a lock on
 * another subvolume.
 */

import {
  callFop,
  type Ctx,
  Dict,
  EMPTY_IATT,
  Errno,
  failure,
  type Failure,
  type FopArgs,
  type Iatt,
  type Inode,
  isExclusive,
  isGone,
  type Loc,
  type LookupReply,
  type RenameReply,
  type Reply,
  type Subvolume,
} from '@ashlar/core'
import { finishAbandoned } from '../migration/abandoned-migration.ts'
import { type ContestedEntry, contestedEntry } from '../contested-mark.ts'
import { parentLoc } from '../directories/directories.ts'
import { lookupXdata } from '../directories/directory-view.ts'
import type { HeldLocks, Work } from '../locks/held-locks.ts'
import { placementIn, rangeLookup } from '../directories/layout-check.ts'
import { isLinkto, linktoTarget } from '../linkto.ts'
import { lookup, mayBeMisplaced } from '../lookup.ts'
import { syncName } from '../name-sync.ts'
import { type Distribution, internalCtx, newInodeLoc } from '../volume.ts'

type RenameArgs = FopArgs['rename']

/** In the xdata of a failure: nothing was changed, and the rename may succeed with fresh places. */
export const STALE_PLACES = 'dht.rename.stale-places'

export function stalePlaces(errno: Errno): Failure {
  return failure(errno, new Dict().setInt(STALE_PLACES, 1))
}

/** The hashed and cached subvolumes of both names. */
export interface Places {
  readonly sourceCached: Subvolume
  readonly sourceHashed: Subvolume
  readonly targetCached: Subvolume | undefined
  readonly targetHashed: Subvolume
  /** The file that has the target name now. */
  readonly target?: Iatt
  /** Its linkto files need the same owner, to be renamed in a sticky directory. */
  readonly source?: Iatt
  /** The target name does not exist on its hashed subvolume, not even as a linkto file. */
  readonly free?: boolean
}

/** The lookups and permission checks of one rename, sent with its locks or after them. */
export class RenameChecks {
  readonly #ctx: Ctx
  readonly #source: Work
  readonly #target: Work
  readonly #range: Work
  readonly #rights: readonly Work[]
  /** The target name with a fresh inode, so that its lookup changes no cached state. */
  readonly target: Loc
  /** The checks that can share a compound with the locks. */
  readonly early: readonly Work[]

  constructor(volume: Distribution, ctx: Ctx, args: RenameArgs, places: Places) {
    this.#ctx = ctx
    this.target = newInodeLoc(args.newloc)
    const root = internalCtx(ctx)
    const xdata = lookupXdata(volume, undefined)
    const { sourceCached, sourceHashed, targetHashed } = places
    const there = places.targetCached ?? targetHashed
    this.#source = {
      on: sourceCached,
      step: { fop: 'lookup', args: { loc: args.oldloc, xdata }, ctx: root },
    }
    this.#target = {
      on: there,
      step: { fop: 'lookup', args: { loc: this.target, xdata }, ctx: root },
    }
    const directory = args.newloc.parent as Inode
    this.#range = { on: targetHashed, step: { ...rangeLookup(volume, directory), ctx: root } }
    this.#rights = isPrivileged(ctx)
      ? []
      : [access(sourceHashed, args.oldloc), access(targetHashed, args.newloc)]
    // The target's lookup comes last: it fails for a free name, and that ends the compound.
    this.early = [
      this.#range,
      ...this.#rights,
      ...(sourceCached === sourceHashed ? [this.#source] : []),
      ...(there === targetHashed ? [this.#target] : []),
    ]
  }

  /** Returns the replies, and sends the checks that did not run with the locks. */
  async answers(locks: HeldLocks): Promise<{
    source: Reply<'lookup'>
    there: Reply<'lookup'>
    range: Reply<'lookup'>
    forbidden: Failure | undefined
  }> {
    const rights = await Promise.all(this.#rights.map(work => this.#answer(locks, work, 'access')))
    const [source, there, range] = await Promise.all([
      this.#answer(locks, this.#source, 'lookup'),
      this.#answer(locks, this.#target, 'lookup'),
      this.#answer(locks, this.#range, 'lookup'),
    ])
    return {
      source,
      there,
      range,
      forbidden: rights.find(reply => !reply.ok) as Failure | undefined,
    }
  }

  async #answer<F extends 'lookup' | 'access'>(
    locks: HeldLocks,
    work: Work,
    fop: F,
  ): Promise<Reply<F>> {
    const early = locks.reply(work, fop)
    if (early !== undefined) return early
    const { on, step } = work
    return callFop(on, fop, step.ctx ?? this.#ctx, step.args as FopArgs[F])
  }
}

/** Root and internal processes bypass permission checks. */
function isPrivileged(ctx: Ctx): boolean {
  return ctx.uid === 0 || ctx.pid < 0
}

const WRITE_AND_ENTER = 3

/** The brick checks the caller's access to the entry's directory. */
function access(on: Subvolume, entry: Loc): Work {
  return { on, step: { fop: 'access', args: { loc: parentLoc(entry), mask: WRITE_AND_ENTER } } }
}

/**
 * Returns the current places, or the result of a rename that needs no change or must fail. `contested`: an
 * earlier rename was interrupted, and the caller must settle that entry first.
 */
export async function settle(
  volume: Distribution,
  ctx: Ctx,
  args: RenameArgs,
  places: Places,
  asked: { checks: RenameChecks; locks: HeldLocks },
): Promise<Places | { same: LookupReply } | { contested: ContestedEntry } | Failure> {
  const { target } = asked.checks
  const { source, there, range, forbidden } = await asked.checks.answers(asked.locks)
  // Rebalance may have migrated the source, or changed the layout of the target's directory.
  if (!source.ok) return isGone(source) ? stalePlaces(source.errno) : source
  if (isLinkto(volume, source.stat, source.xdata)) return stalePlaces(Errno.EBUSY)
  const placement = placementIn(volume, args.newloc.name, places.targetHashed, range)
  if (placement !== 'current') return placement === 'outdated' ? stalePlaces(Errno.EIO) : placement
  if (source.stat.gfid !== args.oldloc.gfid) return failure(Errno.ESTALE)
  const file = { inode: args.oldloc.inode, source: places.sourceCached }
  const moved = await finishAbandoned(volume, ctx, file, source)
  if (moved !== undefined) return 'ok' in moved ? moved : stalePlaces(Errno.EBUSY)
  const settled: Places = { ...places, source: source.stat }
  if (forbidden !== undefined) return forbidden
  if (isStickyProtected(ctx, source) || (there.ok && isStickyProtected(ctx, there)))
    return failure(Errno.EPERM)
  const contested =
    contestedEntry(volume, places.sourceCached, source.stat, source.xdata) ??
    (there.ok
      ? contestedEntry(volume, places.targetCached ?? places.targetHashed, there.stat, there.xdata)
      : undefined)
  if (contested !== undefined) return { contested }
  // The guard keeps a heal in these lookups from waiting for the rename's own locks.
  const root = asked.locks.guard(internalCtx(ctx))
  if (!there.ok) {
    if (there.errno !== Errno.ENOENT) return there
    // Another file may have taken the name on its hashed subvolume.
    if (places.targetCached !== undefined && places.targetCached !== places.targetHashed)
      return followTarget(volume, root, args, target, settled)
    const free = { ...settled, targetCached: undefined, free: true }
    if (!mayBeMisplaced(volume, args.newloc)) return free
    // Under a new layout the target may have no linkto file yet. The rename would hide it instead of replacing it.
    const found = await followTarget(volume, root, args, target, { ...free, free: false })
    return 'ok' in found || found.target !== undefined ? found : free
  }
  if (there.stat.isDirectory) return overDirectory(args)
  if (there.stat.gfid === args.oldloc.gfid && (await isSameFile(volume, root, target, args))) {
    return { same: source }
  }
  if (!isLinkto(volume, there.stat, there.xdata)) {
    const targetCached = places.targetCached ?? places.targetHashed
    // Otherwise the caller retries with the target's migration lock.
    if (places.targetCached !== undefined && there.stat.gfid === args.newloc.inode.gfid) {
      const replaced = { inode: args.newloc.inode, source: targetCached }
      const left = await finishAbandoned(volume, ctx, replaced, there)
      if (left !== undefined) return 'ok' in left ? left : stalePlaces(Errno.EBUSY)
    }
    return { ...settled, targetCached, target: there.stat }
  }
  const targetCached = linktoTarget(volume, there.xdata)
  return followTarget(volume, root, args, target, { ...settled, targetCached })
}

/**
 * True if the target is a hard link of the source, and not a stale linkto file of an earlier
 * rename.
 */
async function isSameFile(
  volume: Distribution,
  ctx: Ctx,
  target: Loc,
  args: RenameArgs,
): Promise<boolean> {
  const reply = await lookup(volume, ctx, {
    loc: { ...target, inode: target.inode.table.create() },
    xdata: lookupXdata(volume, undefined),
  })
  return reply.ok && reply.stat.gfid === args.oldloc.gfid
}

/** The reply for two links of one file: the rename does nothing, and both stay. */
export function unchanged(source: LookupReply): RenameReply {
  return {
    ok: true,
    stat: source.stat,
    preoldparent: EMPTY_IATT.clone(),
    postoldparent: EMPTY_IATT.clone(),
    prenewparent: EMPTY_IATT.clone(),
    postnewparent: EMPTY_IATT.clone(),
  }
}

const S_ISVTX = 0o1000

/**
 * True for an entry in a sticky directory where the caller owns neither. Distribute checks this
 * itself, because it runs some steps of a rename as root.
 */
function isStickyProtected(ctx: Ctx, found: LookupReply): boolean {
  if (isPrivileged(ctx)) return false
  const { stat, postparent } = found
  return (postparent.mode & S_ISVTX) !== 0 && postparent.uid !== ctx.uid && stat.uid !== ctx.uid
}

function overDirectory(args: RenameArgs): Failure {
  return failure(isExclusive(args) ? Errno.EEXIST : Errno.EISDIR)
}

/** The target is a linkto file or has moved: a full lookup finds its data file. */
async function followTarget(
  volume: Distribution,
  ctx: Ctx,
  args: RenameArgs,
  target: Loc,
  places: Places,
): Promise<Places | Failure> {
  const reply = await lookup(volume, ctx, { loc: target, xdata: lookupXdata(volume, undefined) })
  if (!reply.ok) {
    if (reply.errno !== Errno.ENOENT) return reply
    // The rename can replace a linkto file whose unlink has not synced the data file's removal yet.
    const unsynced =
      places.targetCached && (await syncName(volume, ctx, places.targetCached, target))
    return unsynced ?? { ...places, targetCached: undefined }
  }
  if (reply.stat.isDirectory) return overDirectory(args)
  const targetCached = volume.states.get(target.inode)?.cached
  return { ...places, targetCached, target: reply.stat }
}
