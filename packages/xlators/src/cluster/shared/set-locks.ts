/** SetLocks: the fops by which replicate and disperse serve applications' POSIX locks. */

import {
  type ContextKey,
  type Ctx,
  Dict,
  type Fd,
  type FopArgs,
  LOCK_INFO,
  type Reply,
} from '@ashlar/core'
import { LOCK_FREEZE, NO_CHILDREN } from '@ashlar/formats'
import { parseDict, serialiseDict, WireError } from '@ashlar/wire'
import { PosixLocks } from './posix-locks/index.ts'
import type { ChildSet } from './child-set.ts'
import { freeze } from './lock-forwarding.ts'
import { failuresIn, succeeded, worstOf } from './replies.ts'

export class SetLocks {
  readonly #set: ChildSet
  readonly #locks: PosixLocks
  /** A program has requested a lock on the inode through this client. */
  readonly #used: ContextKey<boolean>

  constructor(set: ChildSet) {
    this.#set = set
    this.#used = set.self.contextKey()
    this.#locks = new PosixLocks({
      self: set.self,
      children: set.children,
      get awaited() {
        return set.awaited
      },
      hasQuorum: members => set.hasQuorum(members),
      connectionOf: index => (set.isUp(index) ? set.losses[index] : undefined),
    })
  }

  /** Call after each child-up and child-down. */
  bricksChanged(): void {
    this.#locks.bricksChanged()
  }

  stop(): void {
    this.#locks.stop()
  }

  release(fd: Fd): void {
    this.#locks.release(fd)
  }

  lk(ctx: Ctx, args: FopArgs['lk']): Promise<Reply<'lk'>> {
    this.#used.set(args.fd.inode, true)
    return args.xdata?.has(LOCK_FREEZE) === true
      ? freeze(this.#set, ctx, args)
      : this.#locks.lk(ctx, args)
  }

  /** Nothing is deferred until close, so the bricks need a flush only to release locks. */
  async flush(ctx: Ctx, args: FopArgs['flush']): Promise<Reply<'flush'>> {
    if (this.#used.get(args.fd.inode) !== true) return { ok: true }
    const set = this.#set
    return this.#locks.flush(ctx, args.fd, async () => {
      // A brick that is connected can have locks although it does not count as up.
      const replies = await set.onAll(set.all, child => child.flush(ctx, args))
      return this.#result(replies)
    })
  }

  /**
   * Reads `LOCK_INFO`, with which a new graph takes the locks over. Each brick reports its fd under its own
   * name, and later picks its own from the merged dict.
   */
  surrender(ctx: Ctx, args: FopArgs['fgetxattr']): Promise<Reply<'fgetxattr'>> {
    const set = this.#set
    return this.#locks.surrender(ctx, args.fd, async () => {
      const replies = await set.onAll(set.all, child => child.fgetxattr(ctx, args))
      const answers = replies.filter(reply => reply?.ok === true)
      if (answers.length === 0) return worstOf(failuresIn(replies))
      const merged = new Dict()
      for (const { dict } of answers) merged.merge(fdsIn(dict))
      const dict = new Dict()
      if (merged.size > 0) dict.setBytes(LOCK_INFO, serialiseDict(merged))
      return { ok: true, dict }
    })
  }

  /** Writes `LOCK_INFO`. Nothing changes on disk, so no transaction is needed. */
  async claim(ctx: Ctx, args: FopArgs['fsetxattr']): Promise<Reply<'fsetxattr'>> {
    const set = this.#set
    this.#used.set(args.fd.inode, true)
    return this.#result(await set.onAll(set.all, child => child.fsetxattr(ctx, args)))
  }

  #result(replies: readonly (Reply<'flush'> | undefined)[]): Reply<'flush'> {
    const done = succeeded(replies)
    return done !== NO_CHILDREN && this.#set.hasQuorum(done)
      ? { ok: true }
      : worstOf(failuresIn(replies))
  }
}

/** The fds in one brick's reply: none if it has no locks, or if the value is malformed. */
function fdsIn(dict: Dict): Dict {
  try {
    return parseDict(dict.getBytes(LOCK_INFO) ?? Buffer.alloc(0))
  } catch (error) {
    if (error instanceof WireError) return new Dict()
    throw error
  }
}
