/**
 * EagerLock: this client's data lock on one file, and the pre-op and post-op that go with it.
 *
 *   free ─▶ acquiring ─────────▶ held ─────────────────────▶ releasing ─────────▶ free
 *           one compound: lock,  until it is idle for        asynchronously: fsync,
 *           pre-op (dirty +1,    post-op-delay-secs, is      post-op (dirty −1),
 *           blame absent bricks) contended, or a brick       unlock
 *           and the first fop    comes up
 *
 * While the lock is held, each fop costs one round trip. A brick that fails a fop is blamed on the
 * others before the fop is acknowledged, and gets no further fops under this lock.
 * acquisition.ts has the state of one hold, data-verdict.ts judges the replies, and data-blames.ts
 * writes the blame.
 */

import {
  assert,
  type Ctx,
  exceeds,
  type Failure,
  type Inode,
  onBug,
  type PlainFop,
  type Reply,
  type Step,
  type Subvolume,
} from '@ashlar/core'
import {
  type BrickChangelog,
  ChangeKind,
  type Changelogs,
  type ChildMask,
  countersOf,
  indices,
  judgeReplicas,
  NO_CHILDREN,
  reporters,
  without,
  ZERO_COUNTERS,
} from '@ashlar/formats'
import { type Claim, Claims, type RangeClaim, rangesConflict } from '../../shared/claims.ts'
import { NO_QUORUM, succeeded, whose } from '../../shared/replies.ts'
import { openFdOf, type ReadSelector } from '../read-selector.ts'
import type { ReplicaSet } from '../replica-set.ts'
import { Acquisition } from './acquisition.ts'
import { byOffset } from './append-offsets.ts'
import { DATA_ONCE, DataBlames } from './data-blames.ts'
import { changedRange, type DataOperation, shortAsFailures } from './data-operation.ts'
import {
  CHANGES,
  CLEAN,
  gfidLoc,
  type LockReply,
  type LockRequest,
  lockStep,
  sortReplies,
  unlockAll,
  waitForAll,
} from './lock-calls.ts'
import { type ChangelogUpdate, changelogStep } from './changelog-update.ts'
import { quorumError, verdictOn } from './data-verdict.ts'
import { judge } from './outcome.ts'
import { abortStale, type PreOp, precheck, rollBack } from './pre-op.ts'
import { callStep } from './steps.ts'

/** An older lock is released when no fop is in flight, in case no brick reports contention. */
const HELD_MAX_MS = 5000

type Phase = 'free' | 'acquiring' | 'held' | 'releasing'

export class EagerLock {
  readonly blames: DataBlames
  readonly #set: ReplicaSet
  readonly #selector: ReadSelector
  readonly #inode: Inode
  readonly #owner: Ctx
  readonly #ranges = new Claims<RangeClaim>(rangesConflict)
  #phase: Phase = 'free'
  /** Resolves when the phase may have changed. */
  #phaseChange: Promise<unknown> | undefined
  #users = 0
  #drained: (() => void) | undefined
  /** The current hold, or the last one while the lock is free. */
  #held: Acquisition
  /** Counts the operations that have started. */
  #operations = 0

  constructor(set: ReplicaSet, selector: ReadSelector, inode: Inode, owner: Ctx) {
    this.#set = set
    this.#selector = selector
    this.#inode = inode
    this.#owner = owner
    this.blames = new DataBlames(set, selector, inode, owner)
    this.#held = new Acquisition(set, this.#owner)
  }

  /**
   * Call when an fsync of the file begins, and call the result when it has succeeded. If nothing
   * was written meanwhile, the post-op needs no fsync of its own.
   */
  syncing(): () => void {
    const written = this.#users > 0 ? -1 : this.#operations
    return () => {
      this.blames.isStored = true
      if (written === this.#operations && this.#users === 0) this.#held.isUnstable = false
    }
  }

  /** Releases the lock once the fops in flight are done: it is contended, or idle. */
  requestRelease(): void {
    if (this.#phase === 'acquiring') this.#held.end()
    else if (this.#phase === 'held') this.#startRelease()
  }

  /** Releases the lock, and resolves when the post-op and unlock are done. */
  async released(): Promise<void> {
    this.requestRelease()
    while (this.#phase === 'releasing') await this.#phaseChange
  }

  /** Runs an operation on all bricks. */
  async run<R extends { readonly ok: true }>(
    ctx: Ctx,
    operation: DataOperation<R>,
  ): Promise<R | Failure> {
    const claim: Claim<RangeClaim> =
      this.#ranges.tryClaim(operation.range) ?? (await this.#ranges.claim(operation.range))
    this.#operations += 1
    try {
      for (;;) {
        if (this.#phase === 'held' && this.#held.isUsable) {
          await this.#handleDisconnects()
          // The remaining bricks may be too few, while another brick has come up.
          // The lock can be released while a disconnected brick is being blamed.
          if (this.#phase === 'held' && !this.#held.isEnding)
            return await this.#runLocked(ctx, operation)
        }
        if (this.#phase === 'held') this.#startRelease()
        if (this.#phase === 'free') return await this.#acquire(ctx, operation)
        await this.#phaseChange
      }
    } finally {
      this.#ranges.release(claim)
    }
  }

  /** Blames a disconnected brick for the writes so far, before it can reconnect without them. */
  brickDisconnected(): void {
    if (this.#phase !== 'held') return
    this.#handleDisconnects().catch(onBug(this.#set.env, 'blaming a disconnected brick'))
  }

  /**
   * Blames the bricks that have disconnected. The others continue under the same lock, so that no
   * write has to wait for their fsync.
   */
  async #handleDisconnects(): Promise<void> {
    const held = this.#held
    if (held.hasNewLoss) held.dropping = this.#dropDisconnected(held)
    await held.dropping
  }

  async #dropDisconnected(held: Acquisition): Promise<void> {
    const lost = held.dropLost()
    // A brick that has lost the lock without a disconnect would otherwise miss every further write.
    if ((lost & this.#set.up) !== NO_CHILDREN) held.end()
    if (lost === NO_CHILDREN || held.keepsDirty) return
    const recorded = await this.blames.blameDisconnected(lost, held.members)
    if (recorded === NO_CHILDREN) held.abandon()
    else held.exclude(without(this.#set.all, recorded))
  }

  /** Runs an operation under the lock that is already held. */
  async #runLocked<R extends { readonly ok: true }>(
    ctx: Ctx,
    operation: DataOperation<R>,
  ): Promise<R | Failure> {
    this.#users += 1
    if (this.#users === 1) this.#set.idle.remove(this)
    try {
      const members = this.#held.members
      const refused = operation.admit && (await operation.admit(members))
      if (refused !== undefined) return refused
      if (!this.#set.hasQuorum(members)) return NO_QUORUM
      const guarded = this.#held.lock.guard(ctx)
      const sent = this.#set.unsynced.serial
      const replies = await this.#set.onAll(members, (child, index) =>
        callStep<R>(child, guarded, operation.step(index)),
      )
      return await this.#settle(ctx, operation, { members, sent }, replies)
    } finally {
      this.#endOperation()
    }
  }

  /** Acquires the lock, and runs the first operation with it. */
  async #acquire<R extends { readonly ok: true }>(
    ctx: Ctx,
    operation: DataOperation<R>,
  ): Promise<R | Failure> {
    assert(this.#phase === 'free', 'only a free eager lock is acquired')
    assert(this.#held.locked === NO_CHILDREN, 'a free eager lock is held on no brick')
    const { promise, resolve: phaseChanged } = Promise.withResolvers<void>()
    this.#phaseChange = promise
    this.#phase = 'acquiring'
    this.#users = 1
    this.#set.self.inodes.ref(this.#inode)
    try {
      return await this.#acquireAndRun(ctx, operation)
    } finally {
      assert(this.#phase === 'acquiring', 'an eager lock is not released while it is acquired')
      this.#phase = this.#held.locked === NO_CHILDREN ? 'free' : 'held'
      if (this.#phase === 'free') this.#set.self.inodes.unref(this.#inode)
      this.#endOperation()
      phaseChanged()
    }
  }

  async #acquireAndRun<R extends { readonly ok: true }>(
    ctx: Ctx,
    operation: DataOperation<R>,
  ): Promise<R | Failure> {
    const set = this.#set
    const refused = await precheck(set, this.#selector, ctx, this.#inode, 'data')
    if (refused !== undefined) return refused
    const members = set.up
    const held = (this.#held = new Acquisition(set, this.#owner))
    if (operation.once || operation.admit !== undefined)
      return this.#runAfterWait(ctx, operation, members, NO_CHILDREN)
    const sent = set.unsynced.serial
    const absent = without(set.all, members)
    // On Ashlar bricks the lock itself implies the pre-op.
    held.hasImplicitPreOp = absent === NO_CHILDREN && set.areAshlar(members)
    const opening = held.hasImplicitPreOp
      ? [lockStep(set.name, held.lock.owner, this.#request, 'try', CHANGES)]
      : [
          lockStep(set.name, held.lock.owner, this.#request, 'try'),
          this.#preOpStep(absent, absent !== NO_CHILDREN),
        ]
    const at = opening.length
    const followUp = held.hasImplicitPreOp ? operation.followUp : undefined
    const replies = await this.blames.blaming(absent, members, (child, index) =>
      child.compound(ctx, {
        steps: [...opening, operation.step(index), ...(followUp?.steps ?? [])],
      }),
    )
    const steps = replies.map(reply =>
      reply === undefined || !reply.ok ? reply : reply.replies.slice(0, at + 1),
    )
    followUp?.replied(replies.map(reply => (reply?.ok === true ? reply.replies.slice(at + 1) : [])))
    const locks = sortReplies(
      steps.map(each => (Array.isArray(each) ? (each[0] as LockReply) : each)),
    )
    const logs: (BrickChangelog | undefined)[] = []
    for (const index of held.hasImplicitPreOp ? [] : indices(locks.granted)) {
      const preOp = (steps[index] as Reply<PlainFop>[])[1] as Reply<'xattrop'> | undefined
      this.#recordPreOp(index, preOp)
      if (preOp?.ok === true) logs[index] = set.changelog(preOp.dict)
    }
    if (locks.contended !== NO_CHILDREN) {
      // Contended: the fop ran without all locks. Wait for them, then repeat it on every brick.
      held.makePreOpExplicit(locks.granted)
      if (absent !== NO_CHILDREN)
        await rollBack(set, held.lock.owner, this.#preOp(absent, logs), 'blame')
      unlockAll(set, locks.granted, held.lock, [this.#request])
      const tried = whose(
        steps,
        locks.granted,
        each => Array.isArray(each) && each[at]?.ok === true,
      )
      return this.#runAfterWait(ctx, operation, members, tried)
    }
    held.granted(locks.granted)
    if (!set.hasQuorum(locks.granted)) {
      held.abandon()
      // If the other data brick has died before the pre-op, an arbiter's blame would leave the file
      // without a source.
      if ((reporters(logs) & set.dataBricks) === NO_CHILDREN)
        await rollBack(set, held.lock.owner, this.#preOp(absent, logs), 'blame')
      const last = steps.map(each => (Array.isArray(each) ? each.at(-1) : each))
      return quorumError(set, locks.granted, last)
    }
    if (absent !== NO_CHILDREN && set.lacksGoodReplica(ChangeKind.DATA, logs))
      return this.#abortStale(absent, logs)
    const own = steps.map(each =>
      Array.isArray(each) ? ((each[at] ?? each.at(-1)) as R | Failure) : each,
    )
    return await this.#settle(ctx, operation, { members, sent }, own)
  }

  /**
   * Waits for the lock, and runs the first operation. The bricks `tried` have already run it under
   * their own lock alone, so if it now fails, the replicas differ and dirty must stay set.
   */
  async #runAfterWait<R extends { readonly ok: true }>(
    ctx: Ctx,
    operation: DataOperation<R>,
    members: ChildMask,
    tried: ChildMask,
  ): Promise<R | Failure> {
    const granted = await waitForAll(this.#set, members, this.#held.lock, [this.#request])
    if (typeof granted !== 'number') return granted
    this.#held.granted(granted)
    const reply = await this.#runWithPreOp(ctx, operation)
    if (!reply.ok && tried !== NO_CHILDREN) this.#held.abandon()
    return reply
  }

  async #runWithPreOp<R extends { readonly ok: true }>(
    ctx: Ctx,
    operation: DataOperation<R>,
  ): Promise<R | Failure> {
    const set = this.#set
    const members = this.#held.members
    // A brick that disconnected during the wait for the lock may have had the only good replica.
    const refused =
      (operation.admit && (await operation.admit(members))) ??
      (members === set.all
        ? undefined
        : await precheck(set, this.#selector, ctx, this.#inode, 'data', members))
    if (refused !== undefined) {
      this.#held.end()
      return refused
    }
    const absent = without(set.all, members)
    const logs: (BrickChangelog | undefined)[] = []
    const ask = async (child: Subvolume, index: number): Promise<R | Failure> => {
      const steps = [this.#preOpStep(absent, true), operation.step(index)]
      const reply = await child.compound(this.#held.lock.guard(ctx), { steps })
      if (!reply.ok) return reply
      const preOp = reply.replies[0] as Reply<'xattrop'> | undefined
      this.#recordPreOp(index, preOp)
      if (preOp?.ok === true) logs[index] = set.changelog(preOp.dict)
      return (reply.replies[1] ?? reply.replies[0]) as R | Failure
    }
    const sent = set.unsynced.serial
    const replies = await this.blames.blaming(absent, members, ask)
    // The previous lock holder may have blamed a brick since the last refresh.
    this.#selector.blame(this.#inode, judgeReplicas(set, ChangeKind.DATA, logs).stale, 'data')
    if (absent !== NO_CHILDREN && set.lacksGoodReplica(ChangeKind.DATA, logs))
      return this.#abortStale(absent, logs)
    return this.#settle(ctx, operation, { members, sent }, replies)
  }

  #abortStale(absent: ChildMask, logs: Changelogs): Promise<Failure> {
    this.#held.abandon()
    return abortStale(this.#set, this.#selector, this.#held.lock.owner, this.#preOp(absent, logs))
  }

  #preOp(absent: ChildMask, logs: Changelogs): PreOp {
    const inode = this.#inode
    return { inode, fd: openFdOf(inode), kind: ChangeKind.DATA, absent, recorded: reporters(logs) }
  }

  #recordPreOp(index: number, reply: Reply<'xattrop'> | undefined): void {
    if (reply?.ok === true)
      this.#held.raisedDirty(index, this.#set.changelog(reply.dict).dirty[ChangeKind.DATA])
  }

  /**
   * The pre-op: raises dirty and blames `absent`. With `readsAll`, it returns the whole changelog.
   */
  #preOpStep(absent: ChildMask, readsAll = false): Step {
    return changelogStep(this.#set, this.#held.lock.owner, {
      ...this.blames.subject,
      blamed: absent,
      blame: DATA_ONCE,
      dirty: DATA_ONCE,
      readsAll,
    }) as Step
  }

  /** Evaluates the replies. Any blame is written before the operation is acknowledged. */
  async #settle<R extends { readonly ok: true }>(
    ctx: Ctx,
    operation: DataOperation<R>,
    { members, sent }: { readonly members: ChildMask; readonly sent: number },
    replies: readonly (R | Failure | undefined)[],
  ): Promise<R | Failure> {
    const set = this.#set
    const held = this.#held
    const unsynced = held.isUnstable
    if (operation.unstable) held.isUnstable = true
    const whole = shortAsFailures(operation, replies)
    const judged = judge('writev', whole, members)
    if (judged.kind === 'refused') {
      if (operation.failsMidway === true) held.abandon()
      return judged.failure
    }
    const { done, failed } = judged
    const sources =
      failed === NO_CHILDREN ? 'good' : await this.blames.judgeSources(ctx, done, whole)
    const verdict = verdictOn(set, { replies: whole, done, failed, sources })
    if (verdict.failure !== undefined) {
      held.abandon()
      // No brick is blamed for this fop, but a disconnected brick may have lost earlier
      // acknowledged writes.
      const lost = held.members & held.lost
      if (unsynced && lost !== NO_CHILDREN)
        await this.blames.blameDisconnected(lost, without(held.members, lost))
    }
    held.exclude(verdict.excluded)
    if (failed !== NO_CHILDREN && sources !== 'overruled')
      this.#selector.blame(this.#inode, failed, 'data')
    if (verdict.failure !== undefined) return verdict.failure
    if (verdict.blamed !== NO_CHILDREN) {
      let recorded = await this.blames.blame(verdict.blamed, done, changedRange(operation, whole))
      // The blame for a synchronous write must be as durable as the write.
      if (!operation.unstable) recorded = succeeded(await this.blames.fsync(recorded))
      if (!set.hasQuorum(recorded)) {
        held.end()
        return NO_QUORUM
      }
      // Where the lock was lost since the reply, a heal from a blamed brick may have undone the change.
      if (!set.hasQuorum(without(recorded, held.lost))) {
        held.abandon()
        return NO_QUORUM
      }
    }
    const offsets = operation.once ? byOffset(whole, done & set.dataBricks) : undefined
    if (offsets !== undefined && offsets.length > 1) {
      const unrecorded = await this.blames.blameShifted(ctx, held, offsets, done)
      if (unrecorded !== undefined) {
        held.abandon()
        return unrecorded
      }
    }
    if (done !== set.all) set.unsynced.changedOn(this.#inode.gfid, done)
    if (operation.unstable) {
      const holders = this.#holders(done)
      set.unsynced.wrote(this.#inode.gfid, holders, sent, without(done, holders | held.lost))
    }
    return this.#selector.reply<R>(ctx, this.#inode, { replies, done })
  }

  /** The bricks of `done` from which a heal would restore the write: not the stale or disconnected ones. */
  #holders(done: ChildMask): ChildMask {
    const set = this.#set
    const stale = without(set.dataBricks, this.#selector.known(this.#inode)?.data ?? set.all)
    const holders = without(done, stale | this.#held.lost)
    return set.canRestore(holders) ? holders : done
  }

  #endOperation(): void {
    this.#users -= 1
    const age = this.#set.env.clock.monotonic() - this.#held.since
    if (this.#phase === 'held' && exceeds(this.#set.env, 'busyLockMs', age)) this.#held.end()
    if (this.#users > 0) return
    this.#drained?.()
    this.#drained = undefined
    if (this.#phase !== 'held') return
    if (!this.#held.isUsable || age > HELD_MAX_MS || !this.#set.options['eager-lock']) {
      this.#startRelease()
    } else this.#set.idle.add(this)
  }

  #startRelease(): void {
    if (this.#phase !== 'held') return
    this.#phase = 'releasing'
    this.#phaseChange = this.#release().finally(() => {
      assert(this.#phase === 'releasing', 'an eager lock is not reacquired before its unlock')
      this.#phase = 'free'
      this.#set.self.inodes.unref(this.#inode)
    })
  }

  async #release(): Promise<void> {
    this.#set.idle.remove(this)
    if (this.#users > 0) {
      await new Promise<void>(resolve => {
        this.#drained = resolve
      })
    }
    // Until a disconnected brick is blamed, only the dirty mark shows that it may have lost writes.
    await this.#held.dropping
    const { lost } = this.#held
    const locked = this.#held.unlock()
    const flushes = this.#held.isUnstable && this.#set.options['ensure-durability']
    const doubtful = flushes && !this.#held.keepsDirty ? this.#held.members & lost : NO_CHILDREN
    let members = without(this.#held.members & this.#set.up, lost)
    if (this.#held.keepsDirty) {
      // No post-op follows, but these bricks can become the only source of acknowledged writes.
      if (flushes) await this.blames.makeDurable(members)
      members = NO_CHILDREN
    }
    if (doubtful !== NO_CHILDREN) members = await this.blames.blameDisconnected(doubtful, members)
    await new Promise<void>(done => {
      this.#set.postOps.add({
        locked,
        members,
        unsynced: flushes ? members & this.#set.dataBricks : NO_CHILDREN,
        durable: () => this.blames.makeDurable(members),
        steps: (index, clean) => this.#postOpAndUnlock(index, clean),
        done,
      })
    })
    this.blames.isStored ||= flushes && (members & this.#set.up) === this.#set.all
    this.#set.unsynced.postOpDone(this.#inode.gfid)
  }

  #postOpAndUnlock(index: number, clean: boolean): { update: Step | undefined; unlock: Step } {
    const update: ChangelogUpdate = {
      blamed: NO_CHILDREN,
      blame: ZERO_COUNTERS,
      dirty: countersOf(ChangeKind.DATA, -this.#held.dirtyOn(index)),
      ...this.blames.subject,
    }
    const { owner } = this.#held.lock
    return {
      update: clean ? changelogStep(this.#set, owner, update) : undefined,
      unlock: lockStep(
        this.#set.name,
        owner,
        this.#request,
        'unlock',
        clean && this.#held.hasImplicitPreOp ? CLEAN : undefined,
      ),
    }
  }

  get #request(): LockRequest {
    return { kind: 'data', loc: gfidLoc(this.#inode) }
  }
}
