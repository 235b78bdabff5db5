/**
 * Acquisition: the state of one hold of a file's eager lock, from its lock request to its unlock.
 *
 * Invariants:
 *
 * - Every member is locked. After the lock has been granted, bricks only leave either set.
 * - The pre-op is implicit or explicit, never both.
 * - Its fate only worsens: reusable, ending, abandoned.
 */

import { assert, type Ctx, LockHandle } from '@ashlar/core'
import { type ChildMask, indices, NO_CHILDREN, without } from '@ashlar/formats'
import type { ReplicaSet } from '../replica-set.ts'

/** `abandoned`: the replicas may differ, so no post-op is sent, and dirty stays set for self-heal. */
type Fate = 'reusable' | 'ending' | 'abandoned'

export class Acquisition {
  readonly lock: LockHandle
  readonly since: number
  /** The end of the last `dropLost`, and of the blame that follows it. */
  dropping: Promise<void> = Promise.resolve()
  /** Some write has not been synced. */
  isUnstable = false
  /** The lock request carried LOCK_CHANGES, which implies the pre-op on Ashlar bricks. */
  hasImplicitPreOp = false
  /** The replicas that a lookup under this lock has shown as blamed. No heal can clear that meanwhile. */
  storedBlame: ChildMask = NO_CHILDREN
  readonly #set: ReplicaSet
  readonly #arrivals: number
  #locked: ChildMask = NO_CHILDREN
  #members: ChildMask = NO_CHILDREN
  /** By child: the amount that the post-op must subtract from dirty. */
  readonly #dirty: number[] = []
  #fate: Fate = 'reusable'

  constructor(set: ReplicaSet, owner: Ctx) {
    this.lock = new LockHandle('brick', owner)
    this.#set = set
    this.since = set.env.clock.monotonic()
    this.#arrivals = set.arrivals
  }

  /** Bricks on which the lock is held. */
  get locked(): ChildMask {
    return this.#locked
  }

  /** Bricks on which every fop under this lock has succeeded. */
  get members(): ChildMask {
    return this.#members
  }

  /** Bricks that have lost the lock. */
  get lost(): ChildMask {
    return this.#set.lostBy(this.lock)
  }

  /** A brick has lost the lock since the last `dropLost`. */
  get hasNewLoss(): boolean {
    return (this.#locked & this.lost) !== NO_CHILDREN
  }

  get isEnding(): boolean {
    return this.#fate !== 'reusable'
  }

  get keepsDirty(): boolean {
    return this.#fate === 'abandoned'
  }

  /**
   * A brick that comes up must be locked too, so the lock is reacquired. One that goes down leaves
   * the locks on the others valid.
   */
  get isUsable(): boolean {
    return !this.isEnding && this.#arrivals === this.#set.arrivals
  }

  granted(bricks: ChildMask): void {
    assert(this.#locked === NO_CHILDREN, 'an eager lock is granted once')
    this.#locked = bricks
    this.#members = bricks
  }

  /** The bricks get no further fop, and no post-op. */
  exclude(bricks: ChildMask): void {
    this.#members = without(this.#members, bricks)
  }

  /** Returns the members that have disconnected. */
  dropLost(): ChildMask {
    const { lost, members } = this
    this.#locked = without(this.#locked, lost)
    this.exclude(lost)
    return members & lost
  }

  /** Returns the bricks that must be unlocked. */
  unlock(): ChildMask {
    assert(without(this.#members, this.#locked) === NO_CHILDREN, 'only locked bricks get a post-op')
    const isExplicit = this.#dirty.length > 0
    assert(!(this.hasImplicitPreOp && isExplicit), 'a pre-op is implicit or explicit, never both')
    const locked = without(this.#locked, this.lost)
    this.#locked = NO_CHILDREN
    return locked
  }

  /** No further operation runs under this lock. */
  end(): void {
    if (this.#fate === 'reusable') this.#fate = 'ending'
  }

  abandon(): void {
    this.#fate = 'abandoned'
  }

  /** An unlock without `CLEAN` turns the implicit pre-op of these bricks into a counter. */
  makePreOpExplicit(bricks: ChildMask): void {
    if (this.hasImplicitPreOp) for (const index of indices(bricks)) this.#dirty[index] = 1
    this.hasImplicitPreOp = false
  }

  /**
   * Records a successful pre-op. Self-heal may have cleared an increment from before the blocking
   * lock, so the amount to subtract is capped at `counter`, the brick's value after the pre-op.
   */
  raisedDirty(index: number, counter: number): void {
    this.#dirty[index] = Math.max(0, Math.min(this.dirtyOn(index) + 1, counter))
  }

  dirtyOn(index: number): number {
    return this.#dirty[index] ?? 0
  }
}
