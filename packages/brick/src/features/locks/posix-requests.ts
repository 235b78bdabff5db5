/** PosixRequests: the fop lk. It grants applications' locks, takes reclaims, and lets a migration freeze them. */

import {
  type Ctx,
  Dict,
  Errno,
  type Failure,
  failure,
  type Fd,
  type Flock,
  type FopArgs,
  type Inode,
  LOCK_CARRIED,
  LOCK_IN_NEW_DIRECTORY,
  LockCommand,
  LockType,
  type Reply,
} from '@ashlar/core'
import {
  LOCK_CANCEL,
  LOCK_CLAIMANT,
  LOCK_COPIED,
  LOCK_FREEZE,
  LOCK_GRACE,
  LOCK_MOVABLE,
  LOCK_MOVED,
  LOCK_RECLAIM,
  LOCK_UNBROKEN,
  UNBROKEN_BY_QUERIES,
} from '@ashlar/formats'
import type { ClientRecords } from '../../clients/client-records.ts'
import type { LockedNames } from '../../services.ts'
import type { ClientLocks } from './client-locks.ts'
import type { InodeLocks } from './inode-locks.ts'
import type { PosixLock } from './posix-locks.ts'
import { RANGE_END } from './range-locks.ts'
import { holderOf } from './waiting.ts'

const CLAIMANT_LENGTH_MAX = 128
/**
 * A GlusterFS client reopens a file on a reconnected brick only if the reply to its lock query echoes this
 * key (`pl_lk`, posix.c; `afr_is_reopen_allowed`, afr-open.c).
 */
const REOPEN_QUERY = 'fd-reopen-status'

export interface PosixRequestsDeps {
  readonly records: ClientRecords
  readonly clients: ClientLocks
  /** `settle` must follow before the next await. */
  readonly obtain: (inode: Inode) => InodeLocks
  readonly settle: (locks: InodeLocks) => void
  readonly names: LockedNames | undefined
  /** True once the brick has moved, and passes its fops on. */
  readonly isForwarding: () => boolean
  /** Asks a client to copy its locks to the destination of a migration. */
  readonly requestTransfer: (inode: Inode, client: string) => void
}

export class PosixRequests {
  readonly #deps: PosixRequestsDeps
  /** The fds of files that have migrated with their locks. A lock here would exclude no holder. */
  readonly #leftBehind = new WeakSet<Fd>()

  constructor(deps: PosixRequestsDeps) {
    this.#deps = deps
  }

  async lk(ctx: Ctx, args: FopArgs['lk']): Promise<Reply<'lk'>> {
    const { flock, fd, xdata, command } = args
    const range = normalise(flock)
    const claimant = xdata?.getString(LOCK_CLAIMANT)
    if (range === undefined || ctx.lkOwner === '' || (claimant?.length ?? 0) > CLAIMANT_LENGTH_MAX)
      return failure(Errno.EINVAL)
    const lock: PosixLock = {
      ...holderOf(ctx),
      ...range,
      pid: flock.pid,
      caller: ctx.pid,
      write: flock.type === LockType.WRLCK,
      fd: fd.serial,
      movable: xdata?.has(LOCK_MOVABLE) === true,
      claimant,
    }
    const echo: Flock = { ...flock, lkOwner: ctx.lkOwner }
    const { records } = this.#deps
    if (command === LockCommand.GETLK) return this.#getlk(ctx, args, lock)
    if (command !== LockCommand.SETLK && command !== LockCommand.SETLKW)
      return failure(Errno.EOPNOTSUPP)
    const destination = ctx.pid < 0 ? xdata?.getString(LOCK_FREEZE) : undefined
    if (flock.type === LockType.UNLCK) {
      // A replica set unlocks after one brick's EAGAIN. That must not end the freeze on the others.
      if (destination === undefined) this.#unlock(ctx, args, lock)
      else if (xdata?.has(LOCK_GRACE) === true) await records.grace
      return { ok: true, flock: echo }
    }
    const unbroken =
      xdata?.has(LOCK_RECLAIM) === true && records.isUnbroken(ctx.client, fd.inode.gfid, lock)
    if (records.grace !== undefined && !unbroken && xdata?.has(LOCK_CARRIED) !== true) {
      if (claimant !== undefined) return notYet()
      await records.grace
      if (ctx.signal?.aborted === true) return failure(Errno.ENOTCONN)
    }
    if (xdata?.has(LOCK_RECLAIM) === true) return this.#reclaim(fd, lock, echo, unbroken)
    if (records.sealed) return this.#refusalOfSealed(lock)
    const refused =
      destination === undefined
        ? await this.#acquire(fd, lock, command === LockCommand.SETLKW)
        : this.#freeze(fd.inode, lock, destination)
    if (refused !== undefined) return refused
    if (records.stopped) return failure(Errno.ENOTCONN)
    // A migration counts as a grant: it leaves the locks of an absent client behind.
    // A claimant does not rely on the grant of a request that has waited: it asks again.
    const errno =
      records.sealed && claimant === undefined ? Errno.ENOTCONN : await this.#store(fd.inode, lock)
    if (errno === 0) {
      const isNew = this.#deps.names?.isInNewDirectory(fd.inode) === true
      const extra = isNew ? new Dict().setInt(LOCK_IN_NEW_DIRECTORY, 1) : undefined
      return { ok: true, flock: echo, xdata: extra }
    }
    // A claimant undoes the request itself. An unlock would also release what it had before an upgrade.
    if (claimant === undefined) this.#change(fd.inode, ({ posix }) => posix.unlock(lock))
    return failure(errno)
  }

  /**
   * A program may act on the reply "free" as on a grant: QEMU takes only shared locks, and queries for its
   * rivals'. That reply therefore breaks the claim of an absent holder, as a grant does.
   */
  async #getlk(ctx: Ctx, args: FopArgs['lk'], lock: PosixLock): Promise<Reply<'lk'>> {
    const { records } = this.#deps
    const { fd, flock, xdata } = args
    const { claimant } = lock
    // A client with a token names the claimant of each program's query. Its other queries are its own.
    const isOfProgram =
      claimant !== undefined ||
      (records.tokenOf(ctx.client) === undefined &&
        ctx.pid >= 0 &&
        lock.movable !== true &&
        xdata?.has(REOPEN_QUERY) !== true)
    if (isOfProgram && records.grace !== undefined) {
      if (claimant !== undefined) return notYet()
      await records.grace
    }
    const held = this.#query(args, lock)
    if (isOfProgram && held === undefined) {
      if (records.stopped) return failure(Errno.ENOTCONN)
      if (records.sealed) return this.#refusalOfSealed(lock)
      const errno = (await records.foundFree(fd.inode.gfid, lock)) ?? 0
      if (errno !== 0) return failure(errno)
    }
    const found = held ? describe(held) : { ...flock, lkOwner: ctx.lkOwner, type: LockType.UNLCK }
    return { ok: true, flock: found, xdata: claimant === undefined ? xdata : naming(held) }
  }

  /** Makes a grant outlast a power failure. The client must not learn of it before. */
  async #store(inode: Inode, lock: PosixLock): Promise<Errno> {
    const recorded = this.#deps.records.granted(lock.client, inode.gfid, lock)
    const named = this.#deps.names?.sync(inode)
    return ((await recorded) ?? 0) || ((await named) ?? 0)
  }

  /**
   * A set goes on without a sealed brick. A lone brick that forwards must give a final answer, because
   * a mount does not switch to the new brick while a request that does not block is in progress.
   */
  #refusalOfSealed({ claimant }: PosixLock): Failure {
    if (claimant === undefined) return failure(Errno.ENOTCONN)
    return this.#deps.isForwarding() ? failure(Errno.EAGAIN) : notYet()
  }

  #change<R>(inode: Inode, change: (locks: InodeLocks) => R): R {
    const locks = this.#deps.obtain(inode)
    const result = change(locks)
    this.#deps.settle(locks)
    return result
  }

  #query({ fd, xdata }: FopArgs['lk'], lock: PosixLock): PosixLock | undefined {
    return this.#change(fd.inode, ({ posix }) => {
      const copiedTo = xdata?.getString(LOCK_COPIED)
      if (copiedTo !== undefined) posix.copied(lock, copiedTo)
      const isCancelled = ({ owner, start, end }: PosixLock): boolean =>
        owner === lock.owner && start === lock.start && end === lock.end
      if (xdata?.has(LOCK_CANCEL) === true) posix.refuse(isCancelled, Errno.ECANCELED)
      return lock.movable === true ? posix.immovable : posix.conflict(lock)
    })
  }

  #unlock({ pid }: Ctx, { fd, xdata }: FopArgs['lk'], range: PosixLock): void {
    this.#change(fd.inode, ({ posix }) => {
      if (pid < 0 && xdata?.has(LOCK_MOVED) === true) {
        for (const open of fd.inode.fds) this.#leftBehind.add(open)
        posix.refuse(({ movable }) => movable !== true, Errno.EREMOTE)
      }
      posix.unlock(range)
    })
  }

  async #acquire(fd: Fd, lock: PosixLock, waits: boolean): Promise<Failure | undefined> {
    // After EREMOTE, distribute repeats the request on the file's new subvolume.
    if (lock.movable !== true && this.#leftBehind.has(fd)) return failure(Errno.EREMOTE)
    const errno =
      this.#deps.clients.refusal(lock.client) ??
      (await this.#change(fd.inode, ({ posix }) => posix.acquire(lock, waits)))
    const holder = this.#change(fd.inode, ({ posix }) =>
      errno === Errno.EAGAIN && lock.claimant !== undefined ? posix.conflict(lock) : undefined,
    )
    return errno === 0 ? undefined : failure(errno, naming(holder))
  }

  #reclaim(fd: Fd, lock: PosixLock, flock: Flock, unbroken: boolean): Reply<'lk'> {
    const { records, clients } = this.#deps
    const isEarlier = (client: string): boolean => records.isPredecessor(client, lock.client)
    const outcome =
      clients.refusal(lock.client) ??
      this.#change(fd.inode, ({ posix }) => posix.reclaim(lock, isEarlier))
    if (typeof outcome === 'number') return failure(outcome)
    records.reclaimed(lock.client)
    const isUnbroken = unbroken || outcome.wasKept
    const xdata = isUnbroken ? new Dict().setInt(LOCK_UNBROKEN, UNBROKEN_BY_QUERIES) : undefined
    return { ok: true, flock, xdata }
  }

  /** Succeeds if the destination has all locks. Otherwise notifies the holders of the others. */
  #freeze(inode: Inode, migrator: PosixLock, destination: string): Failure | undefined {
    const uncopied = this.#change(inode, ({ posix }) => posix.freeze(migrator, destination))
    for (const client of new Set(uncopied?.map(lock => lock.client)))
      this.#deps.requestTransfer(inode, client)
    return uncopied?.length === 0 ? undefined : failure(Errno.EAGAIN)
  }
}

function naming(holder: PosixLock | undefined): Dict | undefined {
  const claimant = holder?.claimant
  return claimant === undefined ? undefined : new Dict().setString(LOCK_CLAIMANT, claimant)
}

function notYet(): Failure {
  return failure(Errno.EAGAIN, new Dict().setInt(LOCK_GRACE, 1))
}

/** The range of a flock; undefined when it begins before the file. */
export function normalise(flock: Flock): { start: bigint; end: bigint } | undefined {
  let { start, len } = flock
  if (len < 0n) {
    start += len
    len = -len
  }
  if (start < 0n) return undefined
  return { start, end: len === 0n ? RANGE_END : start + len - 1n }
}

export function describe(lock: PosixLock): Flock {
  return {
    type: lock.write ? LockType.WRLCK : LockType.RDLCK,
    whence: 0,
    start: lock.start,
    len: lock.end === RANGE_END ? 0n : lock.end - lock.start + 1n,
    pid: lock.pid,
    lkOwner: lock.lkOwner,
  }
}
