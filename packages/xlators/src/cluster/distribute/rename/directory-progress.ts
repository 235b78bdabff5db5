/**
 * DirectoryRename: tracks the rename of one directory across its subvolumes, under the locks of
 * both names.
 */

import {
  type Ctx,
  Dict,
  Errno,
  failure,
  type Failure,
  type FopArgs,
  isGone,
  isOutcomeUnknown,
  renameOnly,
  type RenameReply,
  type Reply,
  RMDIR_GFID,
  type Subvolume,
} from '@ashlar/core'
import { asDirectory, mergeDirectoryStats } from '../directories/directory-stats.ts'
import { createDirectoryOn } from '../directories/heal.ts'
import { internalCtx, newInodeLoc, worstFailure } from '../volume.ts'

type RenameArgs = FopArgs['rename']

export class DirectoryRename {
  readonly #ctx: Ctx
  readonly #args: RenameArgs
  readonly #sourceHashed: Subvolume
  readonly #renamed: Map<Subvolume, RenameReply>
  readonly #missing: Subvolume[] = []

  /**
   * `sourceHashed`: the old name's hashed subvolume. `done`: subvolumes that have already renamed
   * it.
   */
  constructor(
    ctx: Ctx,
    args: RenameArgs,
    sourceHashed: Subvolume,
    ...done: (readonly [Subvolume, RenameReply])[]
  ) {
    this.#ctx = ctx
    // After a failed rename, a subvolume can have another directory under the old name.
    this.#args = renameOnly(args, args.oldloc.gfid)
    this.#sourceHashed = sourceHashed
    this.#renamed = new Map(done)
  }

  /**
   * Renames on further subvolumes. A failure rolls all of them back, unless the outcome on the old
   * name's hashed subvolume is unknown: the directory might then be unreachable under the old name.
   */
  async rename(on: readonly Subvolume[]): Promise<Failure | undefined> {
    const failures: Failure[] = []
    let lost = false
    await Promise.all(
      on.map(async child => {
        const reply = await child.rename(this.#ctx, this.#args)
        if (reply.ok) this.#renamed.set(child, reply)
        else if (await this.#isMissing(child, reply)) this.#missing.push(child)
        else {
          failures.push(reply)
          lost ||= child === this.#sourceHashed && isOutcomeUnknown('rename', reply)
        }
      }),
    )
    if (failures.length === 0) return undefined
    if (!lost) await this.#rollBack()
    return worstFailure(failures)
  }

  /** Rolls back if a step between the renames has failed, and returns that failure. */
  async rollBackAfter(failed: Failure | undefined): Promise<Failure | undefined> {
    if (failed !== undefined) await this.#rollBack()
    return failed
  }

  /**
   * Creates the directory on subvolumes that lacked it; the next lookup heals its layout. Returns
   * the merged reply, with the attributes of `leading`, the new name's hashed subvolume. No lookup
   * would find a directory that is missing there, so the rename is then rolled back.
   */
  async finish(leading: Subvolume): Promise<Reply<'rename'>> {
    const replies = [...this.#renamed.values()]
    const first = this.#renamed.get(leading) ?? replies[0]
    if (first === undefined) return failure(Errno.ENOENT)
    const loc = { ...this.#args.newloc, gfid: first.stat.gfid }
    const root = internalCtx(this.#ctx)
    if (this.#missing.includes(leading)) {
      const created = await createDirectoryOn(root, leading, loc, first.stat)
      if (!created.ok) {
        // It exists if only its attributes could not be set.
        const xdata = new Dict().setGfid(RMDIR_GFID, loc.gfid)
        await leading.rmdir(root, { loc, xflags: 0, xdata })
        await this.#rollBack()
        return created
      }
    }
    const others = this.#missing.filter(child => child !== leading)
    await Promise.all(others.map(child => createDirectoryOn(root, child, loc, first.stat)))
    const stats = replies.map(reply => reply.stat)
    return tidy({ ...first, stat: mergeDirectoryStats(stats, first.stat) })
  }

  /**
   * True if the subvolume lacks the directory. A directory that has the target name there is
   * removed.
   */
  async #isMissing(child: Subvolume, refused: Failure): Promise<boolean> {
    if (!isGone(refused)) return false
    const { oldloc, newloc } = this.#args
    const root = internalCtx(this.#ctx)
    if (!isGone(await child.lookup(root, { loc: newInodeLoc(oldloc) }))) return false
    const replaced = await child.rmdir(root, { loc: newloc, xflags: 0 })
    return replaced.ok || isGone(replaced)
  }

  /** Rolls back, because a directory must not have two names. */
  async #rollBack(): Promise<void> {
    const { oldloc, newloc } = this.#args
    const { gfid, inode } = oldloc
    const back = { oldloc: { ...newloc, gfid, inode }, newloc: newInodeLoc(oldloc) }
    const root = internalCtx(this.#ctx)
    await Promise.all([...this.#renamed.keys()].map(child => child.rename(root, back)))
  }
}

/** Gives the directories in a rename reply their fixed size. */
export function tidy(reply: RenameReply | Failure): RenameReply | Failure {
  if (!reply.ok) return reply
  for (const parent of [
    reply.preoldparent,
    reply.postoldparent,
    reply.prenewparent,
    reply.postnewparent,
  ])
    asDirectory(parent)
  if (reply.stat.isDirectory) asDirectory(reply.stat)
  return reply
}
