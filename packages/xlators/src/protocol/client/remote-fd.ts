/**
 * RemoteFds: which number each open fd has on the brick, and which fds are to be opened again after
 * a reconnect.
 */

import {
  type ContextKey,
  type Ctx,
  Dict,
  type Errno,
  type Fd,
  type Gfid,
  OpenFlag,
} from '@ashlar/core'
import { onBehalfOf, REOPENS_CREATED } from '@ashlar/formats'

/** The number of an anonymous fd: the brick uses the gfid (`GF_ANON_FD_NO`). */
export const FD_ANONYMOUS = -2
/** Not open on the brick since the connection broke. */
export const FD_LOST = -1

/** The xdata of an open with an fd that has created the file. Under WORM, only that fd may write. */
export function asCreator(xdata?: Dict): Dict {
  return (xdata?.clone() ?? new Dict()).setInt(REOPENS_CREATED, 1)
}

export class RemoteFd {
  readonly gfid: Gfid
  readonly directory: boolean
  /** The flags for a reopen, without O_CREAT, O_EXCL and O_TRUNC. */
  readonly flags: number
  number: number
  /** Group list that names the user who opened it, for the reopen on a squashing brick. */
  opener: readonly number[] = []
  hasCreated = false
  /** Why the last reopen has failed. */
  refusal: Errno | undefined
  /** The on-demand open in flight. */
  opening: Promise<Errno> | undefined
  /** Number of fops in flight on the fd, and the action to run when the last one completes. */
  inFlight = 0
  whenIdle: (() => void) | undefined
  readonly replied = (): void => {
    this.inFlight -= 1
    if (this.inFlight === 0) this.whenIdle?.()
  }

  constructor(gfid: Gfid, number: number, flags: number, directory: boolean) {
    this.gfid = gfid
    this.number = number
    this.flags = flags & ~(OpenFlag.CREAT | OpenFlag.EXCL | OpenFlag.TRUNC)
    this.directory = directory
  }

  get open(): boolean {
    return this.number >= 0
  }

  lost(): void {
    this.number = FD_LOST
  }
}

export class RemoteFds {
  readonly #key: ContextKey<RemoteFd>
  readonly #all = new Set<RemoteFd>()
  /** Fds through which a lock has been requested, successfully or not. */
  readonly #locking = new WeakSet<Fd>()

  constructor(key: ContextKey<RemoteFd>) {
    this.#key = key
  }

  add(fd: Fd, remote: RemoteFd, opener?: Ctx): void {
    if (opener !== undefined) remote.opener = onBehalfOf(opener)
    remote.hasCreated = fd.hasCreated
    this.#key.set(fd, remote)
    this.#all.add(remote)
  }

  get(fd: Fd): RemoteFd | undefined {
    return this.#key.get(fd)
  }

  /** Returns the fd's state, creating it if the file was never opened on this brick. */
  obtain(fd: Fd, opener?: Ctx): RemoteFd {
    const known = this.#key.get(fd)
    if (known !== undefined) return known
    const remote = new RemoteFd(fd.inode.gfid, FD_LOST, fd.flags, false)
    this.add(fd, remote, opener)
    return remote
  }

  /** Its release may end locks. */
  isLocking(fd: Fd): boolean {
    return this.#locking.has(fd)
  }

  /** Number for a request. */
  numberOf(fd: Fd): number {
    const remote = this.#key.get(fd)
    return remote?.open === true ? remote.number : FD_ANONYMOUS
  }

  remove(fd: Fd): RemoteFd | undefined {
    const remote = this.#key.get(fd)
    if (remote === undefined) return undefined
    this.#key.set(fd, undefined)
    this.#all.delete(remote)
    return remote
  }

  /** Invalidates all fd numbers after a disconnect. */
  lose(): void {
    for (const remote of this.#all) remote.lost()
  }

  has(remote: RemoteFd): boolean {
    return this.#all.has(remote)
  }

  get size(): number {
    return this.#all.size
  }

  [Symbol.iterator](): IterableIterator<RemoteFd> {
    return this.#all.values()
  }

  /** Records that a lock is about to be requested through the fd. */
  markLocking(fd: Fd): void {
    this.#locking.add(fd)
  }

  /** True if this client may hold locks on the fd's file. */
  mayHoldLocks(fd: Fd): boolean {
    if (this.#key.get(fd) === undefined || this.#locking.has(fd)) return true
    for (const each of fd.inode.fds) if (this.#locking.has(each)) return true
    return false
  }
}
