/** ForwardedLock: the bricks of a set that hold one lock of a translator above it. */

import {
  assert,
  type LockExtension,
  type LockHandle,
  type LockQuorum,
  type Subvolume,
} from '@ashlar/core'
import { type ChildMask, indices, NO_CHILDREN, where, without } from '@ashlar/formats'
import type { ChildSet } from './child-set.ts'
import { succeeded } from './replies.ts'

export interface ForwardedRequests {
  readonly key: string
  readonly ask: (child: Subvolume, how: 'try' | 'unlock') => Promise<{ readonly ok: boolean }>
}

export class ForwardedLock implements LockQuorum {
  readonly key: string
  readonly bricks: readonly string[]
  granted: readonly string[] = []
  readonly #set: ChildSet
  readonly #lock: LockHandle
  readonly #ask: ForwardedRequests['ask']
  #held = NO_CHILDREN
  /** `ChildSet.generation` when the connected bricks were last asked. */
  #askedIn: number | undefined

  constructor(set: ChildSet, lock: LockHandle, { key, ask }: ForwardedRequests, held: ChildMask) {
    assert(set.hasQuorum(held), 'a lock is granted by a quorum')
    this.key = key
    this.#set = set
    this.#lock = lock
    this.#ask = ask
    this.bricks = this.#leavesOf(set.all)
    this.#hold(held)
    set.forwardedLocks.add(this)
  }

  released(): void {
    this.#set.forwardedLocks.delete(this)
  }

  /** True if the lock still holds, and would be lost with these bricks. */
  needs(bricks: ChildMask): boolean {
    const set = this.#set
    return this.#lock.isHeld && !set.hasQuorum(without(this.#held, bricks | set.lostBy(this.#lock)))
  }

  /** See `LockHandle.extend`. */
  extend(): Promise<void> | undefined {
    return this.#lock.extend()
  }

  isMet(holds: (brick: string) => boolean): boolean {
    const set = this.#set
    return set.hasQuorum(where(set.count, index => set.child(index).leaves.every(holds)))
  }

  get isShort(): boolean {
    return this.#askedIn !== this.#set.generation && this.#lacking !== NO_CHILDREN
  }

  async beginExtension(): Promise<LockExtension> {
    const set = this.#set
    const lacking = this.#lacking
    const unlock = (members: ChildMask): Promise<unknown> =>
      set.onAll(members, child => this.#ask(child, 'unlock'))
    this.#askedIn = set.generation
    this.#hold(without(this.#held, lacking))
    await unlock(lacking & set.lostBy(this.#lock))
    let added = NO_CHILDREN
    return {
      request: async () => {
        added = succeeded(await set.onAll(lacking, child => this.#ask(child, 'try')))
      },
      end: async isConfirmed => {
        if (isConfirmed) this.#hold(this.#held | added)
        else await unlock(added)
      },
    }
  }

  get #lacking(): ChildMask {
    const set = this.#set
    return without(set.up, without(this.#held, set.lostBy(this.#lock)))
  }

  #hold(held: ChildMask): void {
    this.#held = held
    this.granted = this.#leavesOf(held)
  }

  #leavesOf(members: ChildMask): string[] {
    return indices(members).flatMap(index => this.#set.child(index).leaves)
  }
}
