/**
 * The metadata transaction: setattr and xattr changes under the inode's metadata lock.
 *
 * The lock and the fop go to each brick in one compound. If any lock is contended, the client waits
 * for all locks and repeats the fop on every brick, which is safe because it is idempotent. A fop
 * that is not idempotent takes its locks first.
 */

import {
  type ChangeReply,
  type Ctx,
  Errno,
  type Failure,
  failure,
  type Inode,
  isGone,
  type LockHandle,
  onBug,
  type PlainFop,
  type Reply,
  type Step,
  unguarded,
} from '@ashlar/core'
import {
  type BrickChangelog,
  ChangeKind,
  type ChildMask,
  countersOf,
  negated,
  NO_CHILDREN,
  reporters,
  where,
  without,
  ZERO_COUNTERS,
} from '@ashlar/formats'
import { NO_QUORUM, succeeded } from '../../shared/replies.ts'
import type { ReadSelector } from '../read-selector.ts'
import type { ReplicaSet } from '../replica-set.ts'
import {
  tryLockAll,
  gfidLoc,
  type LockReply,
  type LockRequest,
  lockStep,
  sortReplies,
  unlockAll,
  waitForAll,
} from './lock-calls.ts'
import { changelogsOf, changelogStep } from './changelog-update.ts'
import type { FollowUp } from './data-operation.ts'
import { judge, CONTENT_ERRORS } from './outcome.ts'
import { abortStale, type PreOp, precheck, rollBack } from './pre-op.ts'
import { callStep } from './steps.ts'

const ONCE = countersOf(ChangeKind.METADATA, 1)
/** Too few bricks have a change. `run` finds out why. */
const TOO_FEW: Failure = Object.freeze(failure(Errno.ENOTCONN))

/** One change of an inode's attributes. */
export interface MetadataOperation {
  readonly inode: Inode
  readonly step: Step
  /** Not idempotent: it must not run twice on a brick. */
  readonly once: boolean
}

type Replies<R> = readonly (R | Failure | undefined)[]

/** The replies of `members`, by brick. */
interface BrickReplies<R> {
  /** `UnsyncedWrites.serial` before the requests. */
  readonly sent: number
  readonly members: ChildMask
  /** Replies to the first step of the compound. */
  readonly opening: Replies<R>
  /** Replies to the fop, or to the step that failed before it. */
  readonly replies: Replies<R>
  /** The changelogs that the pre-op returned; undefined without a pre-op. */
  readonly logs: readonly (BrickChangelog | undefined)[] | undefined
}

export class MetadataTransactions {
  readonly #set: ReplicaSet
  readonly #selector: ReadSelector

  constructor(set: ReplicaSet, selector: ReadSelector) {
    this.#set = set
    this.#selector = selector
  }

  async run<R extends { readonly ok: true }>(
    ctx: Ctx,
    operation: MetadataOperation,
  ): Promise<R | Failure> {
    const reply = await this.#transact<R>(ctx, operation)
    if (reply !== TOO_FEW) return reply
    // A removal may be the cause. It takes no lock on the inode, but a brick delays it until the unlock.
    const state = await this.#selector.refresh(ctx, operation.inode)
    return 'ok' in state && isGone(state) ? state : NO_QUORUM
  }

  async #transact<R extends { readonly ok: true }>(
    ctx: Ctx,
    operation: MetadataOperation,
  ): Promise<R | Failure> {
    const set = this.#set
    const refused = await precheck(set, this.#selector, ctx, operation.inode, 'metadata')
    if (refused !== undefined) return refused
    const lock = set.newLock(ctx)
    const { owner } = lock
    const request: LockRequest = { kind: 'metadata', loc: gfidLoc(operation.inode) }
    const { up } = set
    if (operation.once) {
      const asked = await tryLockAll(set, up, lock, request)
      if (asked.contended === NO_CHILDREN && asked.granted !== NO_CHILDREN) {
        return this.#underLock(ctx, operation, lock, request, asked.granted)
      }
      if (asked.granted !== NO_CHILDREN) unlockAll(set, asked.granted, lock, [request])
      return this.#underLock(ctx, operation, lock, request, await this.#wait(up, lock, request))
    }
    const opening = [lockStep(set.name, owner, request, 'try')]
    const tried = await this.#send<R>(ctx, operation, owner, up, opening)
    const { granted, contended } = sortReplies(tried.opening as (LockReply | undefined)[])
    if (contended === NO_CHILDREN) {
      const reply = await this.#settle(ctx, operation, owner, tried)
      if (granted !== NO_CHILDREN) unlockAll(set, granted, lock, [request])
      return reply
    }
    // Roll back the blame: the retry has its own pre-op, perhaps on other bricks, none of which may
    // have good metadata.
    if (tried.logs !== undefined) await rollBack(set, owner, this.#preOp(operation, tried), 'blame')
    if (granted !== NO_CHILDREN) unlockAll(set, granted, lock, [request])
    const held = await this.#wait(up, lock, request)
    const reply = await this.#underLock<R>(ctx, operation, lock, request, held)
    // The retry failed, but the first attempt changed some bricks: leave them to self-heal.
    const alone = succeeded(tried.replies)
    if (!reply.ok && alone !== NO_CHILDREN) await this.#markDirty(operation.inode, owner, alone)
    return reply
  }

  /**
   * Runs the operation after a write, and if possible in the write's compound. Unless it succeeds
   * there on every brick, it is repeated as a transaction of its own. Returns no second reply if the
   * write fails.
   */
  async runAfter(
    ctx: Ctx,
    operation: MetadataOperation,
    write: (followUp?: FollowUp) => Promise<Reply<'writev'>>,
  ): Promise<Reply<PlainFop>[]> {
    const set = this.#set
    const { inode, step } = operation
    const lock = set.newLock(ctx)
    const { owner } = lock
    const request: LockRequest = { kind: 'metadata', loc: gfidLoc(inode) }
    let changes: readonly (Reply<PlainFop> | undefined)[] = []
    const followUp: FollowUp = {
      steps: [lockStep(set.name, owner, request, 'try'), { ...step, ctx }],
      replied: replies => {
        changes = replies.map(each => each[1])
        // Held any longer, the lock could deadlock with the write's wait for the data lock.
        unlockAll(set, succeeded(replies.map(each => each[0])), lock, [request])
      },
    }
    const follows =
      set.options['optimistic-change-log'] &&
      (await precheck(set, this.#selector, ctx, inode, 'metadata')) === undefined
    const written = await write(follows ? followUp : undefined)
    const changed = succeeded(changes)
    if (written.ok && changed === set.all) {
      const replies = { replies: changes, done: changed }
      return [written, await this.#selector.reply<Reply<PlainFop>>(ctx, inode, replies)]
    }
    const repeated = written.ok ? await this.run<ChangeReply>(ctx, operation) : undefined
    // The first attempt has changed some bricks only: leave them to self-heal.
    if (repeated?.ok !== true && changed !== NO_CHILDREN)
      await this.#markDirty(inode, owner, changed)
    return repeated === undefined ? [written] : [written, repeated]
  }

  #wait(members: ChildMask, lock: LockHandle, request: LockRequest): Promise<ChildMask | Failure> {
    return waitForAll(this.#set, members, lock, [request])
  }

  /**
   * Sends the `opening` steps, the pre-op if one is needed, and the fop to `members`. The pre-op
   * blames the absent bricks.
   */
  async #send<R extends { readonly ok: true }>(
    ctx: Ctx,
    { inode, step }: MetadataOperation,
    owner: Ctx,
    members: ChildMask,
    opening: readonly Step[],
  ): Promise<BrickReplies<R>> {
    const set = this.#set
    const sent = set.unsynced.serial
    const absent = without(set.all, members)
    const hasPreOp = absent !== NO_CHILDREN || !set.options['optimistic-change-log']
    const update = hasPreOp ? [this.#changelogStep(inode, owner, absent, ONCE, ONCE)] : []
    const steps = [...opening, ...update, step]
    if (steps.length === 1) {
      const replies = await set.onAll(members, child => callStep<R>(child, ctx, step))
      return { sent, members, opening: [], replies, logs: undefined }
    }
    const answers = await this.#selector.blaming(
      { blamed: absent, of: [inode], what: 'metadata' },
      members,
      child => child.compound(ctx, { steps }),
    )
    const from = (at: number): Replies<R> =>
      answers.map(answer =>
        answer?.ok === true ? (answer.replies.at(at) as R | Failure | undefined) : answer,
      )
    const logs = hasPreOp ? changelogsOf(set, answers, opening.length) : undefined
    return { sent, members, opening: from(0), replies: from(-1), logs }
  }

  /** Runs the operation on the locked `members`, then unlocks them. */
  async #underLock<R extends { readonly ok: true }>(
    ctx: Ctx,
    operation: MetadataOperation,
    lock: LockHandle,
    request: LockRequest,
    members: ChildMask | Failure,
  ): Promise<R | Failure> {
    if (typeof members !== 'number') return members
    const set = this.#set
    try {
      const absent = without(set.all, members)
      // A brick that disconnected during the wait for the lock may have had the only good replica.
      const refused =
        absent === NO_CHILDREN
          ? undefined
          : await precheck(set, this.#selector, ctx, operation.inode, 'metadata', members)
      if (refused !== undefined) return refused
      const asked = await this.#send<R>(lock.guard(ctx), operation, lock.owner, members, [])
      return await this.#settle(ctx, operation, lock.owner, asked)
    } finally {
      unlockAll(set, members, lock, [request])
    }
  }

  /** Evaluates the replies. */
  async #settle<R extends { readonly ok: true }>(
    ctx: Ctx,
    operation: MetadataOperation,
    owner: Ctx,
    asked: BrickReplies<R>,
  ): Promise<R | Failure> {
    const set = this.#set
    const { inode } = operation
    const { members, replies, sent, logs } = asked
    const hasPreOp = logs !== undefined
    if (hasPreOp && members !== set.all && set.lacksGoodReplica(ChangeKind.METADATA, logs))
      return abortStale(set, this.#selector, owner, this.#preOp(operation, asked))
    const lazy: Ctx = { ...owner, lazy: true }
    const judged = judge(operation.step.fop, replies, members)
    if (judged.kind === 'refused') {
      if (hasPreOp)
        rollBack(set, lazy, this.#preOp(operation, asked), 'blame and dirty').catch(
          onBug(set.env, 'a changelog update'),
        )
      return judged.failure
    }
    const { done, failed } = judged
    const kept =
      failed === NO_CHILDREN || (await this.#selector.hadGoodReplica(ctx, inode, 'metadata', done))
    if (!kept || !set.hasQuorum(done)) {
      // The replicas now differ: leave them to self-heal.
      if (!hasPreOp) await this.#markDirty(inode, owner, done)
      const { failure: said = NO_QUORUM } = judged
      if (done === NO_CHILDREN || !CONTENT_ERRORS.has(said.errno)) return said
      // An error about content may come from stale bricks. Or another client's first attempt has
      // changed just the bricks that succeeded.
      const refusing = refusedWith(replies, said.errno)
      const isRemoval = said.errno === Errno.ENODATA && operation.step.fop.endsWith('removexattr')
      const isValid =
        set.hasQuorum(isRemoval ? refusing | done : refusing) &&
        (await this.#selector.hadGoodReplica(ctx, inode, 'metadata', refusing))
      return isValid ? said : TOO_FEW
    }
    if (failed !== NO_CHILDREN) {
      const dirty = hasPreOp ? negated(ONCE) : ZERO_COUNTERS
      const blame = this.#changelogStep(inode, owner, failed, ONCE, dirty)
      const blamed = await this.#selector.blaming(
        { blamed: failed, of: [inode], what: 'metadata' },
        done,
        child => callStep(child, owner, blame),
      )
      if (!set.hasQuorum(succeeded(blamed))) {
        const lacking = refusedWith(replies, Errno.ESTALE) | refusedWith(blamed, Errno.ESTALE)
        return set.hasQuorum(lacking) ? failure(Errno.ESTALE) : TOO_FEW
      }
    } else if (hasPreOp) {
      const clear = this.#changelogStep(inode, lazy, NO_CHILDREN, ZERO_COUNTERS, negated(ONCE))
      set
        .onAll(done, child => callStep(child, lazy, clear))
        .catch(onBug(set.env, 'a changelog update'))
    }
    set.unsynced.wroteXattrs(inode.gfid, done, sent, operation.step.args.xdata)
    return this.#selector.reply<R>(ctx, inode, { replies, done })
  }

  #preOp({ inode }: MetadataOperation, { members, logs = [] }: BrickReplies<unknown>): PreOp {
    const absent = without(this.#set.all, members)
    return { inode, kind: ChangeKind.METADATA, absent, recorded: reporters(logs) }
  }

  /** Needs no lock. */
  async #markDirty(inode: Inode, owner: Ctx, members: ChildMask): Promise<void> {
    const ctx = unguarded(owner)
    const dirty = this.#changelogStep(inode, ctx, NO_CHILDREN, ZERO_COUNTERS, ONCE)
    await this.#set.onAll(members, child => callStep(child, ctx, dirty))
  }

  #changelogStep(
    inode: Inode,
    ctx: Ctx,
    blamed: ChildMask,
    blame: typeof ONCE,
    dirty: typeof ONCE,
  ): Step {
    const update = { loc: gfidLoc(inode), blamed, blame, dirty, readsAll: blamed !== NO_CHILDREN }
    return changelogStep(this.#set, ctx, update) as Step
  }
}

function refusedWith(replies: Replies<{ readonly ok: true }>, errno: Errno): ChildMask {
  return where(replies.length, index => {
    const reply = replies[index]
    return reply?.ok === false && reply.errno === errno
  })
}
