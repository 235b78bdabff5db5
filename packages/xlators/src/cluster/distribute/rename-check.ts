/**
 * What is settled under the locks of a rename, before its first change: the source is still what and
 * where it was, the caller may make the rename at all, and what has the new name now.
 *
 * Each lookup goes with the locks of its subvolume when no lock on another one protects what it sees.
 */

import {
  callFop,
  type Ctx,
  Dict,
  EMPTY_IATT,
  Errno,
  failure,
  isExclusive,
  type Failure,
  type FopArgs,
  type Gfid,
  type Inode,
  type Loc,
  type LookupReply,
  type RenameReply,
  type Reply,
  type Subvolume,
} from '@ashlar/core'
import { parentLoc } from './directories.ts'
import { lookupXdata } from './directory-view.ts'
import type { HeldLocks, Work } from './held-locks.ts'
import { hashesElsewhere, rangeLookup } from './layout-check.ts'
import { isLinkto } from './linkto.ts'
import { lookup } from './lookup.ts'
import { type Distribution, internalCtx, isGone, newInodeLoc } from './volume.ts'

type RenameArgs = FopArgs['rename']

/** In the xdata of a failure: nothing was changed, and the rename may succeed with fresh places. */
export const STALE_PLACES = 'dht.rename.stale-places'

export function stalePlaces(errno: Errno): Failure {
  return failure(errno, new Dict().setInt(STALE_PLACES, 1))
}

/** Where both names hash, and where their data lies. */
export interface Places {
  readonly sourceCached: Subvolume
  readonly sourceHashed: Subvolume
  readonly targetCached: Subvolume | undefined
  readonly targetHashed: Subvolume
  /** What has the new name now. */
  readonly targetGfid?: Gfid
  /** The source's: linkto files are its too, or a sticky directory would not let them move. */
  readonly owner?: { readonly uid: number; readonly gid: number }
  /** Nothing at all has the new name where it hashes. */
  readonly free?: boolean
}

/** The questions of one rename, asked early or late. */
export class Questions {
  readonly #ctx: Ctx
  readonly #source: Work
  readonly #target: Work
  readonly #range: Work
  readonly #rights: readonly Work[]
  /** The target's name with an inode of its own: looking it up changes nothing that is known. */
  readonly target: Loc
  /** What may be asked together with the locks. */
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
    this.#rights = isFree(ctx)
      ? []
      : [access(sourceHashed, args.oldloc), access(targetHashed, args.newloc)]
    // Names that are free fail: nothing stands behind the target's lookup.
    this.early = [
      this.#range,
      ...this.#rights,
      ...(sourceCached === sourceHashed ? [this.#source] : []),
      ...(there === targetHashed ? [this.#target] : []),
    ]
  }

  /** The answers; what was not answered with the locks is asked now. */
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

/** Root and the processes of the pool may do anything. */
function isFree(ctx: Ctx): boolean {
  return ctx.uid === 0 || ctx.pid < 0
}

const WRITE_AND_ENTER = 3

/** Bricks judge the rights to both directories. */
function access(on: Subvolume, entry: Loc): Work {
  return { on, step: { fop: 'access', args: { loc: parentLoc(entry), mask: WRITE_AND_ENTER } } }
}

/** The places as they are, or what the rename comes to without being made. */
export async function settle(
  volume: Distribution,
  ctx: Ctx,
  args: RenameArgs,
  places: Places,
  asked: { questions: Questions; locks: HeldLocks },
): Promise<Places | { same: LookupReply } | Failure> {
  const { target } = asked.questions
  const { source, there, range, forbidden } = await asked.questions.answers(asked.locks)
  // Rebalance may have migrated the source, or changed the layout of the target's directory.
  if (!source.ok) return isGone(source) ? stalePlaces(source.errno) : source
  if (isLinkto(volume, source.stat, source.xdata)) return stalePlaces(Errno.EBUSY)
  if (hashesElsewhere(volume, args.newloc.name, places.targetHashed, range))
    return stalePlaces(Errno.EIO)
  if (source.stat.gfid !== args.oldloc.gfid) return failure(Errno.ESTALE)
  const { uid, gid } = source.stat
  const settled: Places = { ...places, owner: { uid, gid } }
  if (forbidden !== undefined) return forbidden
  if (isGuarded(ctx, source) || (there.ok && isGuarded(ctx, there))) return failure(Errno.EPERM)
  const root = internalCtx(ctx)
  if (!there.ok) {
    if (there.errno !== Errno.ENOENT) return there
    // Another file may have the name by now, where it hashes.
    return places.targetCached === undefined || places.targetCached === places.targetHashed
      ? { ...settled, targetCached: undefined, free: true }
      : followTarget(volume, root, args, target, settled)
  }
  if (there.stat.isDirectory) return overDirectory(args)
  if (there.stat.gfid === args.oldloc.gfid && (await isSameFile(volume, root, target, args))) {
    return { same: source }
  }
  if (!isLinkto(volume, there.stat, there.xdata)) {
    const targetCached = places.targetCached ?? places.targetHashed
    return { ...settled, targetCached, targetGfid: there.stat.gfid }
  }
  return followTarget(volume, root, args, target, settled)
}

/**
 * True when the new name is another name of the file itself, and not a linkto file that an earlier
 * rename has left behind.
 */
async function isSameFile(
  volume: Distribution,
  ctx: Ctx,
  target: Loc,
  args: RenameArgs,
): Promise<boolean> {
  const reply = await lookup(volume, ctx, {
    loc: { ...target, inode: target.inode.table.create() },
  })
  return reply.ok && reply.stat.gfid === args.oldloc.gfid
}

/** Two names of one file: nothing is to be done, and both stay. */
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
 * A name in a sticky directory that is neither the caller's file nor in the caller's directory. It
 * is judged here, as a rename takes several steps, some of them by ourselves.
 */
function isGuarded(ctx: Ctx, found: LookupReply): boolean {
  if (isFree(ctx)) return false
  const { stat, postparent } = found
  return (postparent.mode & S_ISVTX) !== 0 && postparent.uid !== ctx.uid && stat.uid !== ctx.uid
}

function overDirectory(args: RenameArgs): Failure {
  return failure(isExclusive(args) ? Errno.EEXIST : Errno.EISDIR)
}

/** The target's name leads to a linkto file: its data is wherever a whole lookup finds it. */
async function followTarget(
  volume: Distribution,
  ctx: Ctx,
  args: RenameArgs,
  target: Loc,
  places: Places,
): Promise<Places | Failure> {
  const reply = await lookup(volume, ctx, { loc: target })
  if (!reply.ok)
    return reply.errno === Errno.ENOENT ? { ...places, targetCached: undefined } : reply
  if (reply.stat.isDirectory) return overDirectory(args)
  const targetCached = volume.states.get(target.inode)?.cached
  return { ...places, targetCached, targetGfid: reply.stat.gfid }
}
