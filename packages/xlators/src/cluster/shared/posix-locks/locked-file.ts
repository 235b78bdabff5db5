/** LockedFile: the POSIX locks that a set holds on one file for this client's programs, and whether they still hold. */

import {
  type Ctx,
  Errno,
  type Failure,
  failure,
  type Fd,
  type Flock,
  HeldLocks,
  type LockGuard,
  type LockLink,
  Mutex,
  type Timer,
} from '@ashlar/core'
import { type ChildMask, NO_CHILDREN, without } from '@ashlar/formats'
import type { Connections, LockBricks } from './lock-bricks.ts'

/** A call waits at most this long for a brick that can tell whether its lock still holds. */
const VERDICT_MS_MAX = 60_000
const POLL_MS = 1000

export interface Cover {
  /** The bricks that have the lock on their current connection. */
  placed: ChildMask
  /** The bricks that are not known to have had a gap since the lock was last known to hold. */
  unbroken: ChildMask
}

export interface Held extends Flock {
  readonly fd: Fd
  readonly cover: Cover
}

export class LockedFile implements LockGuard {
  readonly bricks: LockBricks
  /** Orders all changes of the record and of the bricks' locks. No request blocks under it. */
  readonly mutex = new Mutex()
  /** The connections that existed when the locks were last known to hold. */
  verified: Connections = []
  /** The calls and repairs in progress. */
  users = 0
  retry: { readonly timer: Timer; readonly ms: number } | undefined
  readonly #record = new HeldLocks<Held>()
  #locks: readonly Held[] = []

  constructor(bricks: LockBricks) {
    this.bricks = bricks
  }

  get locks(): readonly Held[] {
    return this.#locks
  }

  /** Records a grant, or an unlock. */
  record(lock: Held): void {
    this.#record.granted(lock)
    this.#recorded()
  }

  remove(matches: (lock: Held) => boolean): void {
    this.#record.remove(matches)
    this.#recorded()
  }

  disconnected(bricks: ChildMask): void {
    for (const { cover } of this.#locks) cover.placed = without(cover.placed, bricks)
  }

  /** The connected bricks that lack one of the locks. */
  get unplaced(): ChildMask {
    const { connected } = this.bricks
    return this.#locks.reduce(
      (mask, { cover }) => mask | without(connected, cover.placed),
      NO_CHILDREN,
    )
  }

  /** True if enough connected bricks have had each lock without a gap. */
  get holds(): boolean {
    return this.#locks.every(({ cover }) => this.bricks.upholds(cover.placed & cover.unbroken))
  }

  get isVerified(): boolean {
    const { bricks } = this
    return without(bricks.connected, bricks.unchangedSince(this.verified)) === NO_CHILDREN
  }

  verdict(ctx: Ctx): Promise<Failure | undefined> | undefined {
    return this.#isSure ? undefined : this.#awaitVerdict(ctx)
  }

  fences(link: LockLink): boolean {
    const index = this.bricks.set.children.findIndex(({ lockLink }) => lockLink === link)
    return index >= 0 && link.connection !== undefined && link.connection !== this.verified[index]
  }

  get #isSure(): boolean {
    return this.#locks.length === 0 || (this.holds && this.isVerified)
  }

  async #awaitVerdict(ctx: Ctx): Promise<Failure | undefined> {
    const { bricks } = this
    const { clock } = bricks.set.self.env
    const deadline = clock.monotonic() + VERDICT_MS_MAX
    const { brickWaits } = bricks.set.self.graph
    using _ = brickWaits.begin()
    while (!this.#isSure) {
      if (brickWaits.hasGivenUp(ctx)) return failure(Errno.EINTR)
      const mayServe = bricks.set.hasQuorum(bricks.connected | bricks.set.awaited)
      if (!mayServe || clock.monotonic() >= deadline) return failure(Errno.ENOTCONN)
      await bricks.change(POLL_MS, ctx.signal)
    }
    return undefined
  }

  #recorded(): void {
    for (const { fd } of this.#locks) fd.lockGuards?.delete(this)
    this.#locks = this.#record.locks()
    for (const { fd } of this.#locks) (fd.lockGuards ??= new Set()).add(this)
  }
}
