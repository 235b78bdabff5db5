/**
 * InodeLock: a held lock on an inode, and the bookkeeping of the changes made under it. Invariants:
 *
 *   - A brick is dirty before it is changed.
 *   - Before a change is acknowledged, its size is stored, and every brick that missed it has a
 *     different version from the bricks that have it.
 *   - The dirty mark is removed only when every brick has every change on its disk.
 *   - A mark that will stay is raised above 1, or healers would take it for a change in progress.
 *   - A changed file or directory that is clean has a new version, so an old copy of a brick is stale.
 *   - The undo logs end only when every good brick has on its disk every change, and the version that outdates the others.
 *   - An appending session changes no stripe that the file had when it began, and none after a sync.
 *
 * The lock's own state has these invariants, which its transitions assert:
 *
 *   - The good and the healing bricks are distinct, and locked. Bricks only leave either set.
 *   - Recovery reports its damage at most once, before any change.
 *   - The size changes only under a dirty mark for data.
 *   - The lock is released once, and makes no change afterwards.
 */

import {
  assert,
  type Ctx,
  Dict,
  Errno,
  type Failure,
  failure,
  type FopArgs,
  type Inode,
  isGone,
  LockHandle,
  Mutex,
  OpenFlag,
  type Reply,
  S_IFREG,
  type Subvolume,
  SYNC_BATCHED,
} from '@ashlar/core'
import {
  type ChildMask,
  type Delta,
  encodeDelta,
  fragmentBytes,
  type FragmentState,
  type FragmentStates,
  has,
  indices,
  isZeroPair,
  NO_CHILDREN,
  only,
  type Pair,
  pairDifference,
  type Resolved,
  resolveFragments,
  SessionAction,
  UNDO_KEY,
  unlockStep,
  versionStep,
  where,
  ZERO_PAIR,
} from '@ashlar/formats'
import { succeeded } from '../shared/replies.ts'
import { type Acquired, acquire, type Parting, unlock, unlockSteps } from './acquire.ts'
import { vote } from './combine.ts'
import type { DisperseSet } from './disperse-set.ts'
import { Appending } from './undo/appending.ts'
import { type Damage, NO_DAMAGE } from './undo/damage.ts'
import type { UndoSession } from './undo/session.ts'

/**
 * The counters that an operation affects. Entry operations are data changes of the directory. READ is
 * NONE for an operation that can do without late bricks.
 */
export const Change = { NONE: ZERO_PAIR, READ: [0, 0], DATA: [1, 1], METADATA: [0, 1] } as const
export type Change = Pair

/** Sends one brick's write. */
export type WriteFragment = (
  child: Subvolume,
  ctx: Ctx,
  args: FopArgs['writev'],
) => Promise<Reply<'writev'>>

export const BATCHED = new Dict().setInt(SYNC_BATCHED, 1)
const OWN_FLUSH = new Dict().setInt(UNDO_KEY, 1)

export class InodeLock {
  readonly ok = true
  readonly inode: Inode
  readonly handle: LockHandle
  /** Root, with the lock's owner. */
  readonly ctx: Ctx
  /** As read when the lock was taken. */
  readonly states: FragmentStates
  readonly initial: Resolved
  /** See `Acquired.lacking`. */
  readonly lacking: ChildMask
  /** See `Acquired.partial`. */
  readonly partial: boolean
  /** Decoded stripes by offset, oldest first. */
  readonly stripes = new Map<number, Buffer>()
  readonly undo: UndoSession
  readonly appending: Appending

  readonly #set: DisperseSet
  readonly #locked: ChildMask
  /** `UnsyncedWrites.serial`. A brick that has lost power since has lost this lock too. */
  readonly #takenAt: number
  readonly #updates = new Mutex()
  #good: ChildMask
  #healing: ChildMask
  #size: number
  #suspect: boolean
  #untrimmed: boolean
  #damage = NO_DAMAGE
  #isRemoved = false
  #isReleased = false
  #version: Pair
  #storedSize: number
  /** What this lock has added to the dirty counters. */
  #mark: Pair
  /** The members and the mark at the last version update. */
  #versioned = ''
  #level: boolean
  #keepDirty = false
  /** The second mark has been added. */
  #exposed = false
  #changes = 0
  #synced = 0
  /** The last change whose post-op has succeeded, and the size that this has stored. */
  #recordedNumber = 0
  #recordedSize = 0

  /** Callers use `takeLock`, which also recovers the file. */
  static async take(
    set: DisperseSet,
    owner: Ctx,
    inode: Inode,
    change: Change,
  ): Promise<InodeLock | Failure> {
    const handle = new LockHandle('brick', owner)
    const acquired = await acquire(set, handle, inode, change, change === Change.READ)
    if (!acquired.ok) return acquired
    const lock = InodeLock.from(set, handle, inode, change, acquired)
    if (lock !== undefined) return lock
    const xdata = acquired.undo.ending()
    await set.onAll(acquired.locked, (child, index) => {
      const mark = acquired.states[index] === undefined ? ZERO_PAIR : change
      return unlock(set, child, handle.owner, inode, { mark, xdata })
    })
    return acquired.failure
  }

  /** Undefined if the bricks' states have no majority. */
  static from(
    set: DisperseSet,
    handle: LockHandle,
    inode: Inode,
    change: Change,
    acquired: Acquired,
  ): InodeLock | undefined {
    const resolved = resolveFragments(set, acquired.states)
    return resolved && new InodeLock(set, handle, inode, change, acquired, resolved)
  }

  private constructor(
    set: DisperseSet,
    handle: LockHandle,
    inode: Inode,
    mark: Pair,
    { locked, states, lacking, undo, partial = false }: Acquired,
    resolved: Resolved,
  ) {
    this.#set = set
    this.handle = handle
    this.ctx = handle.owner
    this.inode = inode
    this.states = states
    this.lacking = lacking
    this.undo = undo
    this.partial = partial
    this.initial = resolved
    this.#good = resolved.good
    this.#healing = resolved.healing
    this.#size = resolved.size
    this.#suspect = resolved.suspect
    this.#untrimmed = resolved.suspect
    assert((resolved.good & resolved.healing) === NO_CHILDREN, 'a good brick is not being healed')
    assert(((resolved.good | resolved.healing) & ~locked) === NO_CHILDREN, 'a member is locked')
    this.#locked = locked
    this.#takenAt = set.unsynced.serial
    this.#version = resolved.version
    this.#storedSize = resolved.size
    this.#mark = mark
    this.appending = new Appending(set)
    this.#began(0)
    this.#level = indices(this.#good).every(index => {
      const { version, size } = this.#skew(index)
      return isZeroPair(version) && size === 0
    })
  }

  /** The bricks that have the inode's current state, and every change under this lock. */
  get good(): ChildMask {
    return this.#good
  }

  get healing(): ChildMask {
    return this.#healing
  }

  /** The file's size. `record` stores it. */
  get size(): number {
    return this.#size
  }

  /** Reads must be verified: see `Resolved.suspect`. */
  get suspect(): boolean {
    return this.#suspect
  }

  /**
   * Fragments may extend past the end of the file, or hold data in the padding of the last stripe.
   */
  get untrimmed(): boolean {
    return this.#untrimmed
  }

  get damage(): Damage {
    return this.#damage
  }

  /** The directory has been removed, so no further operation may use this lock. */
  get isRemoved(): boolean {
    return this.#isRemoved
  }

  /** The bricks that receive changes. */
  get members(): ChildMask {
    return this.#good | this.#healing
  }

  /** The bricks that have granted the lock, and have not lost it. */
  get held(): ChildMask {
    return this.#locked & ~this.#set.lostBy(this.handle)
  }

  /** The bricks that had the inode when the lock was taken. */
  get present(): ChildMask {
    return where(this.#set.count, index => this.states[index] !== undefined)
  }

  /** A change has been interrupted, and the next lock can recover it from the undo logs. */
  get recoverable(): boolean {
    return this.#keepDirty && this.undo.logging !== NO_CHILDREN
  }

  /** Nothing has been changed under this lock. */
  get unused(): boolean {
    return isZeroPair(this.#mark) && this.#changes === 0
  }

  /** The file has never been changed, and every brick can store its first data and size with one message. */
  get takesFirstWrite(): boolean {
    const set = this.#set
    if (!isZeroPair(this.#version) || this.#size > 0 || this.#changes > 0 || this.#suspect)
      return false
    // In a compound, an Ashlar brick fails the fxattrop that follows a short write with ENOSPC.
    return this.#good === set.all && set.areAshlar(set.all)
  }

  /** Some fragment may be longer than the size requires. */
  get oversized(): boolean {
    const expected = fragmentBytes(this.#set, this.initial.size)
    return this.#keepDirty || this.states.some(state => (state?.fragmentBytes ?? 0) > expected)
  }

  /** Recovery has ended without a change of the fragments. */
  recovered(damage: Damage): void {
    assert(this.#damage === NO_DAMAGE && this.#changes === 0, 'recovery ends once, before a change')
    this.#damage = damage
  }

  resize(size: number): void {
    assert(this.#mark[0] === 1, 'a file is dirty before its size changes')
    this.#size = size
  }

  /** The fragments end where the size requires. */
  trimmed(): void {
    this.#untrimmed = false
  }

  /** Excludes bricks that missed a change or lost the lock. `record` makes that persistent. */
  drop(bricks: ChildMask): void {
    this.#good &= ~bricks
    this.#healing &= ~bricks
  }

  dropLost(): void {
    this.drop(this.#set.lostBy(this.handle))
  }

  /** A change was sent to the bricks. */
  changed(): void {
    assert(!this.#isReleased, 'a released lock makes no change')
    this.#changes += 1
  }

  /** Call before a change of data is acknowledged, unless it is synchronous. */
  wrote(): void {
    const { unsynced } = this.#set
    unsynced.wrote(this.inode.gfid, this.#good, this.#takenAt)
    if (this.appending.active) unsynced.appended(this.inode.gfid)
  }

  /** Distribute can create the directory again with its gfid, and that one must get no post-op. */
  removed(): void {
    this.#isRemoved = true
    this.#mark = ZERO_PAIR
    this.#changes = 0
    this.#synced = 0
  }

  /** A change may have been applied in part. The inode stays dirty, for self-heal. */
  interrupted(): void {
    this.#keepDirty = true
    this.#suspect = true
    this.#untrimmed = true
    this.stripes.clear()
  }

  /** The pre-op: marks the inode dirty, and outdates the bricks that will miss the change. */
  async prepare(change: Change): Promise<Failure | undefined> {
    if (!this.#set.hasWriteQuorum(this.#good)) return this.#set.noQuorum
    if (change[0] === 1 && this.#damage.lostFrom !== undefined) return this.#set.noQuorum
    const marked = change[0] <= this.#mark[0] && change[1] <= this.#mark[1]
    const begins = (): boolean => change[0] === 1 && this.undo.mustBegin(this.#good)
    if (marked && this.#level && !this.#mustOutdate && !begins()) return undefined
    return this.#updates.run(async () => {
      await this.level()
      const dirty: Pair = [change[0] & ~this.#mark[0], change[1] & ~this.#mark[1]]
      // An absent brick may have the only write of an interrupted session. If it stayed current while
      // the others replaced their logs, a recovery would conclude that the session had ended.
      const outdatesFirst =
        begins() && this.undo.interrupted !== NO_CHILDREN && this.#good !== this.#set.all
      if (begins() && !outdatesFirst) await this.#replaceSession(dirty, this.#size === 0)
      else if (!isZeroPair(dirty)) {
        // Without a request, the undo log takes the mark for that of a GlusterFS client.
        const isFile = !this.inode.isDirectory && dirty[0] === 1
        const xdata = isFile ? this.undo.request(SessionAction.QUERY) : undefined
        await this.#add(this.members, () => ({ dirty }), xdata)
      }
      this.#mark = [this.#mark[0] | dirty[0], this.#mark[1] | dirty[1]]
      if (outdatesFirst) {
        const failed = await this.#outdateDurably()
        if (failed !== undefined) return failed
        await this.#replaceSession(ZERO_PAIR, this.#size === 0)
      }
      return this.#store(false)
    })
  }

  /**
   * Flushes the file and begins a new session of the undo logs, an appending or a synced one. The
   * caller has claimed the whole file.
   */
  async renewSession(appends: boolean): Promise<Failure | undefined> {
    const failed = await this.#syncAndRecord()
    if (failed !== undefined || this.#keepDirty) return failed ?? this.#set.noQuorum
    return this.#updates.run(async () => {
      const ending = this.undo.inherited === 'preserve' ? this.undo.ending() : undefined
      if (ending !== undefined) await this.#add(this.members, () => ({ dirty: ZERO_PAIR }), ending)
      this.undo.renew()
      await this.#endingSession(this.#replaceSession(ZERO_PAIR, appends))
      return this.#store(false)
    })
  }

  /**
   * Runs a write whose post-op follows in the same compound. A brick stores the size and the first version
   * only after its whole fragment, so any bricks that agree on them have the data. The caller has claimed
   * the whole file, and `takesFirstWrite` holds.
   */
  async firstWrite(
    size: number,
    write: (send: WriteFragment) => Promise<Reply<'writev'>>,
  ): Promise<Reply<'writev'>> {
    const set = this.#set
    const version = this.#mark
    const versionKey = this.#versionKey
    const postOp = { ...set.xattropStep(this.inode, encodeDelta({ version, size })), ctx: this.ctx }
    let stored = NO_CHILDREN
    let doubtful = NO_CHILDREN
    const reply = await write(async (child, ctx, args) => {
      const sent = await child.compound(ctx, { steps: [{ fop: 'writev', args }, postOp] })
      const [written = failure(Errno.EIO), update] = (sent.ok ? sent.replies : [sent]) as [
        Reply<'writev'>?,
        Reply<'fxattrop'>?,
      ]
      if (update?.ok === true) stored |= only(child.index)
      else if (!sent.ok || (written.ok && written.written === args.data.length))
        doubtful |= only(child.index)
      return written
    })
    this.drop(doubtful)
    if (reply.ok) {
      this.#version = version
      this.#versioned = versionKey
      this.#size = this.#storedSize = size
    } else
      await this.#add(stored, () => ({ version: pairDifference(ZERO_PAIR, version), size: -size }))
    return reply
  }

  /** The post-op. Concurrent callers share one update. */
  record(): Promise<Failure | undefined> {
    return this.#updates.run(async () => {
      const { answered, lastAnswered } = this.undo
      const failed = await this.#store(this.#changes > 0)
      if (failed !== undefined) return failed
      if (!this.#keepDirty) this.undo.acknowledged = answered
      this.#recordedNumber = lastAnswered
      this.#recordedSize = this.#storedSize
      return undefined
    })
  }

  /**
   * Lets all records of a synced undo log expire with the next change. Recovery cannot go back
   * across a change that has no previous content. The caller has claimed the whole file.
   */
  async checkpoint(): Promise<Failure | undefined> {
    const { undo } = this
    if (!undo.synced || undo.flushed === undo.answered) return undefined
    const failed = await this.#syncAndRecord()
    if (failed !== undefined || this.#keepDirty) return failed ?? this.#set.noQuorum
    undo.flushed = undo.acknowledged
    return undefined
  }

  /** Completes an interrupted update of version or size on the good bricks. */
  async level(): Promise<void> {
    if (!this.#level) await this.#add(this.#good, index => this.#skew(index))
    this.#level = true
  }

  /**
   * Returns a function to call once an fsync, sent after this call, has succeeded on all members.
   */
  syncing(): () => void {
    const changes = this.#changes
    return () => {
      this.#synced = Math.max(this.#synced, changes)
    }
  }

  /** Flushes changes. Once the lock is released, nothing would notice that a brick lost them. */
  async sync(batched: boolean): Promise<void> {
    const set = this.#set
    const { inode, ctx } = this
    if (this.#synced === this.#changes || !this.#flushable || !set.hasQuorum(this.#good)) return
    const synced = this.syncing()
    // GlusterFS's bricks cannot make all their files durable with one request.
    if (batched && set.areAshlar(this.members)) {
      const flushed = await set.postOps.flush(this.members)
      if (set.hasQuorum(this.#good) && (this.members & ~flushed) === NO_CHILDREN) return synced()
    }
    const fd = set.self.anonymousFd(inode, inode.type === S_IFREG ? OpenFlag.RDWR : 0)
    const args = { fd, datasync: false, xdata: batched ? BATCHED : OWN_FLUSH }
    const replies = await set.onAll<Failure | { readonly ok: true }>(this.members, child =>
      inode.isDirectory ? child.fsyncdir(ctx, args) : child.fsync(ctx, args),
    )
    const { reply, agreeing } = vote(set, replies, set.all)
    if (reply.ok) this.drop(set.all & ~agreeing)
    else if (!isGone(reply)) this.#keepDirty = true
    synced()
  }

  /**
   * Precedes the end of undo records. It outdates the bricks that have disconnected, which may have lost what they had
   * not synced. If a power failure undid that, they would pass for current, and no record could decide their stripes.
   */
  async #syncAndRecord(): Promise<Failure | undefined> {
    for (;;) {
      const changes = this.#changes
      await this.sync(false)
      const failed = await this.record()
      if (this.#changes === changes) return failed
    }
  }

  /** If `batched`, the unlock shares its messages with those of other inodes, and can take longer. */
  async release(batched = false): Promise<void> {
    assert(!this.#isReleased, 'a lock is released once')
    this.#isReleased = true
    if (this.#changes > 0) await this.#syncAndRecord()
    if (this.#recordedNumber > 0 && !this.#set.hasQuorum(this.#good))
      this.#set.unsynced.abandon(this.inode.gfid, {
        firstVersion: this.initial.version[0],
        lastVersion: this.#version[0],
        number: this.#recordedNumber,
        size: this.#recordedSize,
      })
    this.#set.unsynced.postOpDone(this.inode.gfid)
    const clean = this.#cleanable || (this.#changes === 0 && this.#versioned === '')
    const unversioned = this.#changes > 0 && this.#versioned === '' && this.#flushable
    const [data, metadata] = this.#mark
    const version = unversioned && metadata === 1 ? unlockStep(data === 1) : undefined
    const xdata = this.#keepDirty ? undefined : this.undo.ending()
    const parting = clean ? { mark: this.#mark, version, xdata } : { mark: ZERO_PAIR, xdata }
    const unlocking = this.#unlock(parting, batched)
    await (xdata === undefined ? unlocking : this.#endingSession(unlocking))
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release()
  }

  /** A brick that goes down meanwhile may keep the session. */
  async #endingSession(request: Promise<void>): Promise<void> {
    const good = this.#good
    const ended = this.#set.unsynced.endingSession(this.inode.gfid)
    await request
    if ((good & ~this.#set.up) === NO_CHILDREN) ended()
  }

  async #unlock(parting: Parting, batched: boolean): Promise<void> {
    const set = this.#set
    const { ctx, inode, members } = this
    const partingOf = (member: boolean): Parting => (member ? parting : { mark: ZERO_PAIR })
    if (!batched || !set.areAshlar(this.#locked)) {
      await set.onAll(this.#locked, (child, index) =>
        unlock(set, child, ctx, inode, partingOf(has(members, index))),
      )
      return
    }
    await new Promise<void>(done => {
      set.postOps.add({
        locked: this.#locked,
        members,
        unsynced: NO_CHILDREN,
        durable: async () => members,
        // A brick that has reconnected since then has released the lock.
        steps: (index, member) =>
          unlockSteps(set, ctx, inode, partingOf(member && has(this.members, index))),
        done,
      })
    })
  }

  /** Symbolic links and special files cannot be opened for fsync. */
  get #flushable(): boolean {
    return this.inode.type === S_IFREG || this.inode.isDirectory
  }

  get #cleanable(): boolean {
    return this.#good === this.#set.all && !this.#keepDirty
  }

  get #versionKey(): string {
    return `${this.members} ${this.#mark[0]}`
  }

  get #mustOutdate(): boolean {
    return this.#good !== this.#set.all && this.#versioned !== this.#versionKey
  }

  async #outdateDurably(): Promise<Failure | undefined> {
    const failed = await this.#store(false)
    if (failed !== undefined) return failed
    this.changed()
    await this.sync(false)
    return this.#keepDirty ? this.#set.noQuorum : undefined
  }

  async #replaceSession(dirty: Pair, appends: boolean): Promise<void> {
    const from = appends ? this.#storedSize : undefined
    const action = this.undo.inherited === 'preserve' ? SessionAction.BEGIN : SessionAction.REPLACE
    const xdata = this.undo.request(action, undefined, from)
    const delta = { dirty, size: appends ? 0 : undefined }
    this.undo.observe(action, await this.#add(this.members, () => delta, xdata))
    this.#began(from)
  }

  #began(appendsFrom: number | undefined): void {
    this.appending.began(appendsFrom, (this.undo.appending & this.#good) !== NO_CHILDREN)
  }

  #skew(index: number): { version: Pair; size: number } {
    const { version, size } = this.states[index] as FragmentState
    return {
      version: pairDifference(this.initial.version, version),
      size: this.initial.size - size,
    }
  }

  /** Repeats until no further brick has failed. Each round drops a brick or ends the loop. */
  async #store(changed: boolean): Promise<Failure | undefined> {
    const set = this.#set
    for (;;) {
      if (!set.hasQuorum(this.#good)) {
        this.interrupted()
        return set.noQuorum
      }
      const [data, metadata] = this.#mark
      // Version 0 means "never changed": self-heal creates missing inodes with it.
      const isNew = this.#version[0] < data || this.#version[1] < metadata
      const size = this.#size - this.#storedSize
      let step = changed && isNew ? 1 : 0
      const outdates = this.#mustOutdate
      if (outdates) step = versionStep(this.#version, this.#good)
      const exposes = metadata === 1 && !this.#cleanable && !this.#exposed
      if (step === 0 && size === 0 && !exposes) break
      this.#exposed ||= exposes
      assert(metadata === 1, 'an inode is updated without a dirty mark')
      const version: Pair = [data * step, metadata * step]
      if (step > 0) this.#versioned = this.#versionKey
      this.#version = [this.#version[0] + version[0], this.#version[1] + version[1]]
      this.#storedSize += size
      const { members } = this
      await this.#add(members, () => ({
        version: step === 0 ? undefined : version,
        size: size === 0 ? undefined : size,
        dirty: exposes ? Change.METADATA : undefined,
      }))
      if (outdates && this.#changes > 0) this.#changes += 1
      if (this.members === members) break
    }
    return set.hasWriteQuorum(this.#good) ? undefined : set.noQuorum
  }

  async #add(
    bricks: ChildMask,
    deltaOf: (index: number) => Delta,
    xdata?: Dict,
  ): Promise<(Reply<'xattrop'> | undefined)[]> {
    if (bricks === NO_CHILDREN) return []
    const replies = await this.#set.addTo(bricks, this.ctx, this.inode, deltaOf, xdata)
    // An inode that was deleted meanwhile has no state to keep.
    const { reply } = vote(this.#set, replies, bricks)
    if (reply.ok || !isGone(reply)) this.drop(bricks & ~succeeded(replies))
    return replies
  }
}
