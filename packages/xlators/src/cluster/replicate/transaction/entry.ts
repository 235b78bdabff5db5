/**
 * The entry transaction: creates, removes and renames entries on all bricks. Bricks that miss the
 * change are blamed on those that made it.
 *
 *   lock ─▶ pre-op and fop, in one compound per brick ─▶ blame failed bricks ─▶ reply
 *           │ no pre-op when every brick takes part      │
 *           └ (optimistic changelog)                     └ post-op and unlock, asynchronously
 */

import {
  assert,
  type Ctx,
  type EntryReply,
  Errno,
  type Failure,
  failure,
  type Gfid,
  guardedBy,
  type Inode,
  isGone,
  type Loc,
  OpenFlag,
  type ParentReply,
  type RenameReply,
  type Reply,
  ROOT_CTX,
  type Step,
  type Subvolume,
  unsent,
} from '@ashlar/core'
import {
  ChangeKind,
  type ChildMask,
  first,
  has,
  indices,
  isRefusedAsOutgrown,
  judgeExistence,
  judgeReplicas,
  NO_CHILDREN,
  reporters,
  size,
  where,
  without,
} from '@ashlar/formats'
import { internalCtx } from '../../shared/child-set.ts'
import { survivorsIn } from '../../shared/link-changes.ts'
import { failuresIn, NO_QUORUM, reasonOf, succeeded, whose, worstOf } from '../../shared/replies.ts'
import type { ReadSelector } from '../read-selector.ts'
import type { ReplicaSet } from '../replica-set.ts'
import { type RepliedChange, bestReply } from './entry-reply.ts'
import type { EntryLocking, Lockee } from './entry-locking.ts'
import { EntryChangelog } from './entry-changelog.ts'
import { membersForRename } from './doubtful-rename.ts'
import { intoItself } from './into-itself.ts'
import { deletedByMajority, gfidLoc } from './lock-calls.ts'
import { changelogsOf } from './changelog-update.ts'
import { judge, CONTENT_ERRORS, undecided } from './outcome.ts'
import { isRefusal } from './refusal.ts'
import { isLoneArbiter } from './pre-op.ts'
import { membersForLinkto } from './returning-gfid.ts'
import { callStep } from './steps.ts'
import { isVetoed } from './veto.ts'

type EntryFopReply = EntryReply | ParentReply | RenameReply

/** One entry operation, as the transaction needs it. */
export interface EntryOperation<R extends EntryFopReply> extends RepliedChange<R> {
  readonly lockees: readonly Lockee[]
  /** The fop for each brick. */
  readonly step: Step
  /** The fop that rolls back a create, if there is one. */
  readonly undo?: Step | undefined
  /** The source of a rename, or the entry that is removed. */
  readonly moves?: Loc | undefined
  readonly removes?: Loc | undefined
  /** The directory that an rmdir or rename removes if it is empty. It is locked against creates. */
  readonly empties?: Inode | undefined
  /** The inodes that lose a name. Their metadata can make a brick refuse that. */
  readonly unlinks?: readonly Inode[] | undefined
}

/** The result of an entry operation on the bricks. */
interface Run<R> {
  /** Bricks to which the fop was sent. */
  readonly members: ChildMask
  /** Bricks that were down or not locked. The pre-op, if any, has blamed them. */
  readonly absent: ChildMask
  readonly generation: number
  /** A pre-op was sent. */
  readonly hasPreOp: boolean
  /** For each change, the bricks on which the pre-op succeeded. */
  readonly recorded: readonly ChildMask[]
  readonly replies: readonly (R | Failure | undefined)[]
}

/** Sends an operation to one brick. */
type Ask<R> = (child: Subvolume, index: number) => Promise<R | Failure>

export class EntryTransactions {
  readonly #set: ReplicaSet
  readonly #selector: ReadSelector
  readonly #locking: EntryLocking
  readonly #changelog: EntryChangelog

  constructor(set: ReplicaSet, selector: ReadSelector, locking: EntryLocking) {
    this.#set = set
    this.#selector = selector
    this.#locking = locking
    this.#changelog = new EntryChangelog(set)
  }

  async run<R extends EntryFopReply>(
    caller: Ctx,
    operation: EntryOperation<R>,
  ): Promise<R | Failure> {
    const set = this.#set
    if (!set.hasQuorum(set.up)) return unsent(NO_QUORUM)
    const { lockees, step } = operation
    const held =
      this.#locking.acquireEager(lockees) ?? (await this.#locking.acquire(caller, lockees))
    if (!held.ok) return unsent(held)
    try {
      const ctx = guardedBy(held.locks, caller)
      const members = held.locks.reduce(
        (left, lock) => without(left, set.lostBy(lock)),
        held.members,
      )
      if (!set.hasQuorum(members)) return unsent(NO_QUORUM)
      // A replica that has just missed an entry of the target would be alone to replace it.
      if (operation.moves !== undefined && operation.empties !== undefined)
        this.#selector.requireRefresh()
      if (this.#isOptimistic(members)) {
        const { generation } = set
        const replies = await set.onAll(members, child => callStep<R>(child, ctx, step))
        return await this.#settleOptimistic(ctx, operation, { replies, generation })
      }
      const fit = await membersForLinkto(set, step, members)
      if (typeof fit !== 'number') return unsent(fit)
      const able =
        (await this.#checkLoneArbiter(ctx, operation, fit)) ??
        (await this.#checkSourceEntry(ctx, operation, fit))
      if (typeof able !== 'number') return unsent(able)
      const run = await this.#perform(ctx, exclusive(operation), able)
      if ('ok' in run) return run
      return await this.#settle(ctx, operation, run)
    } finally {
      held.release()
    }
  }

  /**
   * True if all bricks take part and are in sync, so that neither pre-op nor pre-checks are needed.
   * This is decided once: otherwise every pre-check runs, even if the set is in sync by then.
   */
  #isOptimistic(members: ChildMask): boolean {
    const { all, options } = this.#set
    return members === all && options['optimistic-change-log'] && this.#selector.inSync.holds()
  }

  /**
   * `#settle` for a fop that went to all bricks without a pre-op. Usually all succeeded, with the
   * same gfid.
   */
  #settleOptimistic<R extends EntryFopReply>(
    ctx: Ctx,
    operation: EntryOperation<R>,
    { replies, generation }: Pick<Run<R>, 'replies' | 'generation'>,
  ): R | Promise<R | Failure> {
    const set = this.#set
    const { gfidOf, creates } = operation
    if (replies.every(reply => reply?.ok === true && gfidOf(reply) === gfidOf(replies[0] as R))) {
      if (creates !== undefined) this.#selector.cacheNew(creates.inode, generation, set.all)
      return bestReply(set, this.#selector, ctx, operation, { replies, done: set.all })
    }
    return this.#settle(ctx, operation, {
      members: set.all,
      absent: NO_CHILDREN,
      generation,
      hasPreOp: false,
      recorded: [],
      replies,
    })
  }

  /** An arbiter must not be the only good copy of a directory. */
  async #checkLoneArbiter<R extends EntryFopReply>(
    ctx: Ctx,
    operation: EntryOperation<R>,
    members: ChildMask,
  ): Promise<Failure | undefined> {
    const { arbiter, all } = this.#set
    if (arbiter < 0 || members === all) return undefined
    for (const { parent } of operation.changes) {
      const state = await this.#selector.state(ctx, parent)
      if ('ok' in state) return state
      if (isLoneArbiter(this.#set, without(members, state.accused))) return NO_QUORUM
    }
    return undefined
  }

  /**
   * Pre-check for rename, unlink and rmdir, which cannot be rolled back. With a brick down, fails
   * with ENOTCONN if the source entry exists on fewer bricks than a quorum: the fop would miss
   * quorum, yet destroy the entry or the rename's target there. With all bricks up, fails a rename
   * whose source exists only on stale bricks: the entry was deleted, and self-heal would recreate
   * it under the new name. Returns the members that get the fop.
   */
  async #checkSourceEntry<R extends EntryFopReply>(
    ctx: Ctx,
    operation: EntryOperation<R>,
    members: ChildMask,
  ): Promise<ChildMask | Failure> {
    const set = this.#set
    const { changes, moves, removes, step } = operation
    const loc = moves ?? removes
    const complete = members === set.all
    if (loc === undefined || (complete && moves === undefined)) return members
    let good = members
    if (complete || moves === undefined) {
      const found = await this.#goodFor(ctx, changes, members)
      if (typeof found !== 'number') return found
      if (found === members) return members
      good = found
    }
    const internal = internalCtx(ctx, ctx.lkOwner)
    const replies = await set.onAll(members, child => child.lookup(internal, { loc }))
    // If no brick has the entry, the operation runs and reports that itself.
    const there = succeeded(replies)
    if (there === NO_CHILDREN) return members
    if (!complete && !set.hasQuorum(there)) return NO_QUORUM
    const lacking = without(members, there)
    if (
      complete &&
      judgeExistence(set, { subject: 'entry', holders: there, lacking, current: good }) === 'gone'
    )
      return worstOf(failuresIn(replies))
    const deps = { set, selector: this.#selector }
    const alike = await membersForRename(deps, internal, step, members, replies)
    if (typeof alike !== 'number' || alike === members) return alike
    return (await this.#checkLoneArbiter(ctx, operation, alike)) ?? alike
  }

  /** The members that are not blamed for the entries of any parent. */
  async #goodFor(
    ctx: Ctx,
    changes: EntryOperation<EntryFopReply>['changes'],
    members: ChildMask,
  ): Promise<ChildMask | Failure> {
    let good = members
    for (const { parent } of changes) {
      const state = await this.#selector.state(ctx, parent)
      if ('ok' in state) return state
      good = without(good, state.accused)
    }
    return good
  }

  /** Runs the fop on the members, with a pre-op unless the changelog is optimistic. */
  async #perform<R extends EntryFopReply>(
    ctx: Ctx,
    operation: EntryOperation<R>,
    members: ChildMask,
  ): Promise<Run<R> | Failure> {
    const set = this.#set
    const { generation } = set
    const absent = without(set.all, members)
    const judges = await this.#decidingBricks(ctx, operation.empties, members)
    if (typeof judges !== 'number') return unsent(judges)
    const barred = await intoItself(set, ctx, operation.step, members)
    const optimistic = members === set.all && set.options['optimistic-change-log']
    const answers: (Reply<'compound'> | undefined)[] = []
    let ask: Ask<R> = child => callStep<R>(child, ctx, operation.step)
    let unable: readonly (Failure | undefined)[] = []
    if (!optimistic && operation.undo === undefined) {
      const failures = await this.#preOpFirst(ctx, operation, members, absent)
      if ('ok' in failures) return unsent(failures)
      unable = failures
    } else if (!optimistic) ask = this.#withPreOp<R>(ctx, operation, absent, answers)
    const askAble = (who: ChildMask): Promise<readonly (R | Failure | undefined)[]> =>
      this.#selector.blaming(
        lacking(operation, absent),
        who,
        async (child, index) => barred[index] ?? unable[index] ?? ask(child, index),
      )
    const replies = await this.#askUnlessRefused(ctx, operation, judges, askAble)
    const changelogs = operation.changes.map((_, k) => changelogsOf(set, answers, k))
    const able = where(unable.length, index => has(members, index) && unable[index] === undefined)
    const recorded = changelogs.map(logs => reporters(logs) | able)
    if (
      absent !== NO_CHILDREN &&
      changelogs.some(logs => set.lacksGoodReplica(ChangeKind.ENTRY, logs))
    )
      return this.#abortStale(ctx, operation, absent, recorded, replies)
    const hasPreOp = !optimistic
    if (judges === members || succeeded(replies) === NO_CHILDREN)
      return { members: judges, absent, generation, hasPreOp, recorded, replies }
    const others = await askAble(without(members, judges))
    const all = replies.map((reply, index) => reply ?? others[index])
    return { members, absent, generation, hasPreOp, recorded, replies: all }
  }

  /** A removal cannot be rolled back, so stale replicas get it last, and not after a refusal. */
  async #askUnlessRefused<R extends EntryFopReply>(
    ctx: Ctx,
    { unlinks = [] }: EntryOperation<R>,
    members: ChildMask,
    ask: (who: ChildMask) => Promise<Run<R>['replies']>,
  ): Promise<Run<R>['replies']> {
    const selector = this.#selector
    let stale = NO_CHILDREN
    for (const inode of unlinks) {
      if (!inode.linked || inode.isDirectory) continue
      const state = await selector.state(ctx, inode)
      if (!('ok' in state)) stale |= members & state.accusedMetadata
    }
    if (stale === NO_CHILDREN || stale === members) return ask(members)
    const replies = await ask(without(members, stale))
    const refusal = failuresIn(replies).find(isRefusal)
    const refused = refusal !== undefined && succeeded(replies) === NO_CHILDREN
    const others = refused ? [] : await ask(stale)
    return this.#set.children.map((_, index) =>
      has(stale, index) ? (others[index] ?? refusal) : replies[index],
    )
  }

  /**
   * Sends the pre-op on its own, for a fop that cannot be rolled back. A brick that cannot record
   * it, for example because it is full, does not get the fop; without a quorum, no brick does.
   * Returns each brick's pre-op failure, or the failure of the whole operation.
   */
  async #preOpFirst<R extends EntryFopReply>(
    ctx: Ctx,
    operation: EntryOperation<R>,
    members: ChildMask,
    absent: ChildMask,
  ): Promise<readonly (Failure | undefined)[] | Failure> {
    const internal = internalCtx(ctx, ctx.lkOwner)
    const steps = this.#changelog.preOp(ctx, operation, absent)
    const replies = await this.#selector.blaming(lacking(operation, absent), members, child =>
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
    const recorded = operation.changes.map(() => able)
    const hasQuorum = this.#set.hasQuorum(able)
    const isKept = (_: Step, k: number): boolean =>
      !this.#set.lacksGoodReplica(ChangeKind.ENTRY, changelogsOf(this.#set, replies, k))
    // If the only good replica of a parent is down, a change would cause a split-brain.
    if (hasQuorum && (absent === NO_CHILDREN || steps.every(isKept))) return failures
    this.#changelog.rollBack(ctx, operation, absent, recorded)
    return hasQuorum ? failure(Errno.EIO) : worstOf(failures.filter(each => each !== undefined))
  }

  /**
   * The members that get an rmdir or rename first. A directory may be empty on a stale brick and
   * not elsewhere, so only good replicas can decide whether it may be removed. If they all refuse,
   * the stale bricks must not remove it either, since a heal might follow them.
   */
  async #decidingBricks(
    ctx: Ctx,
    directory: Inode | undefined,
    members: ChildMask,
  ): Promise<ChildMask | Failure> {
    const selector = this.#selector
    if (directory === undefined) return members
    // With all bricks up, the state from the recent lookup is enough and saves a round trip.
    const complete = members === this.#set.all
    const state = await (complete
      ? selector.state(ctx, directory)
      : selector.refresh(ctx, directory))
    // The directory is on too few bricks. Those that lack it missed its creation; they did not
    // delete it.
    if ('ok' in state) return state
    const good = without(members, state.accused)
    // Too few good replicas: they might be alone in removing the directory, and with it their blame
    // of a replica that still has deleted entries.
    if (!complete && good !== NO_CHILDREN && !this.#set.hasQuorum(good)) return NO_QUORUM
    return good === NO_CHILDREN ? members : good
  }

  /**
   * Builds the compound of pre-op, fop and blame of the new inode. Each brick's whole reply is
   * stored in `answers`.
   */
  #withPreOp<R extends EntryFopReply>(
    ctx: Ctx,
    operation: EntryOperation<R>,
    absent: ChildMask,
    answers: (Reply<'compound'> | undefined)[],
  ): Ask<R> {
    const preOp = this.#changelog.preOp(ctx, operation, absent)
    const blame = this.#changelog.blameNewInode(ctx, operation, absent)
    const steps = [...preOp, operation.step, ...blame]
    return async (child, index) => {
      const reply = await child.compound(ctx, { steps })
      answers[index] = reply
      if (!reply.ok) return reply
      const own = reply.replies[preOp.length] as R | Failure | undefined
      if (own !== undefined) return own
      return (reply.replies.at(-1) as Failure | undefined) ?? failure(Errno.EIO)
    }
  }

  /**
   * Fails with EIO when the pre-op shows that the only good replica of a parent is down. The stale
   * replicas have just blamed it, which would be a split-brain, so the create and the pre-op are
   * rolled back under the lock.
   */
  async #abortStale<R extends EntryFopReply>(
    ctx: Ctx,
    operation: EntryOperation<R>,
    absent: ChildMask,
    recorded: readonly ChildMask[],
    replies: readonly (R | Failure | undefined)[],
  ): Promise<Failure> {
    const left = await this.#undo(ctx, operation, replies, succeeded(replies))
    if (left !== NO_CHILDREN) await this.#changelog.markDirty(ctx, operation, left)
    this.#changelog.rollBack(ctx, operation, absent, recorded)
    for (const { parent } of operation.changes) this.#selector.forget(parent)
    return failure(Errno.EIO)
  }

  /**
   * Evaluates the replies: writes blame or the post-op, updates the cached state, and picks the
   * result.
   */
  async #settle<R extends EntryFopReply>(
    ctx: Ctx,
    operation: EntryOperation<R>,
    run: Run<R>,
  ): Promise<R | Failure> {
    const set = this.#set
    const { members, absent, hasPreOp, recorded } = run
    assert((members & absent) === NO_CHILDREN, 'a brick that got the fop is not blamed as absent')
    assert(hasPreOp || absent === NO_CHILDREN, 'the changelog is optimistic only with all bricks')
    assert(
      hasPreOp || recorded.every(bricks => bricks === NO_CHILDREN),
      'a pre-op that was not sent is not rolled back',
    )
    const replies =
      operation.moves === undefined
        ? sameCreated(operation, run.replies)
        : this.#sameMoved(operation, run)
    const outcome = judge(operation.step.fop, replies, members)
    if (outcome.kind === 'refused') {
      this.#changelog.rollBack(ctx, operation, absent, recorded)
      return this.#chooseError(ctx, operation, { replies, members })
    }
    const { done, failed } = outcome
    if (
      !set.hasQuorum(done) ||
      (failed !== NO_CHILDREN && !(await this.#stands(ctx, operation, replies)))
    ) {
      // The bricks differ, so the caller's next lookup must not go to just one.
      if (done !== NO_CHILDREN) this.#selector.inSync.renew()
      const left = await this.#undo(ctx, operation, replies, done)
      // A hung brick may still run the fop later, so the bricks that replied are marked dirty.
      const unknown = undecided(operation.step.fop, replies, members)
      const noting = unknown === NO_CHILDREN ? left : without(members, unknown)
      if (!hasPreOp && noting !== NO_CHILDREN)
        await this.#changelog.markDirty(ctx, operation, noting)
      // A brick that has renamed another file than the rest may be the current one.
      const moved = operation.moves === undefined ? NO_CHILDREN : succeeded(run.replies)
      const error =
        moved !== NO_CHILDREN &&
        (await this.#partialRenameError(ctx, operation, run.replies, moved))
      if (error) return error
      return this.#chooseError(ctx, operation, { replies, members })
    }
    if (failed !== NO_CHILDREN) {
      // A create that has opened an existing file has no new inode to record blame on.
      const isNew = operation.gfidOf(replies[first(done)] as R) === operation.creates?.gfid
      const change = isNew ? operation : { changes: operation.changes }
      const recorded = await this.#changelog.blame(ctx, change, { done, failed, hasPreOp })
      this.#selector.inSync.blamed()
      if (!set.hasQuorum(recorded)) return NO_QUORUM
      for (const { parent } of operation.changes) this.#selector.blame(parent, failed, 'data')
    } else if (hasPreOp) {
      this.#changelog.postOp(ctx, operation, done, absent === NO_CHILDREN)
    }
    const { creates } = operation
    if (creates !== undefined) this.#selector.cacheNew(creates.inode, run.generation, done)
    else if (done !== set.all) await this.#blameLinks(ctx, replies, done)
    return bestReply(set, this.#selector, ctx, operation, { replies, done })
  }

  /**
   * Blames the bricks that have missed a link, unlink or rename for the metadata of its files. One of `done` must
   * be current, or no good replica would remain.
   */
  async #blameLinks(
    ctx: Ctx,
    replies: Run<EntryFopReply>['replies'],
    done: ChildMask,
  ): Promise<void> {
    const set = this.#set
    // GlusterFS's bricks do not serve the keys of formats/src/inode-states.ts.
    if (!set.areAshlar(done)) return
    const missed = without(set.all, done)
    const { stat } = replies[first(done)] as Partial<EntryReply>
    const named = stat?.isDirectory === false ? [stat.gfid] : []
    const blame = async (file: Inode): Promise<void> => {
      const known = this.#selector.current(file)
      if (known !== undefined && without(missed, known.accusedMetadata) === NO_CHILDREN) return
      const args = { loc: gfidLoc(file), xdata: set.requestChangelog() }
      const stats = await set.onAll(set.up, child => child.stat(ROOT_CTX, args))
      const logs = stats.map(reply => (reply?.ok === true ? set.changelog(reply.xdata) : undefined))
      const { readable } = judgeReplicas(set, ChangeKind.METADATA, logs)
      if ((readable & done) === NO_CHILDREN || !set.hasQuorum(reporters(logs))) return
      await this.#changelog.blameLinks(ctx, file, done, missed)
      this.#selector.blame(file, missed, 'metadata')
    }
    await Promise.all(
      [...named, ...survivorsIn(replies)].map(gfid => set.withInode(gfid, 0, blame)),
    )
  }

  /**
   * After a rename that succeeded on the bricks `done`, ENOENT would wrongly imply that nothing
   * changed. It is right if each parent is deleted or stale on those bricks, because self-heal then
   * undoes the rename. Undefined if the error of the good replicas applies.
   */
  async #partialRenameError<R extends EntryFopReply>(
    ctx: Ctx,
    { changes }: EntryOperation<R>,
    replies: Run<R>['replies'],
    done: ChildMask,
  ): Promise<Failure | undefined> {
    const failures = replies.map(reply => (reply?.ok === false ? reply : undefined))
    const deleted = deletedByMajority(this.#set, done, failures)
    let gone: Failure | undefined
    for (const { parent } of changes) {
      const state = await this.#selector.refresh(ctx, parent)
      // A directory that only a minority still has cannot be refreshed.
      if ('ok' in state && deleted?.errno === Errno.ESTALE) gone = deleted
      else if ('ok' in state || without(done, state.accused) !== NO_CHILDREN)
        return halfDone(replies)
    }
    return gone
  }

  /**
   * Chooses the error of a failed operation. Errors about content (`CONTENT_ERRORS`) from a stale
   * replica are not returned: an entry that it has may be deleted, and one that it lacks may exist.
   */
  async #chooseError<R extends EntryFopReply>(
    ctx: Ctx,
    { changes, step }: EntryOperation<R>,
    { replies, members }: Pick<Run<R>, 'replies' | 'members'>,
  ): Promise<Failure> {
    const failuresOf = (who: ChildMask): Failure[] =>
      indices(who)
        .map(index => replies[index] ?? failure(Errno.ENOTCONN))
        .filter((reply): reply is Failure => !reply.ok)
    const isInSync = this.#selector.inSync.holds()
    const good = isInSync ? members : await this.#goodFor(ctx, changes, members)
    const own = typeof good === 'number' ? failuresOf(good) : []
    if (own.length > 0) return reasonOf(step.fop, own)
    const others = failuresOf(members)
    const reasons = others.filter(({ errno }) => !CONTENT_ERRORS.has(errno))
    if (reasons.length > 0) return worstOf(reasons)
    const lacking = whose(replies, members, reply => !reply.ok && isGone(reply))
    if (typeof good !== 'number' && isGone(good) && this.#set.hasQuorum(lacking)) return good
    if (good !== NO_CHILDREN) return NO_QUORUM
    return members === this.#set.all ? worstOf(others) : failure(Errno.EIO)
  }

  /** A stale brick may have renamed an older file of that name. Turns its success into ESTALE. */
  #sameMoved<R extends EntryFopReply>(
    operation: EntryOperation<R>,
    { replies }: Run<R>,
  ): readonly (R | Failure | undefined)[] {
    const moved = replies.map(reply => (reply?.ok === true ? operation.gfidOf(reply) : undefined))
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

  /**
   * True if a partial success may stand: each parent has a good replica among the bricks that
   * succeeded, and the bricks that failed have no veto.
   */
  async #stands<R extends EntryFopReply>(
    ctx: Ctx,
    { changes, step }: EntryOperation<R>,
    replies: Run<R>['replies'],
  ): Promise<boolean> {
    const directories = changes.map(({ parent }) => parent)
    for (const directory of directories) {
      if (!(await this.#selector.hadGoodReplica(ctx, directory, 'entry', succeeded(replies))))
        return false
    }
    const disputed = { step, directories, replies, accused: this.#accused(changes) }
    return !(await isVetoed(this.#set, this.#selector, ctx, disputed))
  }

  /** The bricks that are known to be blamed for the entries of any parent. */
  #accused(changes: EntryOperation<EntryFopReply>['changes']): ChildMask {
    return changes.reduce(
      (all, { parent }) => all | (this.#selector.known(parent)?.accused ?? NO_CHILDREN),
      NO_CHILDREN,
    )
  }

  /**
   * Rolls back a create that missed quorum, while the name is still locked. Otherwise the next
   * create would put another gfid on the remaining bricks: a gfid split-brain. The changelog stays,
   * so that self-heal checks the bricks that did not reply. Returns the bricks that still have the
   * change.
   */
  async #undo<R extends EntryFopReply>(
    ctx: Ctx,
    operation: EntryOperation<R>,
    replies: readonly (R | Failure | undefined)[],
    done: ChildMask,
  ): Promise<ChildMask> {
    const { undo, creates } = operation
    if (undo === undefined) return done
    const mine = whose(replies, done, reply => {
      if (!reply.ok || creates === undefined) return reply.ok
      return operation.gfidOf(reply) === creates.gfid
    })
    const internal = internalCtx(ctx, ctx.lkOwner)
    const undone = await this.#set.onAll(mine, child => callStep(child, internal, undo))
    return without(done, succeeded(undone))
  }
}

/**
 * Without O_EXCL a stale brick would open an older file of that name, and the descriptor's writes
 * would go to that file. The caller opens an existing file after EEXIST.
 */
function exclusive<R extends EntryFopReply>(operation: EntryOperation<R>): EntryOperation<R> {
  const { step } = operation
  if (step.fop !== 'create') return operation
  const args = { ...step.args, flags: step.args.flags | OpenFlag.CREAT | OpenFlag.EXCL }
  return { ...operation, step: { ...step, args } }
}

/** The error of an operation that missed quorum and could not be rolled back. */
function halfDone(replies: readonly ({ readonly ok: boolean } | undefined)[]): Failure {
  // Distribute would repeat an operation that was refused as outgrown.
  const reasons = failuresIn(replies).filter(
    failed => !CONTENT_ERRORS.has(failed.errno) && !isRefusedAsOutgrown(failed),
  )
  return reasons.length > 0 ? worstOf(reasons) : failure(Errno.EIO)
}

/**
 * A stale brick may have opened an older file of that name instead of creating the new one. Turns
 * its success into EEXIST.
 */
function sameCreated<R extends EntryFopReply>(
  { creates, gfidOf }: EntryOperation<R>,
  replies: readonly (R | Failure | undefined)[],
): readonly (R | Failure | undefined)[] {
  if (creates === undefined) return replies
  const isCreated = (reply: R | Failure | undefined): boolean =>
    reply?.ok === true && gfidOf(reply) === creates.gfid
  // No brick created the file: it already existed.
  if (!replies.some(isCreated)) return replies
  return replies.map(reply =>
    reply?.ok === true && !isCreated(reply) ? failure(Errno.EEXIST) : reply,
  )
}

/** The argument of `ReadSelector.blaming` for bricks that miss the change of the parents. */
function lacking<R extends EntryFopReply>(
  { changes }: EntryOperation<R>,
  blamed: ChildMask,
): { blamed: ChildMask; of: readonly Inode[]; what: 'data' } {
  return { blamed, of: changes.map(({ parent }) => parent), what: 'data' }
}

/** The loc of a loc's parent directory. */
export function parentLoc(set: ReplicaSet, loc: Loc): Loc {
  const inode = loc.parent ?? set.self.inodes.obtain(loc.pargfid)
  return gfidLoc(inode)
}
