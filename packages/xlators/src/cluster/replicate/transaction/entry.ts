/**
 * The entry transaction: names made, removed and moved, on all bricks or with a note on those that
 * did it of those that did not.
 *
 *   lock the names ─▶ mark and do, in one compound per brick ─▶ blame who failed ─▶ answer
 *                     │ no marks when every brick takes part     │
 *                     └ (optimistic changelog)                   └ unlock and unmark: nobody waits
 */

import {
  type Ctx,
  type EntryReply,
  Errno,
  type Failure,
  failure,
  type Gfid,
  type Inode,
  type Loc,
  type ParentReply,
  type RenameReply,
  type Reply,
  type Step,
  type Subvolume,
} from '@ashlar/core'
import { ChangeKind } from '../../../afr-changelog.ts'
import {
  type ChildMask,
  has,
  indices,
  NO_CHILDREN,
  size,
  where,
  without,
} from '../../shared/child-mask.ts'
import { internalCtx } from '../../shared/child-set.ts'
import { failuresIn, NO_QUORUM, succeeded, whose, worstOf } from '../../shared/replies.ts'
import type { Copies } from '../copies.ts'
import { noneGood, tellers } from '../direction.ts'
import type { ReplicaSet } from '../replica-set.ts'
import { type Answered, bestReply } from './entry-answers.ts'
import type { EntryLocking, Lockee } from './entry-locking.ts'
import { EntryMarks } from './entry-marks.ts'
import { intoItself } from './into-itself.ts'
import { gfidLoc } from './lock-calls.ts'
import { changelogsTold } from './marks.ts'
import { judge, OF_CONTENT, undecided } from './outcome.ts'
import { callStep } from './steps.ts'
import { isVetoed } from './veto.ts'

type EntryFopReply = EntryReply | ParentReply | RenameReply

/** One entry operation, as the transaction needs it. */
export interface EntryOperation<R extends EntryFopReply> extends Answered<R> {
  readonly lockees: readonly Lockee[]
  /** The operation on one brick. */
  readonly step: Step
  /** What takes a name away again that it has made. */
  readonly undo?: Step | undefined
  /** The name that is moved, or taken away. */
  readonly moves?: Loc | undefined
  readonly removes?: Loc | undefined
  /** The directory that goes, if nothing is in it; nothing may be made in it meanwhile. */
  readonly empties?: Inode | undefined
}

/** How an entry operation went on the bricks. */
interface Run<R> {
  /** Bricks that were asked for it. */
  readonly members: ChildMask
  /** Bricks that could not be, and were blamed if marks were made. */
  readonly absent: ChildMask
  readonly generation: number
  /** Marks were made before. */
  readonly marked: boolean
  /** The bricks that have those of each change: one may not have been able to note it. */
  readonly noted: readonly ChildMask[]
  readonly replies: readonly (R | Failure | undefined)[]
}

/** Asks one brick for an operation. */
type Ask<R> = (child: Subvolume, index: number) => Promise<R | Failure>

export class EntryTransactions {
  readonly #set: ReplicaSet
  readonly #copies: Copies
  readonly #locking: EntryLocking
  readonly #marks: EntryMarks

  constructor(set: ReplicaSet, copies: Copies, locking: EntryLocking) {
    this.#set = set
    this.#copies = copies
    this.#locking = locking
    this.#marks = new EntryMarks(set)
  }

  async run<R extends EntryFopReply>(ctx: Ctx, operation: EntryOperation<R>): Promise<R | Failure> {
    const set = this.#set
    if (!set.hasQuorum(set.up)) return NO_QUORUM
    const { lockees, step } = operation
    const held = this.#locking.acquireKept(lockees) ?? (await this.#locking.acquire(ctx, lockees))
    if (!held.ok) return held
    try {
      const members = held.members & set.up
      if (!set.hasQuorum(members)) return NO_QUORUM
      if (this.#isAllWell(members)) {
        const { generation } = set
        const replies = await set.onAll(members, child => callStep<R>(child, ctx, step))
        return await this.#settleUnmarked(ctx, operation, { replies, generation })
      }
      const refused =
        (await this.#refuseLoneArbiter(ctx, operation, members)) ??
        (await this.#refuseMissing(ctx, operation, members))
      if (refused !== undefined) return refused
      const run = await this.#perform(ctx, operation, members)
      if ('ok' in run) return run
      return await this.#settle(ctx, operation, run)
    } finally {
      held.release()
    }
  }

  /** All bricks take part, and all copies are good: nothing is to be noted or asked before. */
  #isAllWell(members: ChildMask): boolean {
    const { all, options } = this.#set
    return members === all && options['optimistic-change-log'] && this.#copies.agreement.holds()
  }

  /** As `#settle`, when all bricks were asked at once and nothing was noted: mostly all have done it, to one object. */
  #settleUnmarked<R extends EntryFopReply>(
    ctx: Ctx,
    operation: EntryOperation<R>,
    { replies, generation }: Pick<Run<R>, 'replies' | 'generation'>,
  ): R | Promise<R | Failure> {
    const set = this.#set
    const { shown, makes } = operation
    if (replies.every(reply => reply?.ok === true && shown(reply) === shown(replies[0] as R))) {
      if (makes !== undefined) this.#copies.learnNew(makes.inode, generation, set.all)
      return bestReply(set, this.#copies, ctx, operation, { replies, done: set.all })
    }
    return this.#settle(ctx, operation, {
      members: set.all,
      absent: NO_CHILDREN,
      generation,
      marked: false,
      noted: [],
      replies,
    })
  }

  /** An arbiter must not be the only good copy of a directory. */
  async #refuseLoneArbiter<R extends EntryFopReply>(
    ctx: Ctx,
    operation: EntryOperation<R>,
    members: ChildMask,
  ): Promise<Failure | undefined> {
    const { arbiter, all } = this.#set
    if (arbiter < 0 || members === all) return undefined
    for (const { parent } of operation.changes) {
      const state = await this.#copies.state(ctx, parent)
      if ('ok' in state) return state
      const good = without(members, state.accused)
      if (size(good) < 2 && has(good, arbiter)) return NO_QUORUM
    }
    return undefined
  }

  /**
   * A brick that has missed what is to be moved cannot move it. With another one down the one that
   * can might be alone: too few, and what it puts something else in the place of is gone there. So it
   * is with what is to be removed, where a brick may have missed it. And one that has missed a removal
   * would be alone to move what was removed, to where a heal takes it for new.
   */
  async #refuseMissing<R extends EntryFopReply>(
    ctx: Ctx,
    { changes, moves, removes }: EntryOperation<R>,
    members: ChildMask,
  ): Promise<Failure | undefined> {
    const set = this.#set
    const loc = moves ?? removes
    const complete = members === set.all
    if (loc === undefined || (complete && moves === undefined)) return undefined
    let good = members
    if (complete || moves === undefined) {
      const found = await this.#goodFor(ctx, changes, members)
      if (typeof found !== 'number') return found
      if (found === members) return undefined
      good = found
    }
    const internal = internalCtx(ctx, ctx.lkOwner)
    const replies = await set.onAll(members, child => child.lookup(internal, { loc }))
    // That nobody has it is for the bricks to say.
    const there = succeeded(replies)
    if (there === NO_CHILDREN) return undefined
    if (!complete) return set.hasQuorum(there) ? undefined : NO_QUORUM
    return good !== NO_CHILDREN && (there & good) === NO_CHILDREN
      ? worstOf(failuresIn(replies))
      : undefined
  }

  /** Of `members` those that have missed no names of the directories. */
  async #goodFor(
    ctx: Ctx,
    changes: EntryOperation<EntryFopReply>['changes'],
    members: ChildMask,
  ): Promise<ChildMask | Failure> {
    if (this.#copies.agreement.holds()) return members
    let good = members
    for (const { parent } of changes) {
      const state = await this.#copies.state(ctx, parent)
      if ('ok' in state) return state
      good = without(good, state.accused)
    }
    return good
  }

  /** Does it on every member, with the marks that are needed. */
  async #perform<R extends EntryFopReply>(
    ctx: Ctx,
    operation: EntryOperation<R>,
    members: ChildMask,
  ): Promise<Run<R> | Failure> {
    const set = this.#set
    const { generation } = set
    const absent = without(set.all, members)
    const judges = await this.#judges(ctx, operation.empties, members)
    if (typeof judges !== 'number') return judges
    const barred = this.#copies.agreement.holds()
      ? []
      : await intoItself(set, ctx, operation.step, members)
    const optimistic = members === set.all && set.options['optimistic-change-log']
    const answers: (Reply<'compound'> | undefined)[] = []
    let ask: Ask<R> = child => callStep<R>(child, ctx, operation.step)
    let unable: readonly (Failure | undefined)[] = []
    if (!optimistic && operation.undo === undefined) {
      const failures = await this.#markFirst(ctx, operation, members, absent)
      if ('ok' in failures) return failures
      unable = failures
    } else if (!optimistic) ask = this.#asking<R>(ctx, operation, absent, answers)
    const askAble = (who: ChildMask): Promise<readonly (R | Failure | undefined)[]> =>
      this.#copies.blaming(
        lacking(operation, absent),
        who,
        async (child, index) => barred[index] ?? unable[index] ?? ask(child, index),
      )
    const replies = await askAble(judges)
    const told = operation.changes.map((_, k) => changelogsTold(set, answers, k))
    const able = where(unable.length, index => has(members, index) && unable[index] === undefined)
    const noted = told.map(logs => tellers(logs) | able)
    if (absent !== NO_CHILDREN && told.some(logs => noneGood(ChangeKind.ENTRY, logs, set.all)))
      return this.#withdraw(ctx, operation, absent, noted, replies)
    const marked = !optimistic
    if (judges === members || succeeded(replies) === NO_CHILDREN)
      return { members: judges, absent, generation, marked, noted, replies }
    const others = await askAble(without(members, judges))
    const all = replies.map((reply, index) => reply ?? others[index])
    return { members, absent, generation, marked, noted, replies: all }
  }

  /**
   * The marks by themselves, of what cannot be taken back: a brick that cannot note it, as it is full,
   * does not do it either, and with one too few it must not be done anywhere. Gives why bricks cannot.
   */
  async #markFirst<R extends EntryFopReply>(
    ctx: Ctx,
    operation: EntryOperation<R>,
    members: ChildMask,
    absent: ChildMask,
  ): Promise<readonly (Failure | undefined)[] | Failure> {
    const internal = internalCtx(ctx, ctx.lkOwner)
    const steps = this.#marks.before(ctx, operation, absent)
    const replies = await this.#copies.blaming(lacking(operation, absent), members, child =>
      child.compound(internal, { steps }),
    )
    const failures = replies.map(reply => {
      if (reply === undefined || !reply.ok) return reply
      const last = reply.replies.at(-1)
      return last?.ok === false ? last : undefined
    })
    const able = where(
      failures.length,
      index => has(members, index) && failures[index] === undefined,
    )
    const noted = operation.changes.map(() => able)
    if (this.#set.hasQuorum(able)) {
      const isKept = (_: Step, k: number): boolean =>
        !noneGood(ChangeKind.ENTRY, changelogsTold(this.#set, replies, k), this.#set.all)
      if (absent === NO_CHILDREN || steps.every(isKept)) return failures
      // The only good copy of a directory is away: what outdated ones do would come back with it.
      this.#marks.takeBack(ctx, operation, absent, noted)
      return failure(Errno.EIO)
    }
    this.#marks.takeBack(ctx, operation, absent, noted)
    return worstOf(failures.filter(each => each !== undefined))
  }

  /**
   * Of `members` those to ask first. A directory of which a brick has missed names is empty there
   * and not elsewhere: only bricks that have them all can tell whether it may go, and if none of
   * them lets it go the others must not either, as they may be the ones that a heal goes by.
   */
  async #judges(
    ctx: Ctx,
    directory: Inode | undefined,
    members: ChildMask,
  ): Promise<ChildMask | Failure> {
    const copies = this.#copies
    if (directory === undefined || copies.agreement.holds()) return members
    // With all bricks there what its lookup has just told will do: no round trip for it.
    const complete = members === this.#set.all
    const state = await (complete ? copies.state(ctx, directory) : copies.refresh(ctx, directory))
    // Too few have the directory: those that lack it do not know that it is gone, but missed it.
    if ('ok' in state) return state
    const good = without(members, state.accused)
    // They might be alone to let it go, and with it what they hold against a copy that has removed names still.
    if (!complete && good !== NO_CHILDREN && !this.#set.hasQuorum(good)) return NO_QUORUM
    return good === NO_CHILDREN ? members : good
  }

  /** Asks one brick for it, with marks before and after; its whole answer comes to be in `answers`. */
  #asking<R extends EntryFopReply>(
    ctx: Ctx,
    operation: EntryOperation<R>,
    absent: ChildMask,
    answers: (Reply<'compound'> | undefined)[],
  ): Ask<R> {
    const before = this.#marks.before(ctx, operation, absent)
    const after = this.#marks.after(ctx, operation, absent)
    const steps = [...before, operation.step, ...after]
    return async (child, index) => {
      const reply = await child.compound(ctx, { steps })
      answers[index] = reply
      if (!reply.ok) return reply
      const own = reply.replies[before.length] as R | Failure | undefined
      if (own !== undefined) return own
      return (reply.replies.at(-1) as Failure | undefined) ?? failure(Errno.EIO)
    }
  }

  /**
   * The only good copy of a directory is among those that are away: what outdated ones have made would
   * come back with it, and blame it. Under the lock it is unmade, and the blame taken back.
   */
  async #withdraw<R extends EntryFopReply>(
    ctx: Ctx,
    operation: EntryOperation<R>,
    absent: ChildMask,
    noted: readonly ChildMask[],
    replies: readonly (R | Failure | undefined)[],
  ): Promise<Failure> {
    const left = await this.#undo(ctx, operation, replies, succeeded(replies))
    if (left !== NO_CHILDREN) await this.#marks.markDirty(ctx, operation, left)
    this.#marks.takeBack(ctx, operation, absent, noted)
    for (const { parent } of operation.changes) this.#copies.forget(parent)
    return failure(Errno.EIO)
  }

  /** What the replies mean: for the changelog, for what we know of the copies, for the caller. */
  async #settle<R extends EntryFopReply>(
    ctx: Ctx,
    operation: EntryOperation<R>,
    run: Run<R>,
  ): Promise<R | Failure> {
    const set = this.#set
    const { members, absent, marked, noted } = run
    const replies =
      operation.moves === undefined
        ? sameMade(operation, run.replies)
        : this.#sameMoved(operation, run)
    const outcome = judge(replies, members)
    if (outcome.kind === 'refused') {
      this.#marks.takeBack(ctx, operation, absent, noted)
      return this.#word(ctx, operation, { replies, members })
    }
    const { done, failed } = outcome
    if (
      !set.hasQuorum(done) ||
      (failed !== NO_CHILDREN && !(await this.#stands(ctx, operation, replies)))
    ) {
      const left = await this.#undo(ctx, operation, replies, done)
      // A brick that hangs may do it yet, when it goes on: those that answer remember to look.
      const unknown = undecided(replies, members)
      const noting = unknown === NO_CHILDREN ? left : without(members, unknown)
      if (!marked && noting !== NO_CHILDREN) await this.#marks.markDirty(ctx, operation, noting)
      // "No such file" of a name that a brick has moved would say that nothing has happened.
      if (operation.moves !== undefined && left !== NO_CHILDREN) return halfDone(replies)
      return this.#word(ctx, operation, { replies, members })
    }
    if (failed !== NO_CHILDREN) {
      const noted = await this.#marks.blame(ctx, operation, { done, failed, marked })
      this.#copies.agreement.broken()
      if (!set.hasQuorum(noted)) return NO_QUORUM
      for (const { parent } of operation.changes) this.#copies.blame(parent, failed, 'data')
    } else if (marked) {
      this.#marks.clearDirty(ctx, operation, done, absent === NO_CHILDREN)
    }
    const { makes } = operation
    if (makes !== undefined) this.#copies.learnNew(makes.inode, run.generation, done)
    return bestReply(set, this.#copies, ctx, operation, { replies, done })
  }

  /**
   * Why it was not done. What a copy says that has missed names of the directory is not to be told: a
   * name that it has may be gone, and one that it lacks may be there.
   */
  async #word<R extends EntryFopReply>(
    ctx: Ctx,
    { changes }: EntryOperation<R>,
    { replies, members }: Pick<Run<R>, 'replies' | 'members'>,
  ): Promise<Failure> {
    const failuresOf = (who: ChildMask): Failure[] =>
      indices(who)
        .map(index => replies[index] ?? failure(Errno.ENOTCONN))
        .filter((reply): reply is Failure => !reply.ok)
    const good = await this.#goodFor(ctx, changes, members)
    const own = typeof good === 'number' ? failuresOf(good) : []
    if (own.length > 0) return worstOf(own)
    const others = failuresOf(members)
    const reasons = others.filter(({ errno }) => !OF_CONTENT.has(errno))
    if (reasons.length > 0) return worstOf(reasons)
    if (good !== NO_CHILDREN) return NO_QUORUM
    return members === this.#set.all ? worstOf(others) : failure(Errno.EIO)
  }

  /** A brick that was behind may have moved another file, which had the name before: it has failed. */
  #sameMoved<R extends EntryFopReply>(
    operation: EntryOperation<R>,
    { replies }: Run<R>,
  ): readonly (R | Failure | undefined)[] {
    const moved = replies.map(reply => (reply?.ok === true ? operation.shown(reply) : undefined))
    if (new Set(moved.filter(gfid => gfid !== undefined)).size <= 1) return replies
    const done = succeeded(replies)
    const accused = this.#accused(operation.changes)
    const judges = without(done, accused) === NO_CHILDREN ? done : without(done, accused)
    const holders = (gfid: Gfid | undefined): number =>
      size(where(moved.length, index => has(judges, index) && moved[index] === gfid))
    const right = indices(judges)
      .map(index => moved[index])
      .reduce((best, gfid) => (holders(gfid) > holders(best) ? gfid : best))
    return replies.map((reply, index) =>
      reply?.ok === true && moved[index] !== right ? failure(Errno.ESTALE) : reply,
    )
  }

  /** Of each directory some brick that did it has a good copy, and those that did not have no veto. */
  async #stands<R extends EntryFopReply>(
    ctx: Ctx,
    { changes, step }: EntryOperation<R>,
    replies: Run<R>['replies'],
  ): Promise<boolean> {
    const directories = changes.map(({ parent }) => parent)
    for (const directory of directories) {
      if (!(await this.#copies.keeps(ctx, directory, 'entry', succeeded(replies)))) return false
    }
    const disputed = { step, directories, replies, accused: this.#accused(changes) }
    return !(await isVetoed(this.#set, this.#copies, ctx, disputed))
  }

  /** Who is known to have missed names of the directories. */
  #accused(changes: EntryOperation<EntryFopReply>['changes']): ChildMask {
    return changes.reduce(
      (all, { parent }) => all | (this.#copies.known(parent)?.accused ?? NO_CHILDREN),
      NO_CHILDREN,
    )
  }

  /**
   * Too few have made a name: it is taken away again while it is locked, or the next one to make it
   * would make another object on the bricks that lack it, and nobody could tell which of the two is
   * right. Marks stay: whether a brick that did not answer has made it is for a healer to see. Gives
   * the bricks that still have done it.
   */
  async #undo<R extends EntryFopReply>(
    ctx: Ctx,
    operation: EntryOperation<R>,
    replies: readonly (R | Failure | undefined)[],
    done: ChildMask,
  ): Promise<ChildMask> {
    const { undo, makes } = operation
    if (undo === undefined) return done
    const mine = whose(replies, done, reply => {
      if (!reply.ok || makes === undefined) return reply.ok
      return operation.shown(reply) === makes.gfid
    })
    const internal = internalCtx(ctx, ctx.lkOwner)
    const undone = await this.#set.onAll(mine, child => callStep(child, internal, undo))
    return without(done, succeeded(undone))
  }
}

/** Why it was done by too few bricks, where it stays done. */
function halfDone(replies: readonly ({ readonly ok: boolean } | undefined)[]): Failure {
  const reasons = failuresIn(replies).filter(({ errno }) => !OF_CONTENT.has(errno))
  return reasons.length > 0 ? worstOf(reasons) : failure(Errno.EIO)
}

/** A brick that was behind may have had the name, and opened what it had: it has failed. */
function sameMade<R extends EntryFopReply>(
  { makes, shown }: EntryOperation<R>,
  replies: readonly (R | Failure | undefined)[],
): readonly (R | Failure | undefined)[] {
  if (makes === undefined) return replies
  const isMade = (reply: R | Failure | undefined): boolean =>
    reply?.ok === true && shown(reply) === makes.gfid
  // Where nobody has made it, it was there.
  if (!replies.some(isMade)) return replies
  return replies.map(reply =>
    reply?.ok === true && !isMade(reply) ? failure(Errno.EEXIST) : reply,
  )
}

/** The directories of whose names `away` miss the change. */
function lacking<R extends EntryFopReply>(
  { changes }: EntryOperation<R>,
  away: ChildMask,
): { away: ChildMask; of: readonly Inode[]; what: 'data' } {
  return { away, of: changes.map(({ parent }) => parent), what: 'data' }
}

/** The loc of a loc's parent directory. */
export function parentLoc(set: ReplicaSet, loc: Loc): Loc {
  const inode = loc.parent ?? set.self.inodes.obtain(loc.pargfid)
  return gfidLoc(inode)
}
