/**
 * The steps of a file's rename, under its locks.
 *
 *   SC, SH  the source's cached and hashed subvolumes; DC, DH those of the target
 *
 *   SC = DH     rename on SC
 *   SC = DC     rename on SC, linkto file on DH
 *   no target   linkto file on DH, rename on SC
 *   otherwise   link the target name on SC, rename a linkto file over it on DH, unlink the old name
 *
 * While two files have the target's name, they are marked (rename-marks.ts).
 *
 * A step is synced before a step on another subvolume depends on it. Otherwise a power failure of one
 * server could leave the name with neither file, or with both. A rename within one subvolume syncs nothing.
 */

import {
  assert,
  type Ctx,
  Dict,
  EMPTY_IATT,
  Errno,
  failure,
  type Failure,
  type FopArgs,
  isExclusive,
  isGone,
  isOutcomeUnknown,
  type Loc,
  renameOnly,
  type RenameReply,
  type Reply,
  type Subvolume,
  unguarded,
} from '@ashlar/core'
import { lookupName } from '../contested-entries.ts'
import { contestedEntry, isSameName } from '../contested-mark.ts'
import type { HeldLocks } from '../locks/held-locks.ts'
import { makeLinkto, removeLinkto } from '../linkto.ts'
import { syncName } from '../name-sync.ts'
import type { Places } from './rename-check.ts'
import { RenameMarks } from './rename-marks.ts'
import { restoreSourceLinkto, rollBackLink, rollBackRename } from './rename-undo.ts'
import { tidy } from './directory-progress.ts'
import {
  type FailedStep,
  failedUnlink,
  recoverLater,
  repairNameLater,
  unlinkOnly,
} from './rename-recovery.ts'
import { type Distribution, internalCtx, newInodeLoc } from '../volume.ts'

type RenameArgs = FopArgs['rename']

/** One step. If it fails, no later one runs. */
interface Step {
  readonly run: () => Promise<Failure | FailedStep | undefined>
  /**
   * Rolls the earlier steps back after this one has certainly failed, and returns true if both files
   * are as they were. Without it, or otherwise, the rename is recovered in the background.
   */
  readonly rollBack?: () => boolean | Promise<boolean>
  /** Runs last after any failure of this step. */
  readonly cleanUp?: (isRolledBack: boolean) => Promise<unknown>
}

const NOTHING_CHANGED = (): boolean => true

export async function renameLocked(
  volume: Distribution,
  ctx: Ctx,
  args: RenameArgs,
  places: Places,
  locks: HeldLocks,
): Promise<Reply<'rename'>> {
  const { sourceCached, sourceHashed, targetCached = sourceCached, targetHashed } = places
  if ([sourceHashed, targetCached, targetHashed].every(each => each === sourceCached))
    return tidy(await locks.finish<'rename'>(ctx, sourceCached, { fop: 'rename', args }))
  const rename = new Rename(volume, ctx, args, places)
  if (sourceCached === targetHashed || sourceCached === places.targetCached)
    return rename.run(rename.inPlace())
  if (places.free === true) {
    const failed = await rename.reserveTarget()
    if (failed === undefined) return rename.run(rename.behindLinkto(locks))
    // Otherwise another client has created the target meanwhile.
    if (failed.errno !== Errno.EEXIST) return failed
    if (isExclusive(args)) return failure(Errno.EEXIST)
  }
  return rename.run(rename.byLink())
}

class Rename {
  readonly #volume: Distribution
  readonly #ctx: Ctx
  readonly #root: Ctx
  readonly #args: RenameArgs
  readonly #places: Places
  readonly #marks: RenameMarks
  #reply: RenameReply | undefined

  constructor(volume: Distribution, ctx: Ctx, args: RenameArgs, places: Places) {
    this.#volume = volume
    this.#ctx = ctx
    this.#root = internalCtx(ctx)
    // A subvolume may lack the lock of the source's name. A late request must not move another client's file there.
    this.#args = renameOnly(args, args.oldloc.gfid)
    this.#places = places
    this.#marks = new RenameMarks(volume, ctx, args, places)
  }

  async run(steps: readonly Step[]): Promise<Reply<'rename'>> {
    for (const { run, rollBack, cleanUp } of steps) {
      const result = await run()
      if (result === undefined) continue
      const failed = 'ok' in result ? { failure: result, open: false } : result
      const isRolledBack = !failed.open && (await rollBack?.()) === true
      await cleanUp?.(isRolledBack)
      const left = this.#marks.entries.filter(each => !isRolledBack || each.modified !== undefined)
      recoverLater(this.#volume, unguarded(this.#ctx), left)
      return failed.failure
    }
    // The target lives on under other names. If this fails, their next lookup removes the mark.
    if ((this.#places.target?.nlink ?? 0) > 1) await this.#marks.unmark('target')
    assert(this.#reply !== undefined, 'one step of a rename provides its reply')
    return tidy(this.#reply)
  }

  /**
   * The target's linkto file is replaced last, so that a failed rename leaves it intact. Its
   * successor is created first: a full brick could not do that later, and no lookup would find the file.
   */
  inPlace(): Step[] {
    const [volume, ctx, root, args, places] = this.#parts
    const { sourceCached, sourceHashed, targetHashed } = places
    const prepares = targetHashed !== sourceCached && targetHashed !== sourceHashed
    const cleanUp = async (): Promise<unknown> =>
      prepares && removeLinkto(ctx, args.oldloc, targetHashed)
    const finish = async (): Promise<Failure | undefined> => {
      const oldName = await this.#oldName()
      if (oldName === 'kept') {
        await cleanUp()
        return this.#sync(separateTarget(places), args.newloc)
      }
      const [unsynced] = await Promise.all([
        this.#sync(separateTarget(places), args.newloc),
        targetHashed === sourceCached ? undefined : redirectTarget(volume, root, args, places),
        oldName === 'gone' && sourceHashed !== targetHashed
          ? dropSourceLinkto(ctx, args, places)
          : undefined,
      ])
      return unsynced
    }
    return [
      {
        run: async () => (prepares ? forceLinkto(volume, root, args.oldloc, places) : undefined),
        rollBack: NOTHING_CHANGED,
      },
      { run: () => this.#marks.markTarget(separateTarget(places)), rollBack: NOTHING_CHANGED },
      {
        run: async () => failureOf('rename', this.#keep(await sourceCached.rename(ctx, args))),
        rollBack: NOTHING_CHANGED,
        cleanUp,
      },
      { run: () => this.#sync(sourceCached, args.newloc), cleanUp },
      {
        run: () => dropTarget(root, args, places),
        rollBack: async () =>
          (await this.#marks.keepTarget()) && rollBackRename(volume, root, args, places),
        cleanUp,
      },
      { run: finish },
    ]
  }

  /**
   * A link takes no lock on its name. If one has just given the source the target name, the brick's rename has
   * done nothing. The link count need not have risen, because the link can precede the check of the source.
   */
  async #oldName(): Promise<'kept' | 'gone' | 'unknown'> {
    const [volume, , root, { oldloc }, { sourceCached }] = this.#parts
    if ((this.#reply?.stat.nlink ?? 0) < 2) return 'gone'
    const found = await lookupName(volume, root, sourceCached, oldloc)
    if (!found.ok) return isGone(found) ? 'gone' : 'unknown'
    return found.stat.gfid === oldloc.gfid ? 'kept' : 'gone'
  }

  /** Creates the linkto file of a free target, which needs no atomic replacement. */
  reserveTarget(): Promise<Failure | undefined> {
    const [volume, ctx, , { oldloc, newloc }, { sourceCached, targetHashed, source: owner }] =
      this.#parts
    const loc = { ...newloc, inode: oldloc.inode }
    const request = { loc, gfid: oldloc.gfid, on: targetHashed, to: sourceCached }
    return makeLinkto(volume, ctx, owner === undefined ? request : { ...request, owner })
  }

  /** After `reserveTarget`. No failure needs a recovery: the next lookup removes a stale linkto file. */
  behindLinkto(locks: HeldLocks): Step[] {
    const [, ctx, , args, { sourceCached, sourceHashed, targetHashed }] = this.#parts
    const rename = async (): Promise<Failure | undefined> => {
      const failed = this.#keep(
        sourceHashed === sourceCached
          ? await locks.finish<'rename'>(ctx, sourceCached, { fop: 'rename', args })
          : await sourceCached.rename(ctx, args),
      )
      // After an unknown outcome the file may have the target name, and needs its linkto file.
      if (failed !== undefined && !isOutcomeUnknown('rename', failed)) await release()
      return failed
    }
    const release = (): Promise<unknown> => removeLinkto(ctx, args.newloc, targetHashed)
    const dropOldLinkto = async (): Promise<undefined> => {
      if ((await this.#oldName()) === 'gone') await removeLinkto(ctx, args.oldloc, sourceHashed)
    }
    const steps: Step[] = [
      { run: () => this.#sync(targetHashed, args.newloc), cleanUp: release },
      { run: rename },
    ]
    if (sourceHashed !== sourceCached)
      steps.push({ run: () => this.#sync(sourceCached, args.newloc) }, { run: dropOldLinkto })
    return steps.map(step => ({ ...step, rollBack: NOTHING_CHANGED }))
  }

  /** The order keeps the data reachable under a name at every step. */
  byLink(): Step[] {
    const [volume, ctx, root, args, places] = this.#parts
    const { oldloc, newloc, xdata } = args
    const { sourceCached, sourceHashed, targetHashed } = places
    const prepares = targetHashed !== sourceHashed
    const cleanUp = async (): Promise<unknown> =>
      prepares && removeLinkto(ctx, oldloc, targetHashed)
    const keepOldName = async (): Promise<void> => {
      if (!(await restoreSourceLinkto(volume, root, oldloc, places)))
        repairNameLater(volume, unguarded(root), oldloc)
    }
    const unlinkTarget = async (): Promise<boolean> =>
      (await sourceCached.unlink(root, unlinkOnly(newloc, oldloc.gfid))).ok
    const mark = async (): Promise<Failure | undefined> => {
      const [source, target] = await Promise.all([
        this.#marks.markSource(),
        this.#marks.markTarget(separateTarget(places)),
      ])
      return source ?? target
    }
    let moved: RenameReply | undefined
    const move = async (): Promise<FailedStep | undefined> => {
      const reply = await moveLinkto(volume, ctx, args, places, this.#marks)
      if (reply?.ok === false) return failureOf('rename', reply)
      moved = reply
      return undefined
    }
    const unlinkOldName = async (): Promise<FailedStep | undefined> => {
      const removed = await sourceCached.unlink(ctx, unlinkOnly(oldloc, oldloc.gfid, xdata))
      const linked = this.#reply as RenameReply
      if (removed.ok) linked.stat.nlink -= 1
      const old = removed.ok && {
        preoldparent: removed.preparent,
        postoldparent: removed.postparent,
      }
      this.#reply = { ...linked, ...old, ...moved, stat: linked.stat }
      return failedUnlink(root, sourceCached, oldloc, removed)
    }
    // An old name that came back would be a hard link, through which its next writer changes the target.
    const finish = async (): Promise<Failure | undefined> => {
      const [one, other] = await Promise.all([
        this.#sync(sourceCached, oldloc),
        this.#sync(separateTarget(places), newloc),
      ])
      if (one !== undefined || other !== undefined) return one ?? other
      await dropSourceLinkto(ctx, args, places)
      volume.states.set(oldloc.inode, { cached: sourceCached })
      return undefined
    }
    return [
      {
        run: async () => (prepares ? forceLinkto(volume, ctx, oldloc, places) : undefined),
        rollBack: NOTHING_CHANGED,
      },
      { run: mark, rollBack: NOTHING_CHANGED, cleanUp },
      { run: () => this.#link(), rollBack: NOTHING_CHANGED, cleanUp },
      { run: () => this.#sync(sourceCached, newloc), rollBack: unlinkTarget, cleanUp },
      // After an unknown outcome the old target may be gone, and the link is then the only file with the name.
      { run: move, rollBack: unlinkTarget, cleanUp: prepares ? cleanUp : keepOldName },
      { run: () => this.#sync(targetHashed, newloc), cleanUp: keepOldName },
      { run: () => this.#marks.unmark('source'), cleanUp: keepOldName },
      {
        run: unlinkOldName,
        rollBack: async () =>
          (await this.#marks.keepTarget()) && rollBackLink(volume, root, args, places, false),
        // The file now has both names; the old target must not remain under one of them.
        cleanUp: async isRolledBack =>
          isRolledBack || Promise.all([keepOldName(), dropTarget(root, args, places)]),
      },
      {
        run: () => dropTarget(root, args, places),
        rollBack: async () =>
          (await this.#marks.keepTarget()) && rollBackLink(volume, root, args, places, true),
        cleanUp: async isRolledBack => isRolledBack || keepOldName(),
      },
      { run: finish },
    ]
  }

  /** Links the target name on the source's cached subvolume. */
  async #link(): Promise<FailedStep | undefined> {
    const [, , root, { oldloc, newloc }, { sourceCached }] = this.#parts
    const xdata = new Dict()
      .setString('glusters.marker.dont-account', 'yes')
      .setString('changelog.rename-op', 'yes')
      .setString('force-replace', 'yes')
    let linked = await sourceCached.link(root, { oldloc, newloc, xdata })
    const taken = !linked.ok && linked.errno === Errno.EEXIST
    if (taken && (await this.#dropHidden()))
      linked = await sourceCached.link(root, { oldloc, newloc, xdata })
    if (!linked.ok) return failureOf('link', linked)
    this.#reply = {
      ok: true,
      stat: linked.stat,
      preoldparent: EMPTY_IATT.clone(),
      postoldparent: EMPTY_IATT.clone(),
      prenewparent: linked.preparent,
      postnewparent: linked.postparent,
    }
    return undefined
  }

  /**
   * Removes the entry that an interrupted rename has left under the target name. A file's last link
   * must be marked for that. Returns true if the name is free now.
   */
  async #dropHidden(): Promise<boolean> {
    const [volume, , root, { newloc }, { sourceCached: on, targetHashed, target }] = this.#parts
    const there = await lookupName(volume, root, on, newloc)
    if (!there.ok || there.stat.isDirectory) return false
    const { gfid, nlink } = there.stat
    if (nlink < 2) {
      const mark = contestedEntry(volume, on, there.stat, there.xdata)
      if (!isSameName(mark, newloc)) return false
      if (target?.gfid === gfid || (await this.#sync(targetHashed, newloc)) !== undefined)
        return false
    }
    return (await on.unlink(root, unlinkOnly({ ...newInodeLoc(newloc), gfid }, gfid))).ok
  }

  #keep(reply: Reply<'rename'>): Failure | undefined {
    if (!reply.ok) return reply
    this.#reply = reply
    return undefined
  }

  async #sync(on: Subvolume | undefined, name: Loc): Promise<Failure | undefined> {
    return on && syncName(this.#volume, this.#ctx, on, name)
  }

  get #parts(): readonly [Distribution, ctx: Ctx, root: Ctx, RenameArgs, Places] {
    return [this.#volume, this.#ctx, this.#root, this.#args, this.#places]
  }
}

function failureOf(fop: 'link' | 'rename', failed: Failure | undefined): FailedStep | undefined {
  return failed && { failure: failed, open: isOutcomeUnknown(fop, failed) }
}

/**
 * Renames the linkto file to the target name, or recreates it if it is missing: the data file
 * already has that name. Returns undefined after recreating it.
 */
async function moveLinkto(
  volume: Distribution,
  ctx: Ctx,
  args: RenameArgs,
  places: Places,
  marks: RenameMarks,
): Promise<RenameReply | Failure | undefined> {
  const { targetCached, targetHashed } = places
  const moved = await targetHashed.rename(ctx, args)
  if (moved.ok || !isGone(moved)) return moved
  // After a fix-layout the source can lack its linkto file. Only a rename replaces a target on the hashed subvolume.
  if (targetCached === targetHashed)
    return (await forceLinkto(volume, ctx, args.oldloc, places)) === undefined
      ? targetHashed.rename(ctx, args)
      : moved
  volume.self.env.log.info('recreating a missing linkto file', {
    path: args.newloc.path,
    errno: moved.errno,
  })
  // The name can be missing for a moment, which must not condemn the marked target.
  if (!(await marks.keepTarget())) return moved
  const failed = await forceLinkto(volume, ctx, renamedLoc(args), places)
  return failed === undefined ? undefined : moved
}

/** Creates the source's linkto file under the name of `loc`, on the target's hashed subvolume. */
function forceLinkto(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  { sourceCached, targetHashed, source: owner }: Places,
): Promise<Failure | undefined> {
  const request = { loc, gfid: loc.gfid, on: targetHashed, to: sourceCached, force: true }
  return makeLinkto(volume, ctx, owner === undefined ? request : { ...request, owner })
}

/** The source under the target's name. */
function renamedLoc({ oldloc: { gfid, inode }, newloc }: RenameArgs): Loc {
  return { ...newloc, gfid, inode }
}

/** The old target's cached subvolume, unless a rename replaces the file there. */
function separateTarget({
  sourceCached,
  targetCached,
  targetHashed,
}: Places): Subvolume | undefined {
  return targetCached === targetHashed || targetCached === sourceCached ? undefined : targetCached
}

/**
 * Replaces the target's linkto file atomically, by renaming one of the old name over it. Other
 * clients would otherwise briefly get ENOENT. After a failure the next lookup replaces it.
 */
async function redirectTarget(
  volume: Distribution,
  root: Ctx,
  args: RenameArgs,
  places: Places,
): Promise<void> {
  const moved = await places.targetHashed.rename(root, args)
  if (!moved.ok) await forceLinkto(volume, root, renamedLoc(args), places)
}

/** Removes the old name's linkto file, unless the rename has moved it. */
async function dropSourceLinkto(ctx: Ctx, args: RenameArgs, places: Places): Promise<void> {
  const { sourceCached, sourceHashed, targetHashed } = places
  const renamedOn =
    sourceCached === targetHashed || sourceCached === places.targetCached
      ? sourceCached
      : targetHashed
  if (sourceHashed !== sourceCached && sourceHashed !== renamedOn)
    await removeLinkto(ctx, args.oldloc, sourceHashed)
}

/** Unlinks the old target's data file, unless a rename has replaced it. */
async function dropTarget(
  ctx: Ctx,
  { newloc }: RenameArgs,
  places: Places,
): Promise<FailedStep | undefined> {
  const targetCached = separateTarget(places)
  if (targetCached === undefined) return undefined
  const removed = await targetCached.unlink(ctx, unlinkOnly(newloc, places.target?.gfid))
  return failedUnlink(ctx, targetCached, newloc, removed)
}
