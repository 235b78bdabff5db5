/**
 * MountLock: lets only one mount at a time hold locks on a file whose name ends in `-shm`.
 *
 * SQLite in WAL mode keeps its index in a shared mapping of that file. Two kernels cannot share a
 * mapping, so programs on two mounts would overwrite each other's commits.
 *
 * The mount holds a write lock on the file's last offsets while any of its programs holds or
 * requests a lock. That is an ordinary POSIX lock, recorded with one of the open files. Graph
 * switches, handovers, reconnects and migrations therefore carry it along, it ends with a dead
 * mount, and GlusterFS's bricks enforce it too.
 */

import {
  type Ctx,
  Dict,
  type Failure,
  failure,
  type Flock,
  LockType,
  Mutex,
  type Reply,
  unlockOf,
} from '@ashlar/core'
import type { OpenFile } from './files.ts'
import { flushWrites } from './graph-switch.ts'
import { setLock } from './lock-requests.ts'
import { type Node, SHARED_MEMORY_SUFFIX } from './nodes.ts'
import type { BridgeState } from './state.ts'

/** The mount's lock begins here, and programs' locks end before. */
const MOUNT_LOCK_START = 2n ** 63n - 2n
/** The bricks distinguish owners by their connections, so every mount can use the same one. */
const MOUNT_OWNER = 'ashlar-m'
export const MOUNT_LOCK: Flock = {
  type: LockType.WRLCK,
  whence: 0,
  start: MOUNT_LOCK_START,
  len: 0n,
  pid: 0,
  lkOwner: MOUNT_OWNER,
}
const WAL_SUFFIX = '-wal'

interface LockRequest {
  readonly file: OpenFile
  readonly flock: Flock
}

const mountLocks = new WeakMap<Node, MountLock>()

export function mountLockOf(state: BridgeState, node: Node): MountLock {
  return mountLocks.getOrInsertComputed(node, () => new MountLock(state, node))
}

/** A program's request without the offsets of the mount's lock. Undefined if no range remains. */
export function belowMountLock(flock: Flock): Flock | undefined {
  if (flock.type === LockType.UNLCK) return flock
  if (flock.start >= MOUNT_LOCK_START) return undefined
  return reachesMountLock(flock) ? { ...flock, len: MOUNT_LOCK_START - flock.start } : flock
}

/** Sends a program's request that does not block. Fails with EAGAIN while another mount has locks. */
export async function underMountLock(
  state: BridgeState,
  ctx: Ctx,
  { file, flock }: LockRequest,
  send: () => Promise<Reply<'lk'>>,
): Promise<Reply<'lk'>> {
  const lock = mountLockOf(state, file.node)
  const leave = lock.join(file)
  const refused = flock.type === LockType.UNLCK ? undefined : await lock.take(ctx, file, flock.pid)
  const reply = refused ?? (await notSwitching(state, file)) ?? (await send())
  await leave(ctx)
  return reply
}

/**
 * F_GETLK reports another mount's locks as one write lock on the whole file. After a report of a
 * read lock, SQLite would trust the index, although its mount may die without writing it back.
 */
export function queryUnderMountLock(
  state: BridgeState,
  { file, flock }: LockRequest,
  query: (range: Flock) => Promise<Reply<'lk'>>,
): Promise<Reply<'lk'>> {
  return mountLockOf(state, file.node).mutex.run(async () => {
    const hasLocks = state.files.locksOn(file.node).length > 0
    const whole = { type: LockType.WRLCK, start: 0n, len: 0n }
    const reply =
      (await notSwitching(state, file)) ?? (await query(hasLocks ? flock : { ...flock, ...whole }))
    if (!reply.ok) return reply
    const found = reply.flock
    if (found.type === LockType.UNLCK) return { ...reply, flock: unlockOf(flock) }
    if (!hasLocks) return { ...reply, flock: { ...found, ...whole } }
    const isOpenEnded = found.start + found.len === MOUNT_LOCK_START
    return isOpenEnded ? { ...reply, flock: { ...found, len: 0n } } : reply
  })
}

export class MountLock {
  /** Serializes the requests for the lock. */
  readonly mutex = new Mutex()
  readonly #state: BridgeState
  readonly #node: Node
  /** The open file of each program's request that is in progress. */
  readonly #requests: OpenFile[] = []
  /** The database and its log, while the kernel may have pages from before the lock. */
  #staleNodes = new Set<Node>()

  constructor(state: BridgeState, node: Node) {
    this.#state = state
    this.#node = node
  }

  /** Keeps the lock from being released until the returned function is called. */
  join(file: OpenFile): (ctx: Ctx) => Promise<void> {
    this.#requests.push(file)
    return ctx => {
      this.#requests.splice(this.#requests.indexOf(file), 1)
      return this.settle(ctx)
    }
  }

  /** Takes the lock without blocking, unless the mount has it. The caller has joined. */
  take(ctx: Ctx, file: OpenFile, pid: number): Promise<Failure | undefined> {
    const state = this.#state
    return this.mutex.run(async () => {
      // A lock from before the file got its name can cover the range too.
      const isHeld = state.files
        .lockersOf(this.#node)
        .some(({ fd, locks }) => !fd.lockLost && locks.locks().some(reachesMountLock))
      if (isHeld) return undefined
      const reply = await this.#set(ctx, file, { ...MOUNT_LOCK, pid })
      if (!reply.ok) return reply
      // The previous mount has changed these files without locking them.
      const changed = this.#databaseFiles()
      await Promise.all(changed.map(each => refreshAttributes(state, ctx, each)))
      this.#staleNodes = new Set(changed.map(({ node }) => node))
      return undefined
    })
  }

  /** Call it before a program learns of a grant. */
  async dropStalePages(): Promise<void> {
    const stale = this.#staleNodes
    for (const node of stale) {
      this.#state.cache.changedHere(node)
      await this.#state.invalidations.dataNow(node)
      stale.delete(node)
    }
  }

  /**
   * Releases the lock if no program needs it. Call it after a lock has ended, and before the file
   * `closing` is released: the bricks would release the lock with its fd.
   */
  settle(ctx: Ctx, closing?: OpenFile): Promise<void> {
    const state = this.#state
    return this.mutex.run(async () => {
      const lockers = state.files.lockersOf(this.#node)
      const holder = lockers.find(({ locks }) => locks.locks().some(isMountLock))
      const flock = holder?.locks.locks().find(isMountLock)
      if (holder === undefined || flock === undefined) return
      const user = [
        ...lockers.filter(({ locks }) => !locks.locks().every(isMountLock)),
        ...this.#requests,
      ].find(file => file !== closing)
      if (user !== undefined) {
        if (holder === closing && !holder.fd.lockLost) await this.#set(ctx, user, flock)
        return
      }
      // write-behind may still hold commits, which the next mount must find in the log.
      const written = this.#databaseFiles().filter(({ dirty }) => dirty)
      await Promise.all(written.map(file => flushWrites(state, state.graph, file)))
      await this.#set(ctx, holder, unlockOf(flock))
    })
  }

  async #set(ctx: Ctx, file: OpenFile, flock: Flock): Promise<Reply<'lk'>> {
    const state = this.#state
    const owner = { ...ctx, lkOwner: MOUNT_OWNER }
    return (await notSwitching(state, file)) ?? setLock(state, owner, file, flock)
  }

  /** The open files that may be the database or its log. A new graph knows no names. */
  #databaseFiles(): OpenFile[] {
    const own = this.#node.inode.firstDentry
    const database = own?.name.slice(0, -SHARED_MEMORY_SUFFIX.length)
    return [...this.#state.files].filter(({ node, reopenState }) => {
      if (node === this.#node || node.inode.isDirectory || reopenState !== 'open') return false
      const entry = node.inode.firstDentry
      if (own === undefined || entry === undefined) return true
      const isNamed = entry.name === database || entry.name === `${database}${WAL_SUFFIX}`
      return isNamed && entry.parent.gfid === own.parent.gfid
    })
  }
}

function isMountLock({ lkOwner }: Flock): boolean {
  return lkOwner === MOUNT_OWNER
}

function reachesMountLock({ start, len }: Flock): boolean {
  return len === 0n || start + len > MOUNT_LOCK_START
}

/** Waits for a graph switch that has begun meanwhile. Fails if the switch could not reopen the file. */
async function notSwitching(state: BridgeState, file: OpenFile): Promise<Failure | undefined> {
  await state.moved
  return file.reopenState === 'open' ? undefined : failure(state.files.errorOf(file.handle))
}

/** With xdata, an fstat bypasses md-cache, and its reply replaces the cached attributes. */
async function refreshAttributes({ graph }: BridgeState, ctx: Ctx, file: OpenFile): Promise<void> {
  if (file.fd.inode.table !== graph.inodes) return
  using fd = file.fd.ref()
  await graph.top.fstat(ctx, { fd, xdata: new Dict() })
}
