/**
 * ChangingFiles: files that clients have locked to change them (core/changing-lock.ts). As long as the lock is held they
 * are on the brick's list of dirty ones, and lookups are told that they are dirty. Their counter is raised
 * when the lock is given back without a word that all is well, or its client is gone; for a brick that was
 * killed by its next start, which finds them on the list. A full disk may have no room on the list: then the counter is
 * raised with the lock. A disk that fails may not take the counter: then the file stays on the list until it does.
 */

import {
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
} from '../../afr-changelog.ts'
import { addDirty, type DirtyList } from './dirty-list.ts'
import type { TornFiles } from './torn-files.ts'

const ONE_CHANGE = countersOf(ChangeKind.DATA, 1)

type LockCall = (args: FopArgs['inodelk']) => Promise<Reply<'inodelk'>>

interface Change {
  /** Who has the lock. */
  readonly client: string
  readonly owner: string
  /** By its counter the file is on the list as well. */
  counted: boolean
  /** There was no room on the list: the counter was raised for it. */
  readonly stored: boolean
  /** Under way: its counter is being raised. */
  counting?: Promise<unknown>
}

export class ChangingFiles {
  readonly #list: DirtyList
  readonly #torn: TornFiles
  readonly #changes = new Map<Gfid, Change>()
  /** Files whose counter is still to be raised. */
  readonly #owed = new Set<Gfid>()
  /** How often a counter was raised here. */
  #raised = 0

  constructor(list: DirtyList, torn: TornFiles) {
    this.#list = list
    this.#torn = torn
  }

  /** What was being changed when the last process was killed is `listed`, and no counter says so. */
  async recover(listed: Iterable<Gfid>, child: Subvolume): Promise<void> {
    const key = this.#list.key()
    if (key === undefined) return
    for (const gfid of listed) {
      const inode = this.#list.inodes.obtain(gfid)
      const xdata = new Dict().setUint(key, CHANGELOG_BYTES)
      const found = await child.lookup(ROOT_CTX, { loc: inodeLoc(inode), xdata })
      if (!found.ok || !found.stat.isRegular) continue
      // It may be dirty by its attributes alone.
      const counters = decodeCounters(found.xdata?.getBytes(key))
      if (counters[ChangeKind.DATA] === 0) await this.#soilOrOwe(inode)
    }
  }

  /** Runs a lock request, or a release. */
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

  /** What a client was changing when it was lost is dirty. Before its locks go. */
  clientGone(client: string): void {
    for (const [gfid, change] of this.#changes)
      if (change.client === client) this.#end(this.#list.inodes.obtain(gfid), change, false)
  }

  has(gfid: Gfid): boolean {
    return this.#changes.has(gfid)
  }

  /** The file is on the list for its lock alone: whoever has that takes care of it. */
  isWell(gfid: Gfid): boolean {
    const change = this.#changes.get(gfid)
    return change !== undefined && isWell(change)
  }

  /** How many such files there are. */
  get wellCount(): number {
    let count = 0
    for (const change of this.#changes.values()) if (isWell(change)) count += 1
    return count
  }

  /** The dirty counter of a file is known: true when the file stays on the list, whatever it says. */
  counted(gfid: Gfid, dirty: boolean): boolean {
    const change = this.#changes.get(gfid)
    const owed = this.#owed.delete(gfid)
    if (owed) void this.#soilOrOwe(this.#list.inodes.obtain(gfid))
    if (change !== undefined) change.counted = dirty || owed
    if (!dirty && !owed) this.#torn.forget(gfid)
    return change !== undefined || owed
  }

  /** The file is not there any more, or a healer has crossed it off. */
  gone(gfid: Gfid): void {
    this.#owed.delete(gfid)
    this.#torn.forget(gfid)
  }

  /** True when the answer to a question with this xdata may have to say that a file is dirty. */
  concerns(xdata: Dict | undefined): boolean {
    const key = this.#list.key()
    const files = this.#changes.size + this.#owed.size + this.#torn.size
    return files > 0 && key !== undefined && xdata?.has(key) === true
  }

  /**
   * The answer as it would be if the counter had been raised with the lock. Asks again when one was written
   * meanwhile: whether the answer has it cannot be told.
   */
  async tell<R extends Reply<'lookup'> | Reply<'fstat'>>(ask: () => Promise<R>): Promise<R> {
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
    const uncounted = this.#changes.get(gfid)?.stored === false || this.#owed.has(gfid)
    const told = uncounted ? withOneMore(stored, key) : stored
    return this.#torn.has(gfid) ? (told ?? new Dict()).setInt(COPY_TORN, 1) : told
  }

  /** Raises the counter of a file that nobody has said to be well. */
  #soil(inode: Inode): Promise<Failure | undefined> {
    return this.#add(inode, ONE_CHANGE)
  }

  /** Else it is tried again when the disk takes any counter of the file: a healer's, who would cross it off. */
  async #soilOrOwe(inode: Inode): Promise<void> {
    if ((await this.#soil(inode)) !== undefined) this.#owed.add(inode.gfid)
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
    const counting = this.#soil(inode)
    change.counting = counting
    const failed = await counting
    delete change.counting
    if (failed === undefined) return reply
    // Nobody would ever know of the change.
    this.#forget(inode, change)
    await call({ ...args, flock: { ...args.flock, type: LockType.UNLCK } })
    return failed
  }

  /** In one turn with the release, so that the next who has the lock finds what there is to find. */
  #end(inode: Inode, change: Change, clean: boolean): void {
    if (clean) {
      this.#forget(inode, change)
      if (change.stored) void this.#add(inode, negated(ONE_CHANGE))
      else if (!change.counted) this.#list.remove(inode)
    } else if (change.stored) this.#forget(inode, change)
    else change.counting ??= this.#soilOrOwe(inode).finally(() => this.#forget(inode, change))
  }

  #forget(inode: Inode, change: Change): void {
    if (this.#changes.get(inode.gfid) === change) this.#changes.delete(inode.gfid)
  }
}

function isWell(change: Change): boolean {
  return !change.counted && !change.stored && change.counting === undefined
}

function withOneMore(told = new Dict(), key: string): Dict {
  const stored = decodeCounters(told.getBytes(key))
  return told.setBytes(key, encodeCounters(addCounters(stored, ONE_CHANGE)))
}
