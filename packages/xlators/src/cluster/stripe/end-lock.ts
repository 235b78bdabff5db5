/**
 * EndLock: the lock on the end of a striped file. It is taken on each piece, because a child without it
 * would accept a delayed change after the next holder's.
 */

import { type Ctx, Errno, type Failure, type Subvolume } from '@ashlar/core'
import type { LockTenure } from '../shared/eager-inode-lock.ts'
import { failuresIn } from '../shared/replies.ts'
import type { WholeInodeLock } from '../shared/whole-inode-lock.ts'

export class EndLock implements LockTenure {
  readonly #needed: () => readonly Subvolume[]
  readonly #newLock: () => WholeInodeLock
  readonly #children: readonly Subvolume[]
  #lock: WholeInodeLock

  /** `needed` returns the children to lock, in the order of the volfile. */
  constructor(needed: () => readonly Subvolume[], newLock: () => WholeInodeLock) {
    this.#needed = needed
    this.#newLock = newLock
    this.#children = needed()
    this.#lock = newLock()
  }

  get isIntact(): boolean {
    const needed = this.#needed()
    const isSame =
      needed.length === this.#children.length && needed.every(child => this.covers(child))
    return isSame && this.#lock.isIntact && !this.#lock.hasRefused
  }

  covers(child: Subvolume): boolean {
    return this.#children.includes(child)
  }

  guard(ctx: Ctx): Ctx {
    return this.#lock.guard(ctx)
  }

  /** On contention the locks are awaited in the order of the children, which rules out a deadlock. */
  async take(): Promise<Failure | undefined> {
    const tries = await Promise.all(this.#children.map(child => this.#lock.take(child, false)))
    const [failed] = failuresIn(tries)
    if (failed?.errno !== Errno.EAGAIN) return failed
    await this.release()
    this.#lock = this.#newLock()
    for (const child of this.#children) {
      const reply = await this.#lock.take(child)
      if (!reply.ok) return reply
    }
    return undefined
  }

  release(): Promise<void> {
    return this.#lock.release()
  }
}
