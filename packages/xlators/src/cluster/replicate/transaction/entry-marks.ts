/**
 * The changelog updates of an entry transaction, on the parent directories and on the new inode:
 *
 *   preOp           raises dirty and blames the absent bricks, on the parents
 *   blameNewInode   blames the absent bricks on the new inode, right after the fop
 *   blame           blames the bricks on which the fop failed
 *   postOp          lowers dirty after success
 *   rollBack        undoes the pre-op when the fop changed nothing
 *   markDirty       leaves the parents to self-heal when the fop missed quorum
 */

import type { Ctx, Gfid, Inode, PlainFop, Reply, Step } from '@ashlar/core'
import { ChangeKind, countersOf, negated, ZERO_COUNTERS } from '../../../afr-changelog.ts'
import { type ChildMask, indices, NO_CHILDREN, only } from '../../shared/child-mask.ts'
import { internalCtx } from '../../shared/child-set.ts'
import type { ReplicaSet } from '../replica-set.ts'
import { gfidLoc } from './lock-calls.ts'
import { type Mark, markSteps, newObjectBlame } from './marks.ts'

/**
 * The type of a new inode, which selects the counters that blame the bricks that lack it.
 * Undefined: no blame is written.
 */
export type MadeKind = 'file' | 'directory' | 'other'

/** The entries that an operation changes. */
export interface NamesChange {
  /** Each changed name, with the directory whose changelog records it. */
  readonly changes: readonly { readonly parent: Inode; readonly name: string }[]
  /** The new inode, if the operation creates one. */
  readonly makes?:
    | { readonly gfid: Gfid; readonly inode: Inode; readonly kind: MadeKind | undefined }
    | undefined
}

/** The update of each parent: the bricks to blame, and the change of dirty. */
interface Note {
  readonly blamed: ChildMask
  readonly dirty: -1 | 0 | 1
  /** True adds the name to the granular entry index; false removes it. */
  readonly pending: boolean
}

export class EntryMarks {
  readonly #set: ReplicaSet

  constructor(set: ReplicaSet) {
    this.#set = set
  }

  /** The pre-op: one xattrop for each parent, in order. Each returns the whole changelog. */
  before(ctx: Ctx, change: NamesChange, absent: ChildMask): Step[] {
    const marks = parentMarks(change, { blamed: absent, dirty: 1, pending: true })
    const asking = marks.map(mark => ({ ...mark, asks: true }))
    return markSteps(this.#set, internalCtx(ctx, ctx.lkOwner), asking)
  }

  after(ctx: Ctx, change: NamesChange, absent: ChildMask): Step[] {
    return markSteps(this.#set, internalCtx(ctx, ctx.lkOwner), this.#objectMarks(change, absent))
  }

  /** Blames `failed` on the bricks `done`; returns the bricks that recorded it. */
  blame(
    ctx: Ctx,
    change: NamesChange,
    { done, failed, marked }: { done: ChildMask; failed: ChildMask; marked: boolean },
  ): Promise<ChildMask> {
    const marks = [
      ...this.#objectMarks(change, failed),
      ...parentMarks(change, { blamed: failed, dirty: marked ? -1 : 0, pending: true }),
    ]
    return this.#write(internalCtx(ctx, ctx.lkOwner), done, marks)
  }

  /** The post-op, sent asynchronously. `complete`: the fop succeeded on every brick. */
  clearDirty(ctx: Ctx, change: NamesChange, done: ChildMask, complete: boolean): void {
    const lazy: Ctx = { ...internalCtx(ctx, ctx.lkOwner), lazy: true }
    const marks = parentMarks(change, { blamed: NO_CHILDREN, dirty: -1, pending: !complete })
    this.#write(lazy, done, marks).catch(() => undefined)
  }

  /**
   * Undoes the pre-op, asynchronously, after a fop that changed nothing. `noted` lists for each
   * parent the bricks whose pre-op succeeded.
   */
  takeBack(
    ctx: Ctx,
    { changes }: NamesChange,
    absent: ChildMask,
    noted: readonly ChildMask[],
  ): void {
    const lazy: Ctx = { ...internalCtx(ctx, ctx.lkOwner), lazy: true }
    const less = negated(countersOf(ChangeKind.ENTRY, 1))
    for (const [k, { parent }] of changes.entries()) {
      const loc = gfidLoc(parent)
      const mark: Mark = { loc, blamed: absent, blame: less, dirty: less, asks: true }
      this.#write(lazy, noted[k] ?? NO_CHILDREN, [mark]).catch(() => undefined)
    }
  }

  /**
   * Raises dirty on `done` after a fop that missed quorum, so that self-heal inspects the parents.
   */
  async markDirty(ctx: Ctx, change: NamesChange, done: ChildMask): Promise<void> {
    const marks = parentMarks(change, { blamed: NO_CHILDREN, dirty: 1, pending: true })
    await this.#write(internalCtx(ctx, ctx.lkOwner), done, marks)
  }

  #objectMarks({ makes }: NamesChange, blamed: ChildMask): Mark[] {
    if (makes?.kind === undefined || blamed === NO_CHILDREN) return []
    const loc = gfidLoc(makes.inode, makes.gfid)
    return [{ loc, blamed, blame: newObjectBlame(this.#set, makes.kind), dirty: ZERO_COUNTERS }]
  }

  /** Returns the bricks on which all updates succeeded. */
  async #write(ctx: Ctx, members: ChildMask, marks: readonly Mark[]): Promise<ChildMask> {
    const steps = markSteps(this.#set, ctx, marks)
    if (steps.length === 0) return members
    const replies = await this.#set.onAll(members, child => child.compound(ctx, { steps }))
    let written = NO_CHILDREN
    for (const index of indices(members)) {
      const reply = replies[index]
      if (reply?.ok === true && reply.replies.length === steps.length && last(reply.replies))
        written |= only(index)
    }
    return written
  }
}

function parentMarks({ changes }: NamesChange, { blamed, dirty, pending }: Note): Mark[] {
  return changes.map(({ parent, name }) => ({
    loc: gfidLoc(parent),
    blamed,
    blame: countersOf(ChangeKind.ENTRY, 1),
    dirty: dirty === 0 ? ZERO_COUNTERS : countersOf(ChangeKind.ENTRY, dirty),
    name: { value: name, pending },
  }))
}

function last(replies: readonly Reply<PlainFop>[]): boolean {
  return replies.at(-1)?.ok === true
}
