/**
 * The locks of an entry transaction: its names are first claimed among this client's operations,
 * then locked on the bricks.
 */

import {
  type ContextKey,
  type Ctx,
  type Failure,
  type Loc,
  type LockHandle,
  ROOT_CTX,
} from '@ashlar/core'
import { type ChildMask, NO_CHILDREN } from '@ashlar/formats'
import { internalCtx } from '../../shared/child-set.ts'
import type { Claim, NameClaim } from '../../shared/claims.ts'
import { worstOf } from '../../shared/replies.ts'
import type { ReplicaSet } from '../replica-set.ts'
import { DirectoryLock } from './directory-lock.ts'
import {
  tryLockAll,
  gfidOfLoc,
  deletedByMajority,
  lockOrder,
  type LockRequest,
  unlockAll,
  waitForAll,
} from './lock-calls.ts'

/** A name in a directory to be locked; undefined: the whole directory. `loc` is the directory's. */
export interface Lockee {
  readonly loc: Loc
  readonly name: string | undefined
}

/** Locks that are held on `members`, until `release`. */
export interface HeldNames {
  readonly ok: true
  readonly members: ChildMask
  readonly locks: readonly LockHandle[]
  release(): void
}

export class EntryLocking {
  readonly #set: ReplicaSet
  readonly #locks: ContextKey<DirectoryLock>

  constructor(set: ReplicaSet, locks: ContextKey<DirectoryLock>) {
    this.#set = set
    this.#locks = locks
  }

  /** Called when another client waits for a lock that this client holds in the directory. */
  contended(inode: Loc['inode']): void {
    this.#locks.get(inode)?.contended()
  }

  /** Called when the directory has been removed: its eager lock is of no further use. */
  removed(inode: Loc['inode']): void {
    this.#locks.get(inode)?.requestRelease()
  }

  /** Takes the locks of all `lockees`, or none. */
  async acquire(ctx: Ctx, lockees: readonly Lockee[]): Promise<HeldNames | Failure> {
    const sorted = sortedOnce(lockees)
    // All claims queue in one tick. A claim of the whole directory between two of them would deadlock.
    const claims: readonly HeldClaim[] = await Promise.all(
      sorted.map(({ loc, name }) => {
        const lock = this.#lockOf(loc)
        return lock.names.claim(name).then(claim => ({ lock, claim }))
      }),
    )
    const held = await this.#onBricks(ctx, sorted)
    if (!held.ok) {
      free(claims)
      return held
    }
    return {
      ok: true,
      members: held.members,
      locks: held.locks,
      release: () => {
        held.release()
        free(claims)
      },
    }
  }

  /**
   * Fast path of `acquire`: succeeds only if the eager locks of all directories are held, and no
   * other operation of this client has claimed the names.
   */
  acquireEager(lockees: readonly Lockee[]): HeldNames | undefined {
    if (!this.#set.options['eager-lock']) return undefined
    const locks = lockees.map(({ loc }) => this.#lockOf(loc))
    let members = this.#set.up
    for (const lock of locks) members &= lock.usable() ? lock.members : NO_CHILDREN
    if (members === NO_CHILDREN) return undefined
    const claims: HeldClaim[] = []
    for (const { loc, name } of lockees) {
      const lock = this.#lockOf(loc)
      const claim = lock.names.tryClaim(name)
      if (claim === undefined) {
        free(claims)
        return undefined
      }
      claims.push({ lock, claim })
    }
    for (const lock of locks) lock.use()
    const release = (): void => {
      for (const lock of locks) lock.leave()
      free(claims)
    }
    return { ok: true, members, locks: locks.map(each => each.lock), release }
  }

  #lockOf(loc: Loc): DirectoryLock {
    const { inode } = loc
    return this.#locks.obtain(
      inode,
      () => new DirectoryLock(this.#set, inode, internalCtx(ROOT_CTX, this.#set.nextOwner())),
    )
  }

  async #onBricks(ctx: Ctx, lockees: readonly Lockee[]): Promise<HeldNames | Failure> {
    const set = this.#set
    const own = set.newLock(ctx)
    const parts = await Promise.all(lockees.map(lockee => this.#tryOne(own, lockee)))
    let members = set.up
    for (const part of parts) members &= part.members
    const release = (): void => {
      for (const part of parts) part.release()
    }
    if (parts.every(part => !part.contended)) {
      const failures = parts.map(part => part.failures)
      const gone = failures
        .map(each => deletedByMajority(set, members, each))
        .find(each => each !== undefined)
      if (members !== NO_CHILDREN && gone === undefined)
        return { ok: true, members, locks: parts.map(part => part.lock), release }
      release()
      return gone ?? worstOf(failures.flat().filter(each => each !== undefined))
    }
    release()
    for (const [i, lockee] of lockees.entries()) {
      if (parts[i]?.whole === true) this.#lockOf(lockee.loc).requestRelease()
    }
    const requests = lockees.map(requestOf)
    const waited = await waitForAll(set, set.up, own, requests)
    if (typeof waited !== 'number') return waited
    const unlock = (): void => unlockAll(set, waited, own, requests)
    return { ok: true, members: waited, locks: [own], release: unlock }
  }

  /** Tries one lockee without blocking: under the directory's eager lock, or by its name. */
  async #tryOne(own: LockHandle, lockee: Lockee): Promise<Part> {
    const set = this.#set
    const lock = this.#lockOf(lockee.loc)
    // The eager lock is acquired only for operations on names, not to lock the directory itself.
    if (set.options['eager-lock'] && (lockee.name !== undefined || lock.held)) {
      if (await lock.enter()) {
        const members = lock.members
        return {
          members,
          lock: lock.lock,
          contended: false,
          whole: true,
          failures: [],
          release: () => lock.leave(),
        }
      }
    }
    const request = requestOf(lockee)
    const asked = await tryLockAll(set, set.up, own, request)
    return {
      members: asked.granted,
      lock: own,
      contended: asked.contended !== NO_CHILDREN,
      whole: false,
      failures: asked.failures,
      release: () => {
        if (asked.granted !== NO_CHILDREN) unlockAll(set, asked.granted, own, [request])
      },
    }
  }
}

interface HeldClaim {
  readonly lock: DirectoryLock
  readonly claim: Claim<NameClaim>
}

function free(claims: readonly HeldClaim[]): void {
  for (const { lock, claim } of claims) lock.names.release(claim)
}

/** The result of trying one lockee. */
interface Part {
  readonly members: ChildMask
  readonly lock: LockHandle
  /** Another owner holds it on some brick. */
  readonly contended: boolean
  /** It is covered by the directory's eager lock. */
  readonly whole: boolean
  /** Errors other than contention, by brick. */
  readonly failures: readonly (Failure | undefined)[]
  release(): void
}

function requestOf({ loc, name }: Lockee): LockRequest {
  return { kind: 'entry', loc, name }
}

/**
 * Sorts into the lock order that all clients use, against deadlock, and removes duplicates. A lock
 * on a whole directory covers its names.
 */
function sortedOnce(lockees: readonly Lockee[]): readonly Lockee[] {
  if (lockees.length === 1) return lockees
  const sorted = [...lockees].sort(lockOrder)
  return sorted.filter((lockee, i) => {
    const before = sorted.slice(0, i)
    return !before.some(
      other =>
        gfidOfLoc(other.loc) === gfidOfLoc(lockee.loc) &&
        (other.name === undefined || other.name === lockee.name),
    )
  })
}
