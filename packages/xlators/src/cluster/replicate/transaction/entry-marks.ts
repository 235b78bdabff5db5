/**
 * The marks of an entry transaction: what bricks note in the changelogs of the directories whose names
 * change, and of what is made there. In their order:
 *
 *   before        blame of those that are absent, and "dirty": the names may not be what they were
 *   after         blame of those that are absent, on the new object
 *   blame         of those that failed, once that is known
 *   clearDirty    it is done
 *   takeBack      it was done nowhere
 *   markDirty     too few have done it: a healer is to look
 */

import type { Ctx, Gfid, Inode, PlainFop, Reply, Step } from '@ashlar/core'
import { ChangeKind, countersOf, negated, ZERO_COUNTERS } from '../../../afr-changelog.ts'
import { type ChildMask, indices, NO_CHILDREN, only } from '../../shared/child-mask.ts'
import { internalCtx } from '../../shared/child-set.ts'
import type { ReplicaSet } from '../replica-set.ts'
import { gfidLoc } from './lock-calls.ts'
import { type Mark, markSteps, newObjectBlame } from './marks.ts'

/** What kind of object it is, for the blame of those who lack it; undefined: none is written. */
export type MadeKind = 'file' | 'directory' | 'other'

/** What an operation does to names. */
export interface NamesChange {
  /** The names it changes, for the changelogs of their directories. */
  readonly changes: readonly { readonly parent: Inode; readonly name: string }[]
  /** The new object, when it makes one. */
  readonly makes?:
    | { readonly gfid: Gfid; readonly inode: Inode; readonly kind: MadeKind | undefined }
    | undefined
}

/** What is noted of each directory: who is blamed, and by how much it gets dirty. */
interface Note {
  readonly blamed: ChildMask
  readonly dirty: -1 | 0 | 1
  /** The name is to be looked at by a healer; false: it need not be any more. */
  readonly pending: boolean
}

export class EntryMarks {
  readonly #set: ReplicaSet

  constructor(set: ReplicaSet) {
    this.#set = set
  }

  /** One step for each directory, in their order; what bricks say of each other is answered. */
  before(ctx: Ctx, change: NamesChange, absent: ChildMask): Step[] {
    const marks = parentMarks(change, { blamed: absent, dirty: 1, pending: true })
    const asking = marks.map(mark => ({ ...mark, asks: true }))
    return markSteps(this.#set, internalCtx(ctx, ctx.lkOwner), asking)
  }

  after(ctx: Ctx, change: NamesChange, absent: ChildMask): Step[] {
    return markSteps(this.#set, internalCtx(ctx, ctx.lkOwner), this.#objectMarks(change, absent))
  }

  /** Notes on those that did it who did not; gives those that have the note. */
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

  /** Nobody waits for it. `complete`: it is done on every brick. */
  clearDirty(ctx: Ctx, change: NamesChange, done: ChildMask, complete: boolean): void {
    const lazy: Ctx = { ...internalCtx(ctx, ctx.lkOwner), lazy: true }
    const marks = parentMarks(change, { blamed: NO_CHILDREN, dirty: -1, pending: !complete })
    this.#write(lazy, done, marks).catch(() => undefined)
  }

  /**
   * Nothing was changed anywhere: the marks that said something might be go again from who has them
   * (`noted`, for each directory). Nobody waits for it.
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

  /** Too few did it, and it will not be done again: those that did are looked at by a healer. */
  async markDirty(ctx: Ctx, change: NamesChange, done: ChildMask): Promise<void> {
    const marks = parentMarks(change, { blamed: NO_CHILDREN, dirty: 1, pending: true })
    await this.#write(internalCtx(ctx, ctx.lkOwner), done, marks)
  }

  #objectMarks({ makes }: NamesChange, blamed: ChildMask): Mark[] {
    if (makes?.kind === undefined || blamed === NO_CHILDREN) return []
    const loc = gfidLoc(makes.inode, makes.gfid)
    return [{ loc, blamed, blame: newObjectBlame(this.#set, makes.kind), dirty: ZERO_COUNTERS }]
  }

  /** Gives the bricks that have all of it. */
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
