/** Acquisition: one request of a program for a lock. While it blocks, it is queued on one brick and holds none. */

import {
  type Ctx,
  Dict,
  Errno,
  failure,
  type Flock,
  type FopArgs,
  LOCK_LOST,
  LockCommand,
  LockType,
  onBug,
  overlappingLocks,
  type Reply,
} from '@ashlar/core'
import { LOCK_CANCEL, only } from '@ashlar/formats'
import { NO_QUORUM } from '../replies.ts'
import { attempt, type Outcome, type Turn } from './attempt.ts'
import type { LockedFile } from './locked-file.ts'
import { rollBack, sendAsOwner, withClaimant } from './requests.ts'

/** A blocked request also asks the whole set so often: the holder's unlock may not reach its brick. */
const BLOCKED_POLL_MS = 2000
/** A waiter has so long to use its turn. After that, its lock on the first brick counts as left over. */
const YIELD_MS = 200
export const UNREADY_POLL_MS = 100
/** A request fails with ENOTCONN if the bricks that it needs are not ready for so long. */
export const UNREADY_MS_MAX = 60_000
/** A request that has blocked outlasts an outage of this length, as a standby must outlast a restart. */
const OUTAGE_MS_MAX = 600_000

interface Queued {
  readonly brick: number
  readonly flock: Flock
  readonly done: Promise<Reply<'lk'>>
  reply?: Reply<'lk'>
}

/** Runs `task` as a user of the file's record. */
export type Using = (task: () => Promise<unknown>) => Promise<unknown>

export class Acquisition {
  readonly #file: LockedFile
  readonly #ctx: Ctx
  /** A brick's reply is always awaited, so that a late grant can be undone. */
  readonly #uncancellable: Ctx
  readonly #args: FopArgs['lk']
  readonly #using: Using
  #queued: Queued | undefined

  constructor(file: LockedFile, ctx: Ctx, args: FopArgs['lk'], using: Using) {
    this.#file = file
    this.#ctx = ctx
    this.#uncancellable = ctx.signal === undefined ? ctx : { ...ctx, signal: undefined }
    this.#args = { ...args, xdata: withClaimant(file.bricks, args.flock, args.xdata) }
    this.#using = using
  }

  async run(): Promise<Reply<'lk'>> {
    try {
      return await this.#repeat()
    } finally {
      this.#leaveQueue()
    }
  }

  async #repeat(): Promise<Reply<'lk'>> {
    const file = this.#file
    const { bricks } = file
    const { clock } = bricks.set.self.env
    const { fd, command } = this.#args
    const { signal } = this.#ctx
    let hasBlocked = false
    let turn: Turn = command === LockCommand.SETLKW ? 'newcomer' : 'none'
    for (let readyAt = clock.monotonic(); ;) {
      const refused = await file.verdict(this.#ctx)
      if (fd.lockLost) return LOCK_LOST
      const outcome: Outcome =
        refused === undefined
          ? await file.mutex.run(() => attempt(file, this.#uncancellable, this.#args, signal, turn))
          : { kind: 'failed', reply: refused }
      if (outcome.kind === 'granted') return outcome.reply
      if (outcome.kind === 'taken') {
        if (command !== LockCommand.SETLKW) return failure(Errno.EAGAIN)
        hasBlocked = true
        const pollMs = outcome.hasYielded === true ? YIELD_MS : BLOCKED_POLL_MS
        const errno = await this.#block(outcome.brick, outcome.flock, pollMs)
        if (errno !== 0) return failure(errno)
        turn = this.#queued?.reply?.ok === true ? 'due' : 'none'
        readyAt = clock.monotonic()
      } else {
        const isOutage = outcome.kind === 'failed'
        if (isOutage && (!hasBlocked || outcome.reply.errno !== Errno.ENOTCONN))
          return outcome.reply
        this.#leaveQueue()
        const limitMs = hasBlocked ? OUTAGE_MS_MAX : UNREADY_MS_MAX
        if (bricks.stopped || clock.monotonic() - readyAt > limitMs) return NO_QUORUM
        await bricks.change(isOutage ? BLOCKED_POLL_MS : UNREADY_POLL_MS, signal)
      }
      if (signal?.aborted === true) return failure(Errno.EINTR)
    }
  }

  /** Returns when the lock may be free, or with the errno that ends the request. */
  async #block(brick: number, flock: Flock, pollMs: number): Promise<Errno> {
    const { bricks } = this.#file
    const { signal } = this.#ctx
    if (signal?.aborted === true) return Errno.EINTR
    const before = this.#queued
    if (before?.brick !== brick || before.flock.start !== flock.start || before.reply !== undefined)
      this.#leaveQueue()
    const queued = (this.#queued ??= await this.#enqueue(brick, flock))
    await bricks.change(pollMs, signal, queued.done)
    const { reply } = queued
    if (reply === undefined || reply.ok) return 0
    // From `clear-locks`. Without a signal, the kernel would turn EINTR into an errno of its own.
    if (reply.errno === Errno.EINTR) return Errno.ENOLCK
    if (reply.errno === Errno.EDEADLK || reply.errno === Errno.ENOLCK) return reply.errno
    // The brick has failed, or another thread of the owner has cancelled its request for this range.
    await bricks.change(UNREADY_POLL_MS, signal)
    return 0
  }

  async #enqueue(brick: number, flock: Flock): Promise<Queued> {
    const file = this.#file
    const { bricks } = file
    const { fd } = this.#args
    // Such a brick finds no deadlock, and releases the owner's lock before it waits. All must then do so.
    if (!bricks.keepsState(brick) && overlappingLocks(file.locks, flock).length > 0) {
      const unlock = { ...flock, type: LockType.UNLCK }
      await file.mutex.run(() => {
        file.record({ ...unlock, fd, cover: { placed: 0, unbroken: 0 } })
        return bricks.onAll(bricks.connected, index => sendAsOwner(bricks, index, fd, unlock))
      })
    }
    const request = { ...this.#args, flock, command: LockCommand.SETLKW }
    const done = bricks.child(brick).lk(this.#uncancellable, request)
    const queued: Queued = { brick, flock, done: done.then(reply => (queued.reply = reply)) }
    return queued
  }

  /** The brick may have granted the request, or still grant it. */
  #leaveQueue(): void {
    const queued = this.#queued
    if (queued === undefined) return
    this.#queued = undefined
    const file = this.#file
    const { bricks } = file
    const { brick, flock } = queued
    const fd = this.#args.fd.ref()
    this.#using(async () => {
      if (queued.reply === undefined && bricks.keepsState(brick))
        await sendAsOwner(
          bricks,
          brick,
          fd,
          flock,
          LockCommand.GETLK,
          new Dict().setInt(LOCK_CANCEL, 1),
        )
      if ((await queued.done).ok) await file.mutex.run(() => rollBack(file, only(brick), fd, flock))
    })
      .catch(onBug(bricks.set.self.env, 'the end of a blocked lock request'))
      .finally(() => fd.unref())
  }
}
