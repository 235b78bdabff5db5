/** PosixLocks: keeps the applications' locks of one set of bricks, across disconnects. README.md has the design. */

import {
  type Ctx,
  Errno,
  failure,
  type Fd,
  type FopArgs,
  type Inode,
  LockCommand,
  LockType,
  onBug,
  type Reply,
} from '@ashlar/core'
import { first, indices, NO_CHILDREN } from '@ashlar/formats'
import { failuresIn, NO_QUORUM, succeeded, worstOf } from '../replies.ts'
import { Acquisition, UNREADY_MS_MAX, UNREADY_POLL_MS } from './acquisition.ts'
import { query } from './attempt.ts'
import { LockBricks, type LockSet } from './lock-bricks.ts'
import { LockedFile } from './locked-file.ts'
import { confirm, needsConfirmation, place } from './repair.ts'
import { withClaimant } from './requests.ts'

/** While a connected brick lacks a lock, the delay before the next repair doubles from the first to the last. */
const RETRY_FIRST_MS = 5
const RETRY_MAX_MS = 2000

export class PosixLocks {
  readonly #bricks: LockBricks
  readonly #files = new Map<Inode, LockedFile>()

  constructor(set: LockSet) {
    this.#bricks = new LockBricks(set)
  }

  /** Call after a brick may have connected or disconnected. */
  bricksChanged(): void {
    const bricks = this.#bricks
    const changed = bricks.refresh()
    if (changed === NO_CHILDREN || this.#bricks.stopped) return
    const { connections } = bricks
    const recovered = (): void => {
      const steady = bricks.unchangedSince(connections)
      for (const index of indices(changed & bricks.connected & steady)) bricks.recovered(index)
    }
    for (const file of this.#files.values()) file.disconnected(changed)
    const repairs = [...this.#files.keys()].map(inode => this.#repair(inode))
    if (repairs.length === 0) recovered()
    else Promise.all(repairs).then(recovered, this.#onBug)
    bricks.wake()
  }

  stop(): void {
    this.#bricks.stopped = true
    this.#bricks.wake()
    for (const { retry } of this.#files.values()) retry?.timer.cancel()
  }

  lk(ctx: Ctx, given: FopArgs['lk']): Promise<Reply<'lk'>> {
    if (given.command === LockCommand.GETLK)
      return given.xdata === undefined ? this.#holderOf(ctx, given) : this.#askAll(ctx, given)
    const { start, len } = given.flock
    const range = len < 0n ? { start: start + len, len: -len } : { start, len }
    if (range.start < 0n) return Promise.resolve(failure(Errno.EINVAL))
    const args = { ...given, flock: { ...given.flock, ...range, lkOwner: ctx.lkOwner } }
    const { inode } = args.fd
    return this.#using(inode, file =>
      args.flock.type === LockType.UNLCK
        ? file.mutex.run(() => this.#unlock(file, ctx, args))
        : new Acquisition(file, ctx, args, task => this.#using(inode, task)).run(),
    )
  }

  hasLocks({ inode }: Fd): boolean {
    return this.#files.has(inode)
  }

  /** `send` passes the flush to the bricks, which release the owner's locks on the file. */
  flush(
    { lkOwner }: Ctx,
    { inode }: Fd,
    send: () => Promise<Reply<'flush'>>,
  ): Promise<Reply<'flush'>> {
    if (!this.#files.has(inode)) return send()
    return this.#using(inode, file =>
      file.mutex.run(() => {
        file.remove(lock => lock.lkOwner === lkOwner)
        return send()
      }),
    )
  }

  /**
   * `read` gets the lockinfo with which another graph takes the fd's locks over. Fails with EBADFD unless
   * they are known to hold, because that graph cannot find out.
   */
  async surrender(
    ctx: Ctx,
    fd: Fd,
    read: () => Promise<Reply<'fgetxattr'>>,
  ): Promise<Reply<'fgetxattr'>> {
    if (!this.#files.has(fd.inode)) return fd.lockLost ? failure(Errno.EBADFD) : read()
    return this.#using(fd.inode, async file => {
      await file.verdict(ctx)
      return file.mutex.run(async () => {
        const reply = await read()
        const isDoubted = !file.holds && file.locks.some(lock => lock.fd === fd)
        if (fd.lockLost || isDoubted) return failure(Errno.EBADFD)
        if (reply.ok) file.remove(lock => lock.fd === fd)
        return reply
      })
    })
  }

  release(fd: Fd): void {
    const file = this.#files.get(fd.inode)
    if (file === undefined) return
    file.remove(lock => lock.fd === fd)
    this.#settle(fd.inode, file)
  }

  /** A program's F_GETLK. */
  async #holderOf(ctx: Ctx, given: FopArgs['lk']): Promise<Reply<'lk'>> {
    const bricks = this.#bricks
    const { clock } = bricks.set.self.env
    const xdata = withClaimant(bricks, { ...given.flock, lkOwner: ctx.lkOwner })
    for (const deadline = clock.monotonic() + UNREADY_MS_MAX; ;) {
      const reply = await query(bricks, ctx, { ...given, xdata })
      if (reply !== undefined) return reply
      if (bricks.stopped || clock.monotonic() > deadline) return NO_QUORUM
      await bricks.change(UNREADY_POLL_MS)
    }
  }

  /** A query of a migration, which any one brick can answer. */
  async #askAll(ctx: Ctx, args: FopArgs['lk']): Promise<Reply<'lk'>> {
    const bricks = this.#bricks
    const replies = await bricks.onAll(bricks.connected, index => bricks.child(index).lk(ctx, args))
    const told = replies.filter(reply => reply?.ok === true)
    const holder = told.find(({ flock }) => flock.type !== LockType.UNLCK)
    return holder ?? told[0] ?? worstOf(failuresIn(replies))
  }

  /** A brick that misses the unlock drops the lock when the client has recovered there. */
  async #unlock(file: LockedFile, ctx: Ctx, args: FopArgs['lk']): Promise<Reply<'lk'>> {
    const bricks = this.#bricks
    file.record({
      ...args.flock,
      fd: args.fd,
      cover: { placed: NO_CHILDREN, unbroken: NO_CHILDREN },
    })
    const replies = await bricks.onAll(bricks.connected, index => bricks.child(index).lk(ctx, args))
    const done = succeeded(replies)
    return done === NO_CHILDREN
      ? worstOf(failuresIn(replies))
      : (replies[first(done)] as Reply<'lk'>)
  }

  async #using<R>(inode: Inode, task: (file: LockedFile) => Promise<R>): Promise<R> {
    const file = this.#files.getOrInsertComputed(inode, () => new LockedFile(this.#bricks))
    file.users += 1
    try {
      return await task(file)
    } finally {
      file.users -= 1
      this.#settle(inode, file)
    }
  }

  /** Forgets a file without locks, and plans a repair for one that needs it. */
  #settle(inode: Inode, file: LockedFile, retryMs = RETRY_FIRST_MS): void {
    if (this.#bricks.stopped || (file.unplaced === NO_CHILDREN && !needsConfirmation(file))) {
      file.retry?.timer.cancel()
      file.retry = undefined
    } else {
      file.retry ??= {
        ms: retryMs,
        timer: this.#bricks.set.self.env.clock.after(retryMs, () => {
          this.#repair(inode)
            .then(() => {
              if (file.retry?.ms !== retryMs) return
              file.retry = undefined
              this.#settle(inode, file, Math.min(2 * retryMs, RETRY_MAX_MS))
            })
            .catch(this.#onBug)
        }),
      }
    }
    if (file.users === 0 && file.locks.length === 0 && this.#files.get(inode) === file)
      this.#files.delete(inode)
  }

  /** Resolves when each connected brick has been asked for the locks that it lacks. */
  #repair(inode: Inode): Promise<void> {
    const bricks = this.#bricks
    return this.#using(inode, async file => {
      const lost = await file.mutex.run(() => place(file))
      if (lost.length > 0) {
        bricks.set.self.env.log.warning(
          'a lock is lost, because another program may have held it; writes through its descriptor fail',
          { path: inode.path() },
        )
        bricks.wake()
      }
      // It may wait for a silent brick, which must not delay the recovery of the others.
      if (needsConfirmation(file)) confirm(file).catch(this.#onBug)
    })
  }

  readonly #onBug = (bug: unknown): void =>
    onBug(this.#bricks.set.self.env, 'a repair of locks')(bug)
}
