/**
 * ChangingFiles: the implicit pre-op, for files that a client has locked with LOCK_CHANGES
 * (core/changing-lock.ts).
 *
 * While the lock is held, the file is in the dirty index and lookups report it as dirty. The stored
 * dirty counter is raised only if the lock is released without LOCK_CLEAN, if its client
 * disconnects, or at the next start of a brick that was killed, which finds the file in the index.
 *
 * If the disk is too full for the index entry, the counter is raised with the lock instead. If the
 * disk fails to store the counter, the file stays in the index until it does.
 */

import {
  assert,
  COPY_TORN,
  type Ctx,
  Dict,
  type Failure,
  type FopArgs,
  type Gfid,
  type Inode,
  inodeLoc,
  LOCK_CHANGES,
  LOCK_CLEAN,
  LockType,
  type Reply,
  ROOT_CTX,
  type Subvolume,
} from '@ashlar/core'
import {
  addCounters,
  ChangeKind,
  CHANGELOG_BYTES,
  type Counters,
  countersOf,
  decodeCounters,
  encodeCounters,
  negated,
} from '@ashlar/formats'
import { addDirty, type DirtyList } from './dirty-list.ts'
import type { TornFiles } from './torn-files.ts'

const ONE_CHANGE = countersOf(ChangeKind.DATA, 1)

type LockCall = (args: FopArgs['inodelk']) => Promise<Reply<'inodelk'>>

interface Change {
  /** The lock's holder. */
  readonly client: string
  readonly owner: string
  /** The stored counter is not zero, which keeps the file in the index regardless of this lock. */
  counted: boolean
  /** The index had no room, so the counter was raised instead. */
  readonly stored: boolean
  /** Set while the counter is being raised. */
  counting?: Promise<unknown>
}

export class ChangingFiles {
  readonly #list: DirtyList
  readonly #torn: TornFiles
  readonly #changes = new Map<Gfid, Change>()
  /** Files whose counter could not be raised yet. */
  readonly #deferred = new Set<Gfid>()
  /** Counts the counter updates, so that a lookup can detect a concurrent one. */
  #raised = 0

  constructor(list: DirtyList, torn: TornFiles) {
    this.#list = list
    this.#torn = torn
  }

  /**
   * At start: raises the counter of files that were locked when the brick was killed, and so are
   * `listed` without one. After a reboot, `listed` also has the files whose index entries the
   * disk may have lost while it kept their changes.
   */
  async recover(listed: Iterable<Gfid>, child: Subvolume): Promise<void> {
    const key = this.#list.key()
    if (key === undefined) return
    for (const gfid of listed) {
      const inode = this.#list.inodes.obtain(gfid)
      const xdata = new Dict().setUint(key, CHANGELOG_BYTES)
      const found = await child.lookup(ROOT_CTX, { loc: inodeLoc(inode), xdata })
      if (!found.ok || !found.stat.isRegular) continue
      // It may be dirty for metadata only.
      const counters = decodeCounters(found.xdata?.getBytes(key))
      if (counters[ChangeKind.DATA] === 0) await this.#raiseDirtyOrDefer(inode)
    }
  }

  /** Runs an inodelk or its unlock. */
  lock(ctx: Ctx, args: FopArgs['inodelk'], call: LockCall): Promise<Reply<'inodelk'>> {
    const {
      loc: { inode },
      flock,
      xdata,
    } = args
    if (flock.type === LockType.UNLCK) {
      const change = this.#changes.get(inode.gfid)
      if (change?.client === ctx.client && change.owner === ctx.lkOwner)
        this.#end(inode, change, xdata?.has(LOCK_CLEAN) === true)
      return call(args)
    }
    return xdata?.has(LOCK_CHANGES) === true ? this.#begin(ctx, args, call) : call(args)
  }

  /** Marks a disconnected client's files as dirty. Call before its locks are released. */
  clientGone(client: string): void {
    for (const [gfid, change] of this.#changes)
      if (change.client === client) this.#end(this.#list.inodes.obtain(gfid), change, false)
  }

  /** Marks the file as dirty. Call before `clear-locks` removes its lock, or a heal would lower a counter that is not stored. */
  lockCleared(inode: Inode): void {
    const change = this.#changes.get(inode.gfid)
    if (change !== undefined) this.#end(inode, change, false)
  }

  has(gfid: Gfid): boolean {
    return this.#changes.has(gfid)
  }

  /** True if the file is in the index only because it is locked, so that it needs no heal. */
  isOnlyLocked(gfid: Gfid): boolean {
    const change = this.#changes.get(gfid)
    return change !== undefined && isOnlyLocked(change)
  }

  /** How many such files there are. */
  get onlyLockedCount(): number {
    let count = 0
    for (const change of this.#changes.values()) if (isOnlyLocked(change)) count += 1
    return count
  }

  /**
   * Call after an xattrop on the dirty counter. Returns true if the file must stay in the index
   * whatever the counter's value.
   */
  counted(gfid: Gfid, dirty: boolean): boolean {
    const change = this.#changes.get(gfid)
    const deferred = this.#deferred.delete(gfid)
    if (deferred) void this.#raiseDirtyOrDefer(this.#list.inodes.obtain(gfid))
    if (change !== undefined) change.counted = dirty || deferred
    if (!dirty && !deferred) this.#torn.forget(gfid)
    return change !== undefined || deferred
  }

  /** Call when the file has been deleted, or self-heal has removed it from the index. */
  gone(gfid: Gfid): void {
    this.#deferred.delete(gfid)
    this.#torn.forget(gfid)
  }

  /** True if the reply to a request with this xdata may need the implicit dirty count. */
  concerns(xdata: Dict | undefined): boolean {
    const key = this.#list.key()
    const files = this.#changes.size + this.#deferred.size + this.#torn.size
    return files > 0 && key !== undefined && xdata?.has(key) === true
  }

  /**
   * Runs a lookup or fstat, and adjusts the reply as if the lock had raised the counter. Retries if
   * a counter was written meanwhile, since the reply may or may not include that.
   */
  async withImplicitDirty<R extends Reply<'lookup'> | Reply<'fstat'>>(
    ask: () => Promise<R>,
  ): Promise<R> {
    for (;;) {
      const raised = this.#raised
      const reply = await ask()
      const key = this.#list.key()
      if (!reply.ok || key === undefined) return reply
      const change = this.#changes.get(reply.stat.gfid)
      if (change?.counting !== undefined) await change.counting
      else if (raised === this.#raised)
        return { ...reply, xdata: this.#complete(reply.stat.gfid, key, reply.xdata) }
    }
  }

  #complete(gfid: Gfid, key: string, stored: Dict | undefined): Dict | undefined {
    const uncounted = this.#changes.get(gfid)?.stored === false || this.#deferred.has(gfid)
    const told = uncounted ? withOneMore(stored, key) : stored
    return this.#torn.has(gfid) ? (told ?? new Dict()).setInt(COPY_TORN, 1) : told
  }

  /** Raises the file's dirty data counter. */
  #raiseDirty(inode: Inode): Promise<Failure | undefined> {
    return this.#add(inode, ONE_CHANGE)
  }

  /**
   * If that fails, it is retried after the next successful xattrop on the file, which would
   * otherwise let self-heal remove it from the index.
   */
  async #raiseDirtyOrDefer(inode: Inode): Promise<void> {
    if ((await this.#raiseDirty(inode)) !== undefined) this.#deferred.add(inode.gfid)
  }

  async #add(inode: Inode, counters: Counters): Promise<Failure | undefined> {
    const failed = await addDirty(this.#list, inode, counters)
    this.#raised += 1
    return failed
  }

  async #begin(ctx: Ctx, args: FopArgs['inodelk'], call: LockCall): Promise<Reply<'inodelk'>> {
    const reply = await call(args)
    if (!reply.ok) return reply
    const { inode } = args.loc
    const listed = this.#list.add(inode)
    const change: Change = {
      client: ctx.client,
      owner: ctx.lkOwner,
      counted: listed === 'there',
      stored: listed === 'refused',
    }
    this.#changes.set(inode.gfid, change)
    if (!change.stored) return reply
    const counting = this.#raiseDirty(inode)
    change.counting = counting
    const failed = await counting
    delete change.counting
    if (failed === undefined) return reply
    // Without any record, an interrupted write would never be healed: fail the lock.
    this.#forget(inode, change)
    await call({ ...args, flock: { ...args.flock, type: LockType.UNLCK } })
    return failed
  }

  /** Runs in the same tick as the unlock, so that the next lock holder sees the resulting state. */
  #end(inode: Inode, change: Change, clean: boolean): void {
    assert(this.#changes.get(inode.gfid) === change, 'only the current lock of a file ends')
    if (clean) {
      this.#forget(inode, change)
      if (change.stored) void this.#add(inode, negated(ONE_CHANGE))
      else if (!change.counted) this.#list.remove(inode)
    } else if (change.stored) this.#forget(inode, change)
    else
      change.counting ??= this.#raiseDirtyOrDefer(inode).finally(() => this.#forget(inode, change))
  }

  #forget(inode: Inode, change: Change): void {
    if (this.#changes.get(inode.gfid) === change) this.#changes.delete(inode.gfid)
  }
}

function isOnlyLocked(change: Change): boolean {
  return !change.counted && !change.stored && change.counting === undefined
}

function withOneMore(told = new Dict(), key: string): Dict {
  const stored = decodeCounters(told.getBytes(key))
  return told.setBytes(key, encodeCounters(addCounters(stored, ONE_CHANGE)))
}
