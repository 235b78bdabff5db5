/**
 * PosixLocks: the fcntl and flock locks of one inode. Adjacent locks of one owner are merged; an
 * unlock removes exactly its range.
 */

import { assert, Errno } from '@ashlar/core'
import type { ClientLocks } from './client-locks.ts'
import { type Holder, LOCKS_MAX, type Outcome, ownerOf, type Waiter } from './waiting.ts'

export interface PosixLock extends Holder {
  readonly start: bigint
  /** Inclusive. */
  readonly end: bigint
  readonly write: boolean
  /** The fd through which it was taken. Closing the fd releases it. */
  readonly fd: number
  /** The requesting process, which may differ from `pid`: the kernel reports a thread id. */
  readonly caller: number
  /** Its client takes it along when the file migrates. */
  readonly movable?: boolean
  /** See `LOCK_CLAIMANT`. Such a lock stays after a disconnect, for as long as its fd. */
  readonly claimant?: string | undefined
}

/** The connection and fd to which locks are migrated. */
export interface MigrationTarget {
  readonly client: string
  readonly fd: number
}

interface Waiting extends Waiter {
  readonly lock: PosixLock
  /** For a request that has arrived during a freeze: whether it blocks afterwards. */
  readonly parked?: { readonly wait: boolean }
}

/** No lock is granted while a migration commits (formats/src/lock-transfer.ts). */
interface Freeze {
  readonly migrator: PosixLock
  readonly destination: string
  /** The ranges that their holders have not confirmed on the destination. */
  uncopied: readonly PosixLock[]
}

function overlaps(one: PosixLock, other: { start: bigint; end: bigint }): boolean {
  return one.start <= other.end && other.start <= one.end
}

function conflicts(one: PosixLock, other: PosixLock): boolean {
  return (one.write || other.write) && one.owner !== other.owner && overlaps(one, other)
}

/** `lock` without a range: nothing, one piece or two. */
function subtract(lock: PosixLock, range: { start: bigint; end: bigint }): PosixLock[] {
  if (!overlaps(lock, range)) return [lock]
  const pieces: PosixLock[] = []
  if (lock.start < range.start) pieces.push({ ...lock, end: range.start - 1n })
  if (lock.end > range.end) pieces.push({ ...lock, start: range.end + 1n })
  return pieces
}

export class PosixLocks {
  readonly #clients: ClientLocks
  #granted: PosixLock[] = []
  #waiting: Waiting[] = []
  #freeze: Freeze | undefined
  /** The lists as they were last counted in `#clients`. */
  #countedGranted = this.#granted
  #countedWaiting = this.#waiting

  constructor(clients: ClientLocks) {
    this.#clients = clients
  }

  get empty(): boolean {
    return this.count === 0 && this.#freeze === undefined
  }

  get count(): number {
    return this.#granted.length + this.#waiting.length
  }

  get granted(): readonly PosixLock[] {
    return this.#granted
  }

  /** The blocked locks, in order of arrival. */
  get blocked(): readonly PosixLock[] {
    return this.#waiting.map(({ lock }) => lock)
  }

  /** A granted or blocked lock that would stay behind if the file migrated. */
  get immovable(): PosixLock | undefined {
    return [...this.#granted, ...this.blocked].find(lock => lock.movable !== true)
  }

  /**
   * Starts or continues a freeze. Returns the locks that are not on the destination yet, or undefined
   * if the file cannot migrate.
   */
  freeze(migrator: PosixLock, destination: string): readonly PosixLock[] | undefined {
    if (this.immovable !== undefined) return undefined
    const freeze = (this.#freeze ??= { migrator, destination, uncopied: this.#granted })
    if (freeze.migrator.owner !== migrator.owner) return undefined
    return freeze.uncopied.filter(range =>
      this.#granted.some(held => held.owner === range.owner && overlaps(held, range)),
    )
  }

  /** The owner holds `lock` on the destination too. */
  copied(lock: PosixLock, destination: string): void {
    const freeze = this.#freeze
    if (freeze?.destination !== destination) return
    freeze.uncopied = freeze.uncopied.flatMap(range =>
      range.owner === lock.owner && range.write === lock.write ? subtract(range, lock) : [range],
    )
  }

  /** The first lock that would keep `lock` from being granted. */
  conflict(lock: PosixLock): PosixLock | undefined {
    return this.#granted.find(held => conflicts(held, lock))
  }

  /** Fails with ENOLCK at `LOCKS_MAX`. */
  acquire(lock: PosixLock, wait: boolean): Promise<Outcome> | Outcome {
    if (this.count >= LOCKS_MAX) return Errno.ENOLCK
    if (this.#freeze !== undefined) {
      // Other clients do not check afterwards whether the file has moved.
      if (!wait && lock.movable !== true) return Errno.EAGAIN
      return new Promise(settle => {
        this.#waiting = [...this.#waiting, { lock, settle, parked: { wait } }]
      })
    }
    if (this.conflict(lock) === undefined) return this.#grantAtOnce(lock)
    if (!wait) return Errno.EAGAIN
    if (lock.claimant !== undefined) {
      if (this.#deadlocks(lock)) return Errno.EDEADLK
    } else if (this.#granted.some(held => held.owner === lock.owner && overlaps(held, lock))) {
      // Other clients also send flock's upgrades this way, which must give up the shared lock first.
      this.#cut(lock)
      this.#grantWaiting()
      if (this.conflict(lock) === undefined) return this.#grantAtOnce(lock)
    }
    return new Promise(settle => {
      this.#waiting = [...this.#waiting, { lock, settle }]
    })
  }

  /**
   * Grants a lock that the client's earlier connections may still have, and removes their conflicting
   * ranges. It passes a freeze, which then waits for its copy. Returns whether they held all of it.
   */
  reclaim(lock: PosixLock, isEarlier: (client: string) => boolean): { wasKept: boolean } | Errno {
    if (this.#granted.some(held => conflicts(held, lock) && !isEarlier(held.client)))
      return Errno.EAGAIN
    let uncovered = [lock]
    const rest = this.#granted.flatMap(held => {
      if (!isEarlier(held.client)) return [held]
      const isOwn = held.lkOwner === lock.lkOwner
      if (isOwn && (held.write || !lock.write))
        uncovered = uncovered.flatMap(part => subtract(part, held))
      return isOwn || conflicts(held, lock) ? subtract(held, lock) : [held]
    })
    if (rest.length + this.#waiting.length >= LOCKS_MAX) return Errno.ENOLCK
    this.#granted = rest
    this.#grantAtOnce(lock)
    if (this.#freeze !== undefined) this.#freeze.uncopied = [...this.#freeze.uncopied, lock]
    return { wasKept: uncovered.length === 0 }
  }

  /** Call after any change: updates the clients' lock counts. */
  settle(): void {
    if (this.#granted === this.#countedGranted && this.#waiting === this.#countedWaiting) return
    assert(
      this.#granted.length > 0 || this.empty || this.#freeze !== undefined,
      'a POSIX lock is blocked without a holder',
    )
    this.#count(this.#countedGranted, this.#countedWaiting, -1)
    this.#count(this.#granted, this.#waiting, 1)
    this.#countedGranted = this.#granted
    this.#countedWaiting = this.#waiting
  }

  unlock(range: PosixLock): void {
    this.#cut(range)
    if (this.#freeze?.migrator.owner === range.owner) this.#thaw()
    this.#grantWaiting()
  }

  /** Removes the matching locks; blocked ones fail with `errno`. */
  drop(
    matches: (lock: PosixLock) => boolean,
    errno: Errno = Errno.EAGAIN,
  ): { blocked: number; granted: number } {
    const before = this.#granted.length
    this.#granted = this.#granted.filter(lock => !matches(lock))
    const granted = before - this.#granted.length
    const blocked = this.refuse(matches, errno)
    if (this.#freeze !== undefined && matches(this.#freeze.migrator)) this.#thaw()
    this.#grantWaiting()
    return { blocked, granted }
  }

  /**
   * Releases the locks of a process that has closed the file. Its blocked requests stay: they may
   * come from another thread, or from after the close, which GlusterFS clients send asynchronously.
   */
  closed(owner: string): void {
    this.#granted = this.#granted.filter(lock => lock.owner !== owner)
    this.#grantWaiting()
  }

  /** True if the fd has a granted or blocked lock. */
  through(fd: number): boolean {
    return (
      this.#granted.some(lock => lock.fd === fd) || this.#waiting.some(({ lock }) => lock.fd === fd)
    )
  }

  /**
   * Migrates an fd's locks to another connection, including blocked ones if `waiting`. A blocked
   * lock still replies to its original request, but belongs to `heir` once it is granted.
   */
  move(fd: number, heir: MigrationTarget, waiting: boolean): void {
    const moved = (lock: PosixLock): PosixLock =>
      lock.fd === fd ? { ...lock, ...heir, owner: ownerOf(heir.client, lock.lkOwner) } : lock
    this.#granted = this.#granted.map(moved)
    if (this.#freeze !== undefined) this.#freeze.uncopied = this.#granted
    if (waiting) this.#waiting = this.#waiting.map(each => ({ ...each, lock: moved(each.lock) }))
    // A request that was blocked by the same process's lock may now be grantable.
    this.#grantWaiting()
  }

  /** Fails the matching blocked requests with `errno`. */
  refuse(matches: (lock: PosixLock) => boolean, errno: Errno): number {
    const refused = this.#waiting.filter(waiting => matches(waiting.lock))
    this.#waiting = this.#waiting.filter(waiting => !matches(waiting.lock))
    for (const waiting of refused) waiting.settle(errno)
    return refused.length
  }

  /** True if `lock` would wait, directly or not, for an owner that waits for this one. */
  #deadlocks(lock: PosixLock): boolean {
    const awaited = new Set<string>()
    const requests = [lock]
    for (const request of requests) {
      for (const held of this.#granted) {
        if (awaited.has(held.owner) || !conflicts(held, request)) continue
        awaited.add(held.owner)
        requests.push(...this.blocked.filter(({ owner }) => owner === held.owner))
      }
    }
    return awaited.has(lock.owner)
  }

  #thaw(): void {
    const requests = this.#waiting
    this.#freeze = undefined
    this.#waiting = requests.filter(({ parked }) => parked === undefined)
    this.#grantWaiting()
    for (const { lock, settle, parked } of requests) {
      if (parked !== undefined) void Promise.resolve(this.acquire(lock, parked.wait)).then(settle)
    }
  }

  #count(granted: readonly PosixLock[], waiting: readonly Waiting[], by: number): void {
    for (const lock of granted) this.#clients.change(lock, by)
    for (const { lock } of waiting) this.#clients.change(lock, by)
  }

  #cut(range: PosixLock): void {
    this.#granted = this.#granted.flatMap(held =>
      held.owner === range.owner ? subtract(held, range) : [held],
    )
  }

  /** A read lock that replaces its owner's write lock lets waiting readers in. */
  #grantAtOnce(lock: PosixLock): 0 {
    this.#grant(lock)
    this.#grantWaiting()
    return 0
  }

  #grant(lock: PosixLock): void {
    this.#cut(lock)
    let { start, end } = lock
    this.#granted = this.#granted.filter(held => {
      const touches =
        held.owner === lock.owner &&
        held.write === lock.write &&
        held.fd === lock.fd &&
        held.end + 1n >= start &&
        held.start <= end + 1n
      if (touches) {
        if (held.start < start) start = held.start
        if (held.end > end) end = held.end
      }
      return !touches
    })
    this.#granted = [...this.#granted, { ...lock, start, end }]
    // A client that has reconnected can queue an upgrade before it has restored the shared lock.
    for (const { lock: request, parked } of this.#waiting) {
      if (request.owner !== lock.owner || request.claimant === undefined || parked) continue
      if (this.#deadlocks(request)) this.refuse(each => each === request, Errno.EDEADLK)
    }
  }

  #grantWaiting(): void {
    for (let again = this.#freeze === undefined; again;) {
      again = false
      for (const waiting of this.#waiting) {
        if (this.conflict(waiting.lock) !== undefined) continue
        this.#waiting = this.#waiting.filter(other => other !== waiting)
        this.#grant(waiting.lock)
        waiting.settle(0)
        again = true
        break
      }
    }
  }
}
