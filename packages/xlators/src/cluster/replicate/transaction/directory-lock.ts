/**
 * DirectoryLock: the eager entry lock of one directory.
 *
 * An entry operation needs its name locked on all bricks, which costs a round trip. A client that
 * is alone in a directory therefore locks the whole directory and reuses that lock. It releases the
 * lock after a short idle time, or as soon as a brick reports contention. After contention it locks
 * single names for a while, as GlusterFS clients do, so that two clients do not bounce the
 * directory lock between them.
 *
 * On GlusterFS bricks it always locks single names: they send no contention upcall for entry locks,
 * so other clients would wait for seconds. (`entrylk_contention_notify_check` in
 * xlators/features/locks/src/entrylk.c is meant to, but walks a list that no lock is put on.)
 */

import { assert, Backoff, type Ctx, type Inode, LockHandle } from '@ashlar/core'
import { type ChildMask, NO_CHILDREN } from '@ashlar/formats'
import { Claims, type NameClaim, namesConflict } from '../../shared/claims.ts'
import type { ReplicaSet } from '../replica-set.ts'
import { tryLockAll, gfidLoc, type LockRequest, unlockAll } from './lock-calls.ts'

/** Longest time that a lock in constant use is held, in case no brick reports contention. */
const HELD_MAX_MS = 5000
/** How long single names are locked after contention; doubled each time. */
const SHARED_FIRST_MS = 3000
const SHARED_MAX_MS = 60_000

export class DirectoryLock {
  readonly names = new Claims<NameClaim>(namesConflict)
  readonly #set: ReplicaSet
  readonly #inode: Inode
  readonly #ctx: Ctx
  #lock: LockHandle
  #members: ChildMask = NO_CHILDREN
  #arrivals = -1
  #users = 0
  #acquiring: Promise<boolean> | undefined
  #releasing = false
  /** Contention was reported while the lock was being acquired; bricks do not report it twice. */
  #unwanted = false
  #heldSince = 0
  readonly #shared = new Backoff(SHARED_FIRST_MS, SHARED_MAX_MS)

  /** `ctx` is the lock's owner. */
  constructor(set: ReplicaSet, inode: Inode, ctx: Ctx) {
    this.#set = set
    this.#inode = inode
    this.#ctx = ctx
    this.#lock = new LockHandle('brick', ctx)
  }

  /** That of the current hold. */
  get lock(): LockHandle {
    return this.#lock
  }

  /** Bricks on which it is held. */
  get members(): ChildMask {
    return this.#members
  }

  get held(): boolean {
    return this.#members !== NO_CHILDREN
  }

  /**
   * Acquires the directory lock if necessary. True: the caller may use it, on `members`, until it
   * calls `leave`. False: the caller must lock the name itself.
   */
  async enter(): Promise<boolean> {
    if (this.usable()) {
      this.use()
      return true
    }
    // A GlusterFS brick does not notify the holder when another client waits for an entry lock.
    if (!this.#set.areAshlar(this.#set.up)) return false
    if (this.#shared.isPaused(this.#set.env.clock.monotonic())) return false
    if (this.#releasing || this.#users > 0) return false
    this.#acquiring ??= this.#acquire().finally(() => {
      this.#acquiring = undefined
    })
    if (!(await this.#acquiring) || !this.usable()) return false
    this.use()
    return true
  }

  /** Like `enter`, for a lock that is already `usable`. */
  use(): void {
    assert(this.usable(), 'a directory lock is used only while it is held')
    this.#users += 1
    if (this.#users === 1) this.#set.idle.remove(this)
  }

  leave(): void {
    assert(this.#users > 0, 'a directory lock is left only after it was entered')
    this.#users -= 1
    if (this.#users > 0) return
    const age = this.#set.env.clock.monotonic() - this.#heldSince
    if (this.#releasing || !this.#current() || age > HELD_MAX_MS) this.#release()
    else this.#set.idle.add(this)
  }

  /** Called when another client waits for an entry lock in this directory. */
  contended(): void {
    this.#shared.pause(this.#set.env.clock.monotonic())
    this.requestRelease()
  }

  /** Releases the lock as soon as no operation uses it. */
  requestRelease(): void {
    this.#unwanted = true
    if (!this.held) return
    this.#releasing = true
    if (this.#users === 0) this.#release()
  }

  brickDisconnected(): void {
    this.requestRelease()
  }

  /** Resolves immediately: the unlock is asynchronous. */
  released(): Promise<void> {
    this.requestRelease()
    return Promise.resolve()
  }

  /** A brick that has come up must be locked too. */
  #current(): boolean {
    return this.#arrivals === this.#set.arrivals && this.#lock.isIntact
  }

  usable(): boolean {
    return this.held && !this.#releasing && this.#current()
  }

  async #acquire(): Promise<boolean> {
    if (this.held) this.#release()
    const set = this.#set
    const { arrivals } = set
    const lock = (this.#lock = new LockHandle('brick', this.#ctx))
    this.#unwanted = false
    const asked = await tryLockAll(set, set.up, lock, this.#request)
    if (asked.contended !== NO_CHILDREN) {
      if (asked.granted !== NO_CHILDREN) unlockAll(set, asked.granted, lock, [this.#request])
      this.contended()
      return false
    }
    if (asked.granted === NO_CHILDREN) return false
    this.#members = asked.granted
    this.#arrivals = arrivals
    this.#heldSince = set.env.clock.monotonic()
    this.#releasing = false
    set.self.inodes.ref(this.#inode)
    if (!this.#unwanted && this.#current()) return true
    // Release it now, or requests for names, this client's included, would wait for an unused lock.
    this.#release()
    return false
  }

  #release(): void {
    assert(this.#users === 0, 'a directory lock is not released while it is in use')
    this.#set.idle.remove(this)
    const members = this.#members
    this.#members = NO_CHILDREN
    this.#releasing = false
    if (members === NO_CHILDREN) return
    unlockAll(this.#set, members, this.#lock, [this.#request])
    this.#set.self.inodes.unref(this.#inode)
  }

  get #request(): LockRequest {
    return { kind: 'entry', loc: gfidLoc(this.#inode), name: undefined }
  }
}
