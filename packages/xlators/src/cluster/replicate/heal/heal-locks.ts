/**
 * HealLocks: the locks of one heal. A heal needs them on each of its bricks, and releases them on every
 * exit path.
 *
 * Locks are first requested on all bricks in parallel, without blocking. On contention all are
 * released and taken again, blocking, in the brick order that all clients use. A tie-breaker lock
 * blocks only if it got a majority, so that one of two competing heals proceeds.
 * Source: xlators/cluster/afr/src/afr-self-heal-common.c.
 */

import {
  EntrylkCommand,
  EntrylkType,
  Errno,
  type Failure,
  failure,
  type Inode,
  inodeLoc,
  LockCommand,
  LockType,
  type PlainFop,
  type Reply,
  type Step,
  type Subvolume,
} from '@ashlar/core'
import { indices, NO_CHILDREN, size, without } from '@ashlar/formats'
import type { ReplicaSet } from '../replica-set.ts'
import type { HealJob } from './job.ts'

export interface Lock {
  take(wait: boolean): Step
  release(): Step
}

export interface Wanted {
  readonly lock: Lock
  /** On contention, block only after winning a majority of the bricks. */
  readonly tieBreaker?: boolean
  /**
   * Never block. For a lock that is taken out of order while others are held, where waiting could
   * deadlock.
   */
  readonly nested?: boolean
}

/** An inodelk for writing on [start, start + len); len 0: to the end. */
export function rangeLock(job: HealJob, domain: string, start: bigint, len: bigint): Lock {
  const step = (command: number, type: number): Step => ({
    fop: 'inodelk',
    args: {
      loc: job.loc,
      domain,
      command,
      flock: { type, whence: 0, start, len, pid: job.ctx.pid, lkOwner: job.ctx.lkOwner },
    },
  })
  return {
    take: wait => step(wait ? LockCommand.SETLKW : LockCommand.SETLK, LockType.WRLCK),
    release: () => step(LockCommand.SETLK, LockType.UNLCK),
  }
}

/** An entrylk on a name of a directory; undefined: on all of it. */
export function nameLock(directory: Inode, domain: string, name: string | undefined): Lock {
  const step = (command: number): Step => ({
    fop: 'entrylk',
    args: { loc: inodeLoc(directory), domain, name, command, type: EntrylkType.WRLCK },
  })
  return {
    take: wait => step(wait ? EntrylkCommand.LOCK : EntrylkCommand.LOCK_NB),
    release: () => step(EntrylkCommand.UNLOCK),
  }
}

/** Replies of the steps that followed the locks, by brick; none from a brick outside the heal. */
export type StepReplies = readonly (readonly Reply<PlainFop>[])[]

export class HealLocks {
  readonly #job: HealJob
  /** By brick. */
  readonly #held: Set<Lock>[]

  constructor(job: HealJob) {
    this.#job = job
    this.#held = job.set.children.map(() => new Set())
  }

  get #set(): ReplicaSet {
    return this.#job.set
  }

  /**
   * Takes the locks on every brick, and then runs the steps of `then` there. On failure, none of
   * these locks is held.
   */
  async take(
    wanted: readonly Wanted[],
    then: readonly Step[] = [],
  ): Promise<StepReplies | Failure> {
    if (without(this.#job.members, this.#set.up) !== NO_CHILDREN) return failure(Errno.ENOTCONN)
    const locks = wanted.map(each => each.lock)
    const steps = [...locks.map(lock => lock.take(false)), ...then]
    const replies = await this.#onEvery(child => this.#run(child, steps, locks))
    const refused = replies.flatMap(reply => reply.find((each, k) => !each.ok && k < locks.length))
    const errnos = refused.filter(reply => reply !== undefined).map(reply => errnoOf(reply))
    if (errnos.length === 0) return replies.map(reply => reply.slice(locks.length))
    await this.release(locks)
    const fatal = errnos.find(errno => errno !== Errno.EAGAIN)
    if (fatal !== undefined) return failure(fatal)
    if (wanted.some(each => each.nested === true)) return failure(Errno.EAGAIN)
    return this.#takeBlocking(wanted, then)
  }

  /**
   * Runs steps on each brick, then releases the locks there even if a step failed. Returns the
   * first brick on which a step failed, if any.
   */
  async finish(
    locks: readonly Lock[],
    steps: (index: number) => readonly Step[],
  ): Promise<number | undefined> {
    const replies = await this.#onEvery(async (child, index) => {
      const own = steps(index)
      const held = locks.filter(lock => this.#held[index]?.has(lock))
      const unlocks = held.map(lock => lock.release())
      if (own.length + unlocks.length === 0) return []
      const reply = await child.compound(this.#job.ctx, { steps: [...own, ...unlocks] })
      if (!reply.ok) return [reply]
      const ran = reply.replies.length
      for (const [k, lock] of held.entries()) {
        if (ran > own.length + k) this.#held[index]?.delete(lock)
      }
      if (ran < own.length + unlocks.length) await this.#releaseOn(child, index, held)
      return reply.replies.slice(0, own.length)
    })
    return indices(this.#job.members).find(index => replies[index]?.some(reply => !reply.ok))
  }

  /** Releases the given locks, or all that are held. */
  async release(locks?: readonly Lock[]): Promise<void> {
    await this.#set.onAll(this.#job.members, (child, index) => this.#releaseOn(child, index, locks))
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release()
  }

  async #releaseOn(child: Subvolume, index: number, locks?: readonly Lock[]): Promise<void> {
    const held = this.#held[index] as Set<Lock>
    const given = [...held].filter(lock => locks === undefined || locks.includes(lock)).reverse()
    for (const lock of given) held.delete(lock)
    if (given.length === 0) return
    // One compound each: a failed unlock (the brick has dropped the lock) must not skip the next.
    await Promise.all(given.map(lock => child.compound(this.#job.ctx, { steps: [lock.release()] })))
  }

  /** Takes the locks sequentially, blocking, one brick after the other. */
  async #takeBlocking(
    wanted: readonly Wanted[],
    then: readonly Step[],
  ): Promise<StepReplies | Failure> {
    const locks = wanted.map(each => each.lock)
    for (const each of wanted) {
      const refused =
        each.tieBreaker === true ? await this.#breakTie(each.lock) : await this.#wait(each.lock)
      if (refused === undefined) continue
      await this.release(locks)
      return refused
    }
    return this.#onEvery(child => this.#run(child, then, []))
  }

  async #breakTie(lock: Lock): Promise<Failure | undefined> {
    const replies = await this.#onEvery(child => this.#run(child, [lock.take(false)], [lock]))
    const count = replies.filter(reply => reply[0]?.ok === true).length
    const needed = size(this.#job.members)
    if (count === needed) return undefined
    await this.release([lock])
    const busy = replies.some(reply => reply[0] !== undefined && errnoOf(reply[0]) === Errno.EAGAIN)
    if (!busy) return failure(Errno.ENOTCONN)
    return count * 2 > needed ? this.#wait(lock) : failure(Errno.EAGAIN)
  }

  async #wait(lock: Lock): Promise<Failure | undefined> {
    for (const index of indices(this.#job.members)) {
      const [reply] = await this.#run(this.#set.child(index), [lock.take(true)], [lock])
      if (reply?.ok !== true) return failure(reply === undefined ? Errno.ENOTCONN : errnoOf(reply))
    }
    return undefined
  }

  /** Runs steps that begin by taking `locks`, and records which were granted. */
  async #run(
    child: Subvolume,
    steps: readonly Step[],
    locks: readonly Lock[],
  ): Promise<readonly Reply<PlainFop>[]> {
    if (steps.length === 0) return []
    const reply = await child.compound(this.#job.ctx, { steps })
    // The connection broke. It is unknown which steps ran, but the brick has dropped the locks.
    if (!reply.ok) return [reply]
    for (const [k, lock] of locks.entries()) {
      if (reply.replies[k]?.ok === true) this.#held[child.index]?.add(lock)
    }
    return reply.replies
  }

  async #onEvery(
    call: (child: Subvolume, index: number) => Promise<readonly Reply<PlainFop>[]>,
  ): Promise<StepReplies> {
    const replies = await this.#set.onAll(this.#job.members, call)
    return replies.map(each => each ?? [])
  }
}

function errnoOf(reply: { readonly ok: boolean }): Errno {
  return reply.ok ? Errno.EIO : (reply as Failure).errno
}
