/**
 * The changelog updates of an entry transaction, on the parent directories and on the new inode:
 *
 *   preOp           raises dirty and blames the absent bricks, on the parents
 *   blameNewInode   blames the absent bricks on the new inode, right after the fop
 *   blame           blames the bricks on which the fop failed
 *   blameLinks      blames the bricks that missed the fop on a file whose links it has changed
 *   postOp          lowers dirty after success
 *   rollBack        undoes the pre-op when the fop changed nothing
 *   markDirty       leaves the parents to self-heal when the fop missed quorum
 */

import {
  assert,
  type Ctx,
  type Gfid,
  type Inode,
  onBug,
  type PlainFop,
  type Reply,
  type Step,
  unguarded,
} from '@ashlar/core'
import {
  ChangeKind,
  type ChildMask,
  countersOf,
  indices,
  NO_CHILDREN,
  only,
  ZERO_COUNTERS,
} from '@ashlar/formats'
import { internalCtx } from '../../shared/child-set.ts'
import type { ReplicaSet } from '../replica-set.ts'
import { gfidLoc } from './lock-calls.ts'
import { type ChangelogUpdate, changelogSteps, newObjectBlame } from './changelog-update.ts'
import { rollBack } from './pre-op.ts'

/**
 * The type of a new inode, which selects the counters that blame the bricks that lack it.
 * Undefined: no blame is written.
 */
export type NewInodeKind = 'file' | 'directory' | 'other'

/** The entries that an operation changes. */
export interface EntryChange {
  /** Each changed name, with the directory whose changelog records it. */
  readonly changes: readonly { readonly parent: Inode; readonly name: string }[]
  /** The new inode, if the operation creates one. */
  readonly creates?:
    | { readonly gfid: Gfid; readonly inode: Inode; readonly kind: NewInodeKind | undefined }
    | undefined
}

/** The update of each parent: the bricks to blame, and the change of dirty. */
interface ParentUpdate {
  readonly blamed: ChildMask
  readonly dirty: -1 | 0 | 1
  /** True adds the name to the granular entry index; false removes it. */
  readonly pending: boolean
}

export class EntryChangelog {
  readonly #set: ReplicaSet

  constructor(set: ReplicaSet) {
    this.#set = set
  }

  /** The pre-op: one xattrop for each parent, in order. Each returns the whole changelog. */
  preOp(ctx: Ctx, change: EntryChange, absent: ChildMask): Step[] {
    const updates = parentUpdates(change, { blamed: absent, dirty: 1, pending: true })
    const asking = updates.map(update => ({ ...update, readsAll: true }))
    return changelogSteps(this.#set, internalCtx(ctx, ctx.lkOwner), asking)
  }

  blameNewInode(ctx: Ctx, change: EntryChange, absent: ChildMask): Step[] {
    return changelogSteps(
      this.#set,
      internalCtx(ctx, ctx.lkOwner),
      this.#newInodeUpdates(change, absent),
    )
  }

  /** Blames `failed` on the bricks `done`; returns the bricks that recorded it. */
  blame(
    ctx: Ctx,
    change: EntryChange,
    { done, failed, hasPreOp }: { done: ChildMask; failed: ChildMask; hasPreOp: boolean },
  ): Promise<ChildMask> {
    assert((done & failed) === NO_CHILDREN, 'a brick does not blame itself')
    const updates = [
      ...this.#newInodeUpdates(change, failed),
      ...parentUpdates(change, { blamed: failed, dirty: hasPreOp ? -1 : 0, pending: true }),
    ]
    return this.#write(internalCtx(ctx, ctx.lkOwner), done, updates)
  }

  /** A failure leaves the operation valid, because the parents have its blame. */
  async blameLinks(ctx: Ctx, file: Inode, on: ChildMask, blamed: ChildMask): Promise<void> {
    const blame = countersOf(ChangeKind.METADATA, 1)
    const update = { loc: gfidLoc(file), blamed, blame, dirty: ZERO_COUNTERS }
    await this.#write(internalCtx(ctx, ctx.lkOwner), on, [update])
  }

  /** The post-op, sent asynchronously. `complete`: the fop succeeded on every brick. */
  postOp(ctx: Ctx, change: EntryChange, done: ChildMask, complete: boolean): void {
    const lazy: Ctx = { ...internalCtx(ctx, ctx.lkOwner), lazy: true }
    const updates = parentUpdates(change, { blamed: NO_CHILDREN, dirty: -1, pending: !complete })
    this.#write(lazy, done, updates).catch(onBug(this.#set.env, 'a changelog update'))
  }

  /**
   * Undoes the pre-op, asynchronously, after a fop that changed nothing. `recorded` lists for each
   * parent the bricks whose pre-op succeeded.
   */
  rollBack(
    ctx: Ctx,
    { changes }: EntryChange,
    absent: ChildMask,
    recorded: readonly ChildMask[],
  ): void {
    const lazy: Ctx = { ...internalCtx(ctx, ctx.lkOwner), lazy: true }
    for (const [k, { parent }] of changes.entries()) {
      const preOp = {
        inode: parent,
        kind: ChangeKind.ENTRY,
        absent,
        recorded: recorded[k] ?? NO_CHILDREN,
      }
      rollBack(this.#set, lazy, preOp, 'blame and dirty').catch(
        onBug(this.#set.env, 'a changelog update'),
      )
    }
  }

  /**
   * Raises dirty on `done` after a fop that missed quorum, so that self-heal inspects the parents.
   */
  async markDirty(ctx: Ctx, change: EntryChange, done: ChildMask): Promise<void> {
    const updates = parentUpdates(change, { blamed: NO_CHILDREN, dirty: 1, pending: true })
    await this.#write(internalCtx(unguarded(ctx), ctx.lkOwner), done, updates)
  }

  #newInodeUpdates({ creates }: EntryChange, blamed: ChildMask): ChangelogUpdate[] {
    if (creates?.kind === undefined || blamed === NO_CHILDREN) return []
    const loc = gfidLoc(creates.inode, creates.gfid)
    return [{ loc, blamed, blame: newObjectBlame(this.#set, creates.kind), dirty: ZERO_COUNTERS }]
  }

  /** Returns the bricks on which all updates succeeded. */
  async #write(
    ctx: Ctx,
    members: ChildMask,
    updates: readonly ChangelogUpdate[],
  ): Promise<ChildMask> {
    const steps = changelogSteps(this.#set, ctx, updates)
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

function parentUpdates(
  { changes }: EntryChange,
  { blamed, dirty, pending }: ParentUpdate,
): ChangelogUpdate[] {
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
