/**
 * EagerLock: shares one InodeLock among this client's operations on an inode, and holds it while
 * idle. It is released after the idle timeout, on contention, whenever a brick connects or
 * disconnects, after an interrupted change, and when a brick needs room in its undo log.
 */

import { type Dict, exceeds, type Failure, type Inode, inodeLoc } from '@ashlar/core'
import { Claims, rangesConflict } from '../shared/claims.ts'
import { evenIfNameless } from '../shared/heal/nameless.ts'
import type { Idle, IdleSweep } from '../shared/idle-sweep.ts'
import type { DisperseSet } from './disperse-set.ts'
import type { InodeLock } from './inode-lock.ts'

/** A busy lock polls for waiters this often, because contention notices can be switched off. */
const POLL_MS = 2000
export const COUNT_REQUEST = 'glusterfs.inodelk-dom-count'
const COUNT_REPLY = 'glusterfs.inodelk-count'

/** The locks that a brick has on an inode, from its reply to COUNT_REQUEST. */
export const lockCount = (xdata: Dict | undefined): number => xdata?.getNumber(COUNT_REPLY) ?? 0

/** The part of an inode that an operation uses. Conflicting operations run in order of arrival. */
export interface Extent {
  readonly start: number
  readonly end: number
  readonly exclusive: boolean
  /** In a directory: only these entries. */
  readonly names?: readonly string[]
}

function conflict(one: Extent, other: Extent): boolean {
  if (!one.exclusive && !other.exclusive) return false
  const { names } = other
  if (one.names === undefined || names === undefined) return rangesConflict(one, other)
  return one.names.some(name => names.includes(name))
}

export interface EagerLockDeps {
  readonly set: DisperseSet
  /** Undefined if eager locking is off. */
  readonly idle: IdleSweep | undefined
  readonly onClosed: () => void
}

export class EagerLock implements Idle {
  readonly claims = new Claims(conflict)
  readonly ready: Promise<InodeLock | Failure>
  /** Resolves when the lock has been released. */
  readonly closed: Promise<void>
  /** Undefined until the lock is granted. */
  lock: InodeLock | undefined
  /** No further operation may enter. */
  retiring = false
  readonly #deps: EagerLockDeps
  #resolveClosed: () => void = () => {}
  #users = 0
  #entries = 0
  #closing = false
  readonly #since: number
  #polledAt: number

  constructor(deps: EagerLockDeps, inode: Inode, taken: InodeLock | Promise<InodeLock | Failure>) {
    const { set } = deps
    this.#deps = deps
    this.#polledAt = this.#since = set.env.clock.monotonic()
    inode.table.ref(inode)
    this.closed = new Promise(resolve => {
      this.#resolveClosed = () => {
        inode.table.unref(inode)
        resolve()
      }
    })
    if (!(taken instanceof Promise)) this.lock = taken
    this.ready = Promise.resolve(taken).then(lock => {
      if (lock.ok) this.lock = lock
      else this.retiring = true
      return lock
    })
  }

  enter(): void {
    this.#users += 1
    this.#entries += 1
    this.#deps.idle?.remove(this)
  }

  leave(): void {
    const { set, idle } = this.#deps
    const { lock } = this
    const now = set.env.clock.monotonic()
    this.#users -= 1
    if (lock === undefined || idle === undefined || !set.hasQuorum(lock.good)) this.retiring = true
    else if (lock.recoverable || lock.undo.recalled || !lock.handle.isIntact) this.retiring = true
    else if (!lock.unused && exceeds(set.env, 'busyLockMs', now - this.#since)) this.retiring = true
    if (this.retiring) return this.retire()
    if (this.#users === 0) idle?.add(this)
    if (lock === undefined || now - this.#polledAt < POLL_MS) return
    this.#polledAt = now
    void this.#poll(lock)
  }

  /** Releases the lock as soon as the running operations have finished. */
  retire(batched = false): void {
    this.retiring = true
    if (this.#users > 0 || this.#closing) return
    this.#closing = true
    this.#deps.idle?.remove(this)
    void this.#close(batched)
  }

  /** The idle timeout. The lock stays usable during the flush, which can take seconds. */
  requestRelease(): void {
    const entries = this.#entries
    void this.lock?.sync(true).then(() => {
      if (this.#entries === entries) this.retire(true)
    })
  }

  brickDisconnected(): void {
    this.lock?.dropLost()
    this.retire()
  }

  released(): Promise<void> {
    this.retire()
    return this.closed
  }

  /** Like `released`, but shares the flush and the unlock with other files. */
  async flushed(): Promise<void> {
    await this.lock?.sync(true)
    this.retire(true)
    return this.closed
  }

  async #close(batched: boolean): Promise<void> {
    const { lock } = this
    const released = lock?.release(batched)
    // The next read must not wait for a late brick's unlock. The bricks order the two locks.
    await (released !== undefined && lock?.unused === true
      ? this.#deps.set.late.briefly(released)
      : released)
    this.#deps.onClosed()
    this.#resolveClosed()
  }

  /** A waiter blocks on the first brick that it asks, which can be a stale one. */
  async #poll({ ctx, inode, held }: InodeLock): Promise<void> {
    const { set } = this.#deps
    const xdata = evenIfNameless().setString(COUNT_REQUEST, set.name)
    const replies = await set.onAll(held, child =>
      child.lookup(ctx, { loc: inodeLoc(inode), xdata }),
    )
    if (replies.some(reply => lockCount(reply?.xdata) > 1)) this.retire()
  }
}
