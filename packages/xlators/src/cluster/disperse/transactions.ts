/** Transactions: lock, read version and size, operate, combine the replies, update, unlock. */

import {
  type Ctx,
  Errno,
  type Failure,
  failure,
  type Gfid,
  type Inode,
  isBrickFault,
  isGone,
  type Loc,
  NULL_GFID,
  onBug,
  type PlainFop,
  ROOT_CTX,
  S_IFREG,
  type Subvolume,
  unsent,
} from '@ashlar/core'
import { type ChildMask, isZeroPair, NO_CHILDREN } from '@ashlar/formats'
import { internalCtx } from '../shared/child-set.ts'
import { IdleSweep } from '../shared/idle-sweep.ts'
import { groupReplies, type Replies, type Success, vote } from './combine.ts'
import type { DisperseSet } from './disperse-set.ts'
import { EagerLock, type Extent } from './eager-lock.ts'
import { Change, type InodeLock } from './inode-lock.ts'
import type { OptionalLock } from './optional-lock.ts'
import { AbandonedFiles } from './undo/abandoned-files.ts'
import { takeLock } from './undo/recovery.ts'

export const EVERYTHING: Extent = { start: 0, end: Number.POSITIVE_INFINITY, exclusive: true }
export const READ_ALL: Extent = { start: 0, end: Number.POSITIVE_INFINITY, exclusive: false }
/** Waits for no write. */
export const NO_BYTES: Extent = { start: 0, end: 0, exclusive: false }

export type Call<R> = (child: Subvolume, index: number) => Promise<R | Failure>
/** `ctx` is the caller's, with the locks that the change needs. */
export type ChangeCall<R> = (child: Subvolume, ctx: Ctx) => Promise<R | Failure>

export class Transactions {
  readonly #set: DisperseSet
  readonly #locks = new Map<Gfid, EagerLock>()
  readonly #trying = new Map<Gfid, OptionalLock>()
  readonly #abandoned: AbandonedFiles
  readonly #idleFiles: IdleSweep
  readonly #idleOthers: IdleSweep

  constructor(set: DisperseSet) {
    const { options, env } = set
    this.#set = set
    this.#abandoned = new AbandonedFiles(gfid => this.#recover(gfid), onBug(env, 'a recovery'))
    this.#idleFiles = new IdleSweep(env, () => options['eager-lock-timeout'] * 1000)
    this.#idleOthers = new IdleSweep(env, () => options['other-eager-lock-timeout'] * 1000)
  }

  get heldCount(): number {
    return this.#locks.size
  }

  /** This client holds the inode's lock, so a transaction needs no round trip to start. */
  holds(inode: Inode): boolean {
    const eager = this.#locks.get(inode.gfid)
    return eager?.lock !== undefined && !eager.retiring
  }

  /** This client holds the inode's lock, and no brick can lack a change, not even an interrupted one. */
  holdsOnAll(inode: Inode): boolean {
    const lock = this.#locks.get(inode.gfid)?.lock
    return this.holds(inode) && lock?.good === this.#set.all && !lock.suspect
  }

  /** This client neither holds nor requests the inode's lock. */
  isUnlocked({ gfid }: Inode): boolean {
    return !this.#locks.has(gfid) && !this.#trying.has(gfid)
  }

  /** Runs `send`, which also tries the locks, and keeps those as eager locks that every brick has granted. */
  async trying<R extends Success>(
    locks: readonly OptionalLock[],
    send: () => Promise<R | Failure>,
  ): Promise<R | Failure> {
    for (const pending of locks) this.#trying.set(pending.gfid, pending)
    const reply = await send().finally(() => {
      for (const { gfid } of locks) this.#trying.delete(gfid)
    })
    const abandoned: Promise<void>[] = []
    for (const pending of locks) {
      // Another operation of this client may have found the inode, and be waiting for its lock.
      const lock = reply.ok && !this.#locks.has(pending.gfid) ? pending.complete() : undefined
      if (lock === undefined) abandoned.push(pending.abandon())
      else {
        const eager = this.#open(lock.inode, lock)
        eager.enter()
        eager.leave()
      }
    }
    await Promise.all(abandoned)
    return reply
  }

  /**
   * Runs `body` under the inode's lock, and then the post-op if `change` is not NONE. Nested calls
   * must lock in descending order of gfid, as GlusterFS does, or clients deadlock.
   */
  async run<R extends Success>(
    ctx: Ctx,
    inode: Inode,
    change: Change,
    extent: Extent | ((lock: InodeLock) => Extent),
    body: (lock: InodeLock) => Promise<R | Failure>,
  ): Promise<R | Failure> {
    for (;;) {
      const reply = await this.#attempt(ctx, inode, change, extent, body)
      if (reply !== undefined) return reply
    }
  }

  /** Undefined if it needs a new lock, for example to recover an interrupted change that it waited for. */
  async #attempt<R extends Success>(
    ctx: Ctx,
    inode: Inode,
    change: Change,
    extent: Extent | ((lock: InodeLock) => Extent),
    body: (lock: InodeLock) => Promise<R | Failure>,
  ): Promise<R | Failure | undefined> {
    const set = this.#set
    if (!inode.linked) return failure(Errno.ESTALE)
    let eager = this.#locks.get(inode.gfid)
    while (eager?.retiring === true) {
      await eager.closed
      eager = this.#locks.get(inode.gfid)
    }
    if (!set.hasQuorum(set.up)) return unsent(set.noQuorum)
    eager ??= this.#open(inode, takeLock(set, internalCtx(ctx, set.nextOwner()), inode, change))
    eager.enter()
    try {
      const lock = await eager.ready
      if (!lock.ok) return unsent(lock)
      if (lock.partial && change !== Change.READ) {
        // A change under this lock would outdate a brick that is merely late.
        eager.retire()
        return undefined
      }
      const claim = await eager.claims.claim(typeof extent === 'function' ? extent(lock) : extent)
      try {
        lock.dropLost()
        if (lock.isRemoved) eager.retire()
        if (lock.recoverable || lock.isRemoved) return undefined
        if (isZeroPair(change)) return await body(lock)
        if (lock.damage.awaitsRecovery) {
          // The next lock tries the recovery again.
          eager.retire()
          return unsent(set.noQuorum)
        }
        const refused = await lock.prepare(change)
        if (refused !== undefined) return unsent(refused)
        const reply = await body(lock)
        const unrecorded = await lock.record()
        return reply.ok ? (unrecorded ?? reply) : reply
      } finally {
        eager.claims.release(claim)
      }
    } finally {
      eager.leave()
    }
  }

  /**
   * Runs `action` on the inode of `loc`. Distribute passes some locs with a gfid but no linked
   * inode.
   */
  at<R>(loc: Loc, action: (inode: Inode) => Promise<R>): Promise<R> {
    const { inode, gfid } = loc
    return inode.linked || gfid === NULL_GFID ? action(inode) : this.#set.withInode(gfid, 0, action)
  }

  /** Sends a change to the bricks that are members of all `locks`, and combines the replies. `amend` may roll it back first. */
  async apply<R extends Success>(
    ctx: Ctx,
    locks: readonly InodeLock[],
    call: ChangeCall<R>,
    keyOf?: (reply: R) => string,
    amend?: (replies: Replies<R>, guarded: Ctx) => Promise<Replies<R>>,
  ): Promise<R | Failure> {
    const set = this.#set
    const good = locks.reduce((mask, lock) => mask & lock.good, set.all)
    if (!set.hasWriteQuorum(good)) return set.noQuorum
    const members = locks.reduce((mask, lock) => mask & lock.members, set.all)
    const guarded = locks.reduce((inner, { handle }) => handle.guard(inner), ctx)
    const replies = await set.onAll(members, child => call(child, guarded))
    return this.settle(locks, amend === undefined ? replies : await amend(replies, guarded), keyOf)
  }

  /** Combines the replies to a change, and drops the bricks that deviate from the result. */
  settle<R extends Success>(
    locks: readonly InodeLock[],
    replies: Replies<R>,
    keyOf?: (reply: R) => string,
  ): R | Failure {
    const set = this.#set
    const good = locks.reduce((mask, lock) => mask & lock.good, set.all)
    const { reply, agreeing } = vote(set, replies, good, keyOf)
    const matching = groupReplies(replies, set.all, keyOf).find(group => (group & agreeing) !== 0)
    for (const lock of locks) {
      if (reply.ok || matching !== set.all) lock.changed()
      if (matching === undefined) lock.interrupted()
      else lock.drop(set.all & ~matching)
    }
    return reply
  }

  /** Sends a query to one good brick, or to the next if that brick fails. */
  async fromOne<R extends Success>(
    fop: PlainFop,
    gfid: Gfid,
    good: ChildMask,
    call: Call<R>,
  ): Promise<R | Failure> {
    const set = this.#set
    let last: R | Failure = set.noQuorum
    if (!set.hasQuorum(good)) return last
    await set.late.some(
      set.readOrder(good, gfid),
      1,
      index => call(set.child(index), index),
      reply => {
        last = reply
        return reply.ok || !isBrickFault(fop, reply)
      },
    )
    return last
  }

  contended(gfid: Gfid): void {
    this.#locks.get(gfid)?.retire()
    const pending = this.#trying.get(gfid)
    if (pending !== undefined) pending.contended = true
  }

  /** The new brick has none of the locks, and would miss changes for as long as they are held. */
  connected(): void {
    for (const eager of this.#locks.values()) eager.retire()
  }

  disconnected(): void {
    for (const eager of this.#locks.values()) eager.brickDisconnected()
  }

  /**
   * Precedes a sync of whole bricks. After a power failure, recovery would still take the stripes of
   * an appending session for unsynced, and could cut them off.
   */
  async endAppending(): Promise<Failure | undefined> {
    const appending = [...this.#locks.values()].filter(({ lock }) => lock?.appending.active)
    await Promise.all(appending.map(eager => eager.flushed()))
    return this.#abandoned.recoverAll()
  }

  /** Resolves when this client has released the inode's eager lock. */
  async released(gfid: Gfid): Promise<void> {
    await this.#locks.get(gfid)?.released()
  }

  async drain(): Promise<void> {
    await Promise.all([...this.#locks.values()].map(eager => eager.released()))
    await Promise.all([this.#idleFiles.drain(), this.#idleOthers.drain()])
  }

  /** Taking the lock recovers the file. */
  async #recover(gfid: Gfid): Promise<Failure | undefined> {
    const reply = await this.#set.withInode(gfid, S_IFREG, inode =>
      this.run(ROOT_CTX, inode, Change.NONE, READ_ALL, async lock =>
        (lock.undo.unsynced & lock.good) === NO_CHILDREN ? { ok: true } : this.#set.noQuorum,
      ),
    )
    return reply.ok || isGone(reply) ? undefined : reply
  }

  #open(inode: Inode, taken: InodeLock | Promise<InodeLock | Failure>): EagerLock {
    const set = this.#set
    const isFile = inode.type === S_IFREG
    const enabled = set.options[isFile ? 'eager-lock' : 'other-eager-lock']
    const idle = isFile ? this.#idleFiles : this.#idleOthers
    const onClosed = (): void => {
      const { lock } = eager
      this.#locks.delete(inode.gfid)
      if (lock?.appending.active !== true || (lock.handle.isIntact && !lock.recoverable)) return
      this.#abandoned.add(inode.gfid)
    }
    const eager: EagerLock = new EagerLock(
      { set, idle: enabled ? idle : undefined, onClosed },
      inode,
      taken,
    )
    this.#locks.set(inode.gfid, eager)
    return eager
  }
}
