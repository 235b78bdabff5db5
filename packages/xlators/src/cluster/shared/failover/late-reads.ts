/**
 * LateReads: lets a read go on without a brick whose reply is late. A brick counts as late while such a
 * reply is outstanding. Late bricks get no additional reads, so a set that is slow as a whole gets no more work.
 */

import { assert, type Subvolume } from '@ashlar/core'
import { type ChildMask, has, indices, NO_CHILDREN, only, without } from '@ashlar/formats'
import type { ChildSet } from '../child-set.ts'

/** The interval at which a set samples its bricks. */
export const TICK_MS = 125

/** A reply is late after 250 to 375 ms. */
const LATE_TICKS = 3

interface Watched {
  readonly index: number
  readonly onLate: () => void
  ticks: number
}

type Replies<R> = (R | undefined)[]

export class LateReads {
  bricks = NO_CHILDREN
  readonly #set: ChildSet
  readonly #watched = new Set<Watched>()
  /** By child: the number of late replies. */
  readonly #counts: number[] = []
  #ticking = false

  constructor(set: ChildSet) {
    this.#set = set
  }

  /** `order` with the late bricks at its end. */
  last(order: readonly number[]): number[] {
    const { bricks } = this
    if (bricks === NO_CHILDREN) return [...order]
    return [
      ...order.filter(index => !has(bricks, index)),
      ...order.filter(index => has(bricks, index)),
    ]
  }

  /**
   * Calls `count` bricks of `order`, and a further one for each reply that is late or not accepted. Resolves
   * with the replies by child when `count` are accepted, or when all bricks have replied.
   */
  some<R>(
    order: readonly number[],
    count: number,
    call: (index: number) => Promise<R>,
    accepts: (reply: R) => boolean,
  ): Promise<Replies<R>> {
    return new Promise((resolve, reject) => {
      const replies: Replies<R> = this.#set.children.map(() => undefined)
      const spare = this.last(order)
      let missing = count
      let running = 0
      const start = (at: number): void => {
        const [index] = spare.splice(at, 1)
        assert(index !== undefined && replies[index] === undefined, 'a brick gets a read once')
        running += 1
        this.#watch(index, call(index), hedge, reject, reply => {
          if (missing === 0) return
          running -= 1
          replies[index] = reply
          if (accepts(reply)) missing -= 1
          else if (running >= missing) hedge()
          advance()
        })
      }
      const hedge = (): void => {
        const at = spare.findIndex(index => !has(this.bricks, index))
        if (missing > 0 && at >= 0) start(at)
      }
      const advance = (): void => {
        for (let more = Math.min(missing - running, spare.length); more > 0; more--) start(0)
        if (missing === 0 || running === 0) resolve(replies)
      }
      advance()
    })
  }

  /** Like `ChildSet.onAll`, but does not wait for late bricks if the replies of the others are `enough`. */
  most<R>(
    members: ChildMask,
    call: (child: Subvolume, index: number) => Promise<R>,
    enough: (replies: Replies<R>) => boolean,
  ): Promise<Replies<R>> {
    return new Promise((resolve, reject) => {
      const replies: Replies<R> = this.#set.children.map(() => undefined)
      let pending = members
      let done = false
      const advance = (): void => {
        if (done || without(pending, this.bricks) !== NO_CHILDREN) return
        done = pending === NO_CHILDREN || enough(replies)
        if (done) resolve(replies)
      }
      if (members === NO_CHILDREN) resolve(replies)
      for (const index of indices(members)) {
        this.#watch(index, call(this.#set.child(index), index), advance, reject, reply => {
          if (done) return
          replies[index] = reply
          pending = without(pending, only(index))
          advance()
        })
      }
    })
  }

  /** Waits for `work`, but no longer than for a reply that is not late. */
  briefly(work: Promise<void>): Promise<void> {
    return new Promise((resolve, reject) => {
      const timer = this.#set.env.clock.after((LATE_TICKS - 1) * TICK_MS, resolve)
      work.finally(() => timer.cancel()).then(resolve, reject)
    })
  }

  #watch<R>(
    index: number,
    call: Promise<R>,
    onLate: () => void,
    onBug: (bug: unknown) => void,
    onReply: (reply: R) => void,
  ): void {
    const watched: Watched = { index, onLate, ticks: 0 }
    if ((this.#set.child(index).brickLink?.timeoutMs ?? 0) > 0) {
      this.#watched.add(watched)
      this.#arm()
    }
    call
      .then(reply => {
        this.#watched.delete(watched)
        if (watched.ticks === LATE_TICKS) this.#count(index, -1)
        onReply(reply)
      })
      .catch(onBug)
  }

  #count(index: number, by: number): void {
    const count = (this.#counts[index] ?? 0) + by
    assert(count >= 0, 'a late reply arrives once')
    this.#counts[index] = count
    this.bricks = count > 0 ? this.bricks | only(index) : without(this.bricks, only(index))
  }

  #arm(): void {
    if (this.#ticking) return
    this.#ticking = true
    this.#set.env.clock.after(TICK_MS, () => {
      this.#ticking = false
      const late = [...this.#watched].filter(watched => ++watched.ticks === LATE_TICKS)
      for (const watched of late) {
        this.#watched.delete(watched)
        this.#count(watched.index, 1)
      }
      for (const { onLate } of late) onLate()
      if (this.#watched.size > 0) this.#arm()
    })
  }
}
