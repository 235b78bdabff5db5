/**
 * LockDomain: the granted and blocked locks of one domain of one inode, for either lock kind.
 *
 * To prevent starvation, a request that conflicts with a blocked one queues behind it, unless its
 * owner already holds or awaits a lock here, which would be a self-deadlock. This applies both on
 * arrival and when locks are released. Locks are never merged or split: an unlock must match
 * exactly.
 */

import { assert, Errno } from '@ashlar/core'
import { isSetDomain } from '@ashlar/formats'
import type { ClientLocks } from './client-locks.ts'
import {
  type Contention,
  type DomainHolder,
  LOCKS_MAX,
  type Outcome,
  type Waiter,
} from './waiting.ts'

/** The rules of one kind of lock. */
export interface LockRules<L extends DomainHolder> {
  /** True when both cannot be held at once. */
  readonly conflicts: (one: L, other: L) => boolean
  /** True if an unlock of `asked` matches `held`. The caller has compared the owners. */
  readonly means: (asked: L, held: L) => boolean
}

/** The number of locks that were removed, by state. */
export interface Cleared {
  readonly blocked: number
  readonly granted: number
}

interface Waiting<L> extends Waiter {
  readonly lock: L
  readonly contention: Contention
}

export class LockDomain<L extends DomainHolder> {
  readonly #rules: LockRules<L>
  readonly #clients: ClientLocks
  #granted: L[] = []
  #waiting: Waiting<L>[] = []

  constructor(rules: LockRules<L>, clients: ClientLocks) {
    this.#rules = rules
    this.#clients = clients
  }

  get granted(): readonly L[] {
    return this.#granted
  }

  /** The blocked locks, in order of arrival. */
  get blocked(): readonly L[] {
    return this.#waiting.map(({ lock }) => lock)
  }

  get empty(): boolean {
    return this.count === 0
  }

  get count(): number {
    return this.#granted.length + this.#waiting.length
  }

  /** Grants the lock, fails with EAGAIN, or blocks if `wait` is set. ENOLCK at `LOCKS_MAX`. */
  acquire(lock: L, wait: boolean, contention: Contention): Promise<Outcome> | Outcome {
    if (this.count >= LOCKS_MAX) return Errno.ENOLCK
    const blocker = this.#blocker(lock)
    if (blocker === undefined && !this.#mustQueue(lock, this.#waiting)) {
      this.#grant(lock)
      this.#clients.change(lock, 1)
      // The owner now holds a lock, so its blocked requests need not queue behind others.
      if (this.#waiting.some(waiting => waiting.lock.owner === lock.owner)) this.#grantWaiting()
      return 0
    }
    // A client tries all bricks, and then waits on each in turn. Its attempt starts the timeout for an
    // unreachable holder on all of them. The holder of a set's lock would give it up needlessly.
    if (blocker !== undefined && (wait || !isSetDomain(blocker.domain))) contention(blocker)
    if (!wait) return Errno.EAGAIN
    this.#clients.change(lock, 1)
    return new Promise(settle => {
      this.#waiting.push({ lock, settle, contention })
    })
  }

  /** EINVAL when the owner holds no such lock. */
  release(lock: L): Outcome {
    const at = this.#granted.findIndex(
      held => held.owner === lock.owner && this.#rules.means(lock, held),
    )
    if (at === -1) return Errno.EINVAL
    this.#forget(this.#granted.splice(at, 1)[0] as L)
    this.#grantWaiting()
    return 0
  }

  /** The granted locks that a blocked one waits for. */
  blockersOf(lock: L): L[] {
    return this.#granted.filter(held => this.#rules.conflicts(held, lock))
  }

  /** Releases a disconnected client's locks; its blocked requests fail with EAGAIN. */
  dropClient(client: string): void {
    this.clear(lock => lock.client === client, { blocked: true, granted: true })
  }

  /** Removes the matching locks; blocked ones fail with EAGAIN. */
  clear(matches: (lock: L) => boolean, kinds: { blocked: boolean; granted: boolean }): Cleared {
    const granted = kinds.granted ? this.#granted.filter(matches) : []
    const blocked = kinds.blocked ? this.#waiting.filter(({ lock }) => matches(lock)) : []
    this.#granted = this.#granted.filter(lock => !granted.includes(lock))
    this.#waiting = this.#waiting.filter(waiting => !blocked.includes(waiting))
    for (const lock of granted) this.#forget(lock)
    for (const { lock, settle } of blocked) {
      this.#clients.change(lock, -1)
      settle(Errno.EAGAIN)
    }
    this.#grantWaiting()
    return { blocked: blocked.length, granted: granted.length }
  }

  #grant(lock: L): void {
    this.#granted.push(lock)
    this.#clients.changeInternal(lock, 1)
  }

  /** Uncounts a granted lock that has been removed. */
  #forget(lock: L): void {
    this.#clients.change(lock, -1)
    this.#clients.changeInternal(lock, -1)
    lock.onRelease?.()
  }

  #blocker(lock: L): L | undefined {
    return this.#granted.find(held => this.#rules.conflicts(held, lock))
  }

  /** True if the lock must queue behind a conflicting request in `before`. */
  #mustQueue(lock: L, before: readonly Waiting<L>[]): boolean {
    if (!before.some(waiting => this.#rules.conflicts(waiting.lock, lock))) return false
    const known = (other: L): boolean => other.owner === lock.owner
    return !this.#granted.some(known) && !before.some(waiting => known(waiting.lock))
  }

  #grantWaiting(): void {
    if (this.#waiting.length === 0) return
    const granted = new Set<L>()
    for (let i = 0; i < this.#waiting.length;) {
      const { lock, settle } = this.#waiting[i] as Waiting<L>
      const before = this.#waiting.slice(0, i)
      if (this.#blocker(lock) !== undefined || this.#mustQueue(lock, before)) {
        i += 1
        continue
      }
      this.#waiting.splice(i, 1)
      this.#grant(lock)
      granted.add(lock)
      settle(0)
      // The owner now holds a lock, so its earlier requests need not queue any more.
      const own = before.findIndex(waiting => waiting.lock.owner === lock.owner)
      if (own !== -1) i = own
    }
    assert(this.#granted.length > 0, 'a lock is blocked in a domain without a holder')
    if (granted.size > 0) this.#notifyNewHolders(granted)
  }

  /** Notifies the holders of newly granted locks of the requests that they block. */
  #notifyNewHolders(granted: ReadonlySet<L>): void {
    for (const { lock, contention } of this.#waiting) {
      const blocker = this.#blocker(lock)
      if (blocker !== undefined && granted.has(blocker)) contention(blocker)
    }
  }
}
