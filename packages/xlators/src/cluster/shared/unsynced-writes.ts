/**
 * UnsyncedWrites: the changes of data that a set of bricks has acknowledged to this client, until they
 * are on its disks. It fails a sync that follows their loss, for replicate, disperse and a lone brick.
 *
 * Each write has holders: the bricks that have it, in their cache or on their disk. A brick that comes
 * back without its cache, or that fails a sync, is no longer a holder. The write is lost when the
 * remaining holders cannot restore it, or when a sync succeeds without enough of them. As with a failed
 * writeback on Linux, each open descriptor then gets EIO from one fsync, and so does the next sync of the
 * mount. If no descriptor has reported the loss yet, one that is opened later does.
 *
 * The file's next sync can go to another set. This one then syncs its bricks, and takes the writes for
 * lost if that fails: a brick may have lost power before the file migrated. A graph switch does the same,
 * except that a set with the same bricks in the next graph inherits the writes that are still undecided.
 */

import {
  type CachingBrick,
  Dict,
  exceeds,
  type Failure,
  type Fd,
  flagLostWrites,
  type FopArgs,
  type Gfid,
  gfidText,
  limitOf,
  type LostWrites,
  onBug,
  PART_OF_DATA,
  type PartFate,
  type Reply,
  ROOT_CTX,
  SYNC_BATCHED,
  SYNC_MOUNT,
  SYNC_WHOLE_BRICK,
  type Timer,
  type WriteKeeper,
  WRITES_LOST,
  type XlatorSelf,
} from '@ashlar/core'
import {
  allChildren,
  type ChildMask,
  has,
  NO_CHILDREN,
  only,
  where,
  without,
} from '@ashlar/formats'
import { type AbandonedLock, AbandonedWrites } from './abandoned-writes.ts'
import { NO_QUORUM } from './replies.ts'

/** The least time between two searches for writes that have been written back. */
const SWEEP_MS = 60_000
/** From a blame, or from the end of a client's last appending session, to the flush that stores it. */
const LAST_FLUSH_MS = 200

export interface HolderRules {
  readonly self: Pick<XlatorSelf, 'env' | 'graph' | 'inodes' | 'anonymousFd'>
  readonly children: readonly CachingBrick[]
  /** All but an arbiter. */
  readonly dataBricks: ChildMask
  /** A brick that has lost a write passes for current unless it is blamed. The set calls `blamed` then. */
  readonly needsBlame?: boolean
  hasQuorum(members: ChildMask): boolean
  /** Whether a write survives if only these bricks have it. */
  canRestore(holders: ChildMask): boolean
}

/** Whether one of the bricks has the file's current data. A set that syncs only such bricks needs none. */
export type IsCurrent = (gfid: Gfid, bricks: ChildMask) => Promise<boolean>

/** The writes to one file that have the same holders. */
interface Writes {
  /** The file that reports their loss: the written one, or the one of which that is a block. */
  readonly file: Gfid
  holders: ChildMask
  /** The holders that have synced all of them. */
  synced: ChildMask
  /** The stale bricks that have yet to sync them. See `wrote`. */
  staleUnsynced: ChildMask
  /** The replicas that have not stored them, and that no quorum blames. Any of these can overrule the others. */
  unblamed: ChildMask
  /** When the last of those replicas was written, or returned without its cache and began to catch up. */
  unblamedAt: number
  /** They change an xattr, which fdatasync need not store. */
  readonly isXattr: boolean
  /** A sync that is sent before this serial number counts only if it commits appends. See `appended`. */
  flushableFrom: number
  /** The serial number of their post-op, and the holders that have synced since. See `postOpDone`. */
  postOp: number
  syncedPostOp: ChildMask
  /** A holder has lost them. */
  isReduced: boolean
  /** The serial number and the monotonic time of the last one. */
  serial: number
  at: number
}

function unsyncedOn({ holders, synced, staleUnsynced }: Writes): ChildMask {
  return without(holders, synced) | staleUnsynced
}

/** A replica that has lost the writes passes for current, at least while their holders are absent. */
function isLostUnblamed({ holders, staleUnsynced, unblamed }: Writes): boolean {
  return without(unblamed, holders | staleUnsynced) !== NO_CHILDREN
}

export class UnsyncedWrites implements WriteKeeper {
  readonly graph: number
  readonly leaves: readonly string[]
  readonly abandoned: AbandonedWrites
  readonly #set: HolderRules
  readonly #files = new Map<Gfid, Writes[]>()
  /** By file: the parts whose writes some brick lacks. One more power failure can remove such a part unnoticed. */
  readonly #doubtedParts = new Map<Gfid, Set<Gfid>>()
  readonly #lost: LostWrites
  /** By brick: the serial number of its last loss of a cache, or of its last failed sync. */
  readonly #lostAt: number[] = []
  #serial = 0
  #sweptAt = 0
  #lastFlush: Timer | undefined

  constructor(set: HolderRules) {
    this.#set = set
    this.abandoned = new AbandonedWrites(set.self.env, file => this.#reportLoss(file))
    this.graph = set.self.graph.id
    this.leaves = set.children.map(({ name }) => name)
    this.#lost = set.self.graph.lostWrites
    this.#lost.register(this)
    set.children.forEach(({ cacheLink }, index) =>
      cacheLink?.attach({
        syncing: (gfid, isFull, commits) => this.#syncing(index, gfid, isFull, commits),
        syncFailed: gfid => this.#syncFailed(index, gfid),
        lost: () => this.#cacheLost(index),
      }),
    )
  }

  /** Read it before a change is sent. A brick can reply, lose power and return while the change waits for another. */
  get serial(): number {
    return this.#serial
  }

  /** The bricks that have lost their cache, or failed a sync, since `serial` was read. */
  lostSince(serial: number): ChildMask {
    return where(this.#lostAt.length, index => (this.#lostAt[index] ?? 0) > serial)
  }

  /**
   * Call before a change of data is acknowledged, unless it is synchronous. `sent` is the `serial` from before it.
   *
   * The `stale` bricks have made the change too, but were blamed when this client last looked. They cannot restore it.
   * They must still sync it: a heal may have cleared their blame, and after a blackout one could become the source.
   */
  wrote(gfid: Gfid, holders: ChildMask, sent: number, stale = NO_CHILDREN, isXattr = false): void {
    if (!this.#set.children.some(child => child.cacheLink?.reportsLoss === true)) return
    const writes = this.#add(gfid, holders, isXattr)
    writes.staleUnsynced |= stale
    if (this.#set.needsBlame === true && !isXattr) {
      writes.unblamed |= (holders | stale) & this.#set.dataBricks
      writes.unblamedAt = writes.at
    }
    const rebooted = (holders | stale) & this.lostSince(sent)
    if (rebooted !== NO_CHILDREN) this.#reduce(gfid, writes, rebooted)
  }

  #add(gfid: Gfid, holders: ChildMask, isXattr: boolean): Writes {
    const at = this.#set.self.env.clock.monotonic()
    const serial = ++this.#serial
    const all = this.#files.get(gfid)
    const same = all?.find(
      each => each.holders === holders && each.isXattr === isXattr && !each.isReduced,
    )
    const postOp = isXattr ? 0 : Number.POSITIVE_INFINITY
    if (same !== undefined) {
      same.synced = same.syncedPostOp = NO_CHILDREN
      same.postOp = postOp
      same.serial = serial
      same.at = at
      return same
    }
    const file = this.#lost.wholeOf(this.#set.self.inodes.find(gfid)) ?? gfid
    const writes = {
      file,
      holders,
      synced: NO_CHILDREN,
      staleUnsynced: NO_CHILDREN,
      unblamed: NO_CHILDREN,
      unblamedAt: at,
      isXattr,
      flushableFrom: 0,
      postOp,
      syncedPostOp: NO_CHILDREN,
      isReduced: false,
      serial,
      at,
    }
    this.#files.set(gfid, [...(all ?? []), writes])
    this.#noteDoubt(gfid, writes)
    if (all === undefined) this.#limit(at)
    return writes
  }

  /**
   * Call after `wrote` in an appending session of disperse. Recovery can cut such writes off although they have been
   * flushed, until the session's end is on the disks too.
   */
  appended(gfid: Gfid): void {
    for (const writes of this.#files.get(gfid) ?? [])
      if (writes.serial === this.#serial) writes.flushableFrom = Number.POSITIVE_INFINITY
  }

  /** A session's end is being sent. Call the result when its bricks have replied. */
  endingSession(gfid: Gfid): () => void {
    const serial = this.#serial
    return () => {
      for (const writes of this.#files.get(gfid) ?? []) {
        if (writes.serial > serial || writes.flushableFrom <= serial) continue
        writes.flushableFrom = ++this.#serial
        this.#flushSoon()
      }
    }
  }

  /** Call when only `bricks` have made a change of the file. A heal will overwrite the others. */
  changedOn(gfid: Gfid, bricks: ChildMask): void {
    for (const writes of this.#files.get(gfid) ?? [])
      if (isLostUnblamed(writes) && !this.#set.canRestore(writes.holders & bricks))
        this.#lose(gfid, writes)
  }

  /** Call when a quorum has recorded that `bricks` lack changes of the file. */
  blamed(gfid: Gfid, bricks: ChildMask): void {
    for (const writes of this.#files.get(gfid) ?? [])
      writes.unblamed = without(writes.unblamed, bricks)
  }

  /**
   * Call when a lock ends. A flush without the holders that have left under it counts only from now on: if a power
   * failure undid their blame, they would pass for current and could overrule the writes.
   */
  postOpDone(gfid: Gfid): void {
    for (const writes of this.#files.get(gfid) ?? []) {
      if (Number.isFinite(writes.postOp)) continue
      writes.postOp = ++this.#serial
      if (writes.synced !== NO_CHILDREN) this.#flushSoon()
    }
  }

  /** Call before `postOpDone`, if a lock of disperse has lost its quorum. */
  abandon(gfid: Gfid, lock: AbandonedLock): void {
    const file = this.#files.get(gfid)?.[0]?.file
    if (file !== undefined) this.abandoned.add(gfid, { file, lock })
  }

  #flushSoon(): void {
    this.#lastFlush ??= this.#set.self.env.clock.after(LAST_FLUSH_MS, () => this.#flushEnds())
  }

  /** While another appending session is open, its post-op will flush the bricks. */
  #flushEnds(): void {
    this.#lastFlush = undefined
    for (const all of this.#files.values())
      if (all.some(each => each.flushableFrom > this.#serial)) return
    if (this.#files.size > 0) this.#syncBricks()
  }

  /** Call after the last lock has ended. */
  stop(): void {
    this.#lastFlush?.cancel()
  }

  /** Call before a change of xattrs is acknowledged. */
  wroteXattrs(gfid: Gfid, holders: ChildMask, sent: number, xdata: Dict | undefined): void {
    if (xdata?.has(PART_OF_DATA) === true) this.wrote(gfid, holders, sent, NO_CHILDREN, true)
  }

  /** Runs the set's fsync, and fails it if it has succeeded without an earlier write. */
  async fsync(
    fd: Fd,
    sync: () => Promise<Reply<'fsync'>>,
    isCurrent?: IsCurrent,
  ): Promise<Reply<'fsync'>> {
    const serial = this.#serial
    const reply = await sync()
    if (!reply.ok) return reply
    const { inode } = fd
    if (this.#files.has(inode.gfid)) {
      const undecided = await this.#judge(inode.gfid, serial, isCurrent)
      if (undecided !== undefined) return undecided
    }
    const unverified = this.abandoned.isEmpty ? undefined : await this.abandoned.verify(inode.gfid)
    if (unverified !== undefined) return unverified
    return this.#lost.report(fd) ? WRITES_LOST : reply
  }

  /** Like `fsync`. Only a sync of the mount reports a loss: a translator's barrier would hide it. */
  async fsyncdir(
    { xdata }: FopArgs['fsyncdir'],
    sync: () => Promise<Reply<'fsyncdir'>>,
    isCurrent?: IsCurrent,
  ): Promise<Reply<'fsyncdir'>> {
    const serial = this.#serial
    const reply = await sync()
    if (!reply.ok || xdata?.has(SYNC_MOUNT) !== true) return reply
    for (const gfid of Array.from(this.#files.keys())) {
      const undecided = await this.#judge(gfid, serial, isCurrent)
      if (undecided !== undefined) return undecided
    }
    const unverified = this.abandoned.isEmpty ? undefined : await this.abandoned.verify()
    return unverified ?? (this.#lost.reportToMount() ? WRITES_LOST : reply)
  }

  hasUnsynced(gfid: Gfid): boolean {
    return this.#files.has(gfid) || this.abandoned.has(gfid)
  }

  /** The files with writes that `bricks` have received, and can lose or may have lost. */
  filesAtRiskOn(bricks: ChildMask): Gfid[] {
    const isAtRisk = (writes: Writes): boolean =>
      writes.isReduced || (unsyncedOn(writes) & bricks) !== NO_CHILDREN
    return [...this.#files].filter(([, all]) => all.some(isAtRisk)).map(([gfid]) => gfid)
  }

  async settle(gfid: Gfid): Promise<void> {
    for (const [, writes] of await this.#syncAndList(gfid)) this.#lose(gfid, writes)
    if (this.abandoned.has(gfid) && (await this.abandoned.verify(gfid)) !== undefined)
      this.abandoned.lose(gfid)
  }

  loseDoubtedParts(file: Gfid, before: number): void {
    for (const part of this.#doubtedParts.get(file) ?? [])
      for (const writes of this.#files.get(part) ?? [])
        if (writes.at <= before && this.#mayHaveVanished(writes)) this.#lose(part, writes)
  }

  loseUnreachable(): void {
    const set = this.#set
    const connected = this.#connected
    if (!set.hasQuorum(connected)) this.abandoned.lose()
    this.#dropWrittenBack()
    for (const [gfid, all] of this.#files)
      for (const writes of all) {
        const isReachable = set.hasQuorum(connected) && set.canRestore(writes.holders & connected)
        if (!isReachable || this.#isDoubted(writes)) this.#lose(gfid, writes)
      }
  }

  dropPart(part: Gfid, fate: PartFate): void {
    this.abandoned.delete(part)
    for (const writes of this.#files.get(part) ?? []) {
      const stays = fate === 'missing' ? this.#mayHaveVanished(writes) : this.#isDoubted(writes)
      if (!stays) this.#remove(part, writes)
    }
  }

  async retire(heir: WriteKeeper | undefined): Promise<void> {
    for (const [gfid, writes] of await this.#syncAndList())
      if (heir instanceof UnsyncedWrites && heir.#inherit(this, gfid, writes))
        this.#remove(gfid, writes)
      else this.#lose(gfid, writes)
    if (this.abandoned.isEmpty) return
    if (heir instanceof UnsyncedWrites) this.abandoned.passTo(heir.abandoned)
    else if ((await this.abandoned.verify()) !== undefined) this.abandoned.lose()
  }

  /** Syncs the connected bricks. Returns the earlier writes, to one file or to all, that may still be lost. */
  async #syncAndList(gfid?: Gfid): Promise<[Gfid, Writes][]> {
    if (this.#files.size === 0) return []
    const serial = this.#serial
    const connected = this.#connected
    const files = gfid === undefined ? Array.from(this.#files.keys()) : [gfid]
    // This set has finished with these files, so no post-op will follow.
    for (const file of files)
      for (const writes of this.#files.get(file) ?? [])
        writes.postOp = Math.min(writes.postOp, serial)
    await Promise.all(
      this.#set.children.map(async (_, index) => has(connected, index) && this.#syncBrick(index)),
    )
    this.#dropWrittenBack()
    const undecided: [Gfid, Writes][] = []
    for (const file of files)
      for (const writes of this.#files.get(file) ?? []) {
        if (writes.serial > serial) continue
        // An earlier sync has not stored the blame of the holder that has missed it.
        const stored = writes.syncedPostOp
        const isStored = this.#set.canRestore(stored) && this.#set.hasQuorum(stored)
        if (isStored && !writes.isReduced && writes.unblamed === NO_CHILDREN)
          this.#remove(file, writes)
        else undecided.push([file, writes])
      }
    return undecided
  }

  /** Returns false if a holder has lost its cache without the knowledge of `earlier`. */
  #inherit(earlier: UnsyncedWrites, gfid: Gfid, writes: Writes): boolean {
    const isIntact = this.#set.children.every(({ cacheLink }, index) => {
      const before = earlier.#set.children[index]?.cacheLink
      if (!has(writes.holders, index)) return true
      return before !== undefined && cacheLink?.continueFrom(before) === true
    })
    if (!isIntact) return false
    // They precede every sync of this graph, including one in flight.
    const flushableFrom = Number.isFinite(writes.flushableFrom) ? 0 : writes.flushableFrom
    this.#files.set(gfid, [
      ...(this.#files.get(gfid) ?? []),
      { ...writes, serial: 0, postOp: 0, flushableFrom },
    ])
    this.#noteDoubt(gfid, writes)
    return true
  }

  /**
   * Settles the writes up to `serial`, after a sync of the set has succeeded. Fails with ENOTCONN if
   * only absent bricks have one of them.
   */
  async #judge(gfid: Gfid, serial: number, isCurrent?: IsCurrent): Promise<Failure | undefined> {
    const set = this.#set
    for (const writes of this.#files.get(gfid) ?? []) {
      if (writes.serial > serial) continue
      const { isReduced, synced } = writes
      if (isReduced) {
        // A later change without the remaining holders has made them sinks of the next heal.
        const isDoubted = this.#isDoubted(writes) || isLostUnblamed(writes)
        const counted = isDoubted ? synced & this.#connected : synced
        const isKept = set.canRestore(counted) && (await isCurrent?.(gfid, synced)) !== false
        if (!isKept) this.#lose(gfid, writes)
      } else if (!set.canRestore(synced) && isCurrent !== undefined) {
        if (!(await isCurrent(gfid, this.#connected))) return NO_QUORUM
        // A heal has copied the file from an absent holder, which may have lost power before that.
        if (!writes.isXattr && !set.canRestore(writes.holders & this.#connected))
          this.#lose(gfid, writes)
      }
      if (writes.serial <= serial) this.#remove(gfid, writes)
    }
    return undefined
  }

  #syncing(index: number, gfid: Gfid | undefined, isFull: boolean, commits = false): () => void {
    const serial = this.#serial
    return () => {
      for (const file of gfid === undefined ? this.#files.keys() : [gfid])
        for (const writes of this.#files.get(file) ?? []) {
          if (writes.serial > serial || !has(writes.holders | writes.staleUnsynced, index)) continue
          if ((writes.isXattr && !isFull) || (writes.flushableFrom > serial && !commits)) continue
          const holder = writes.holders & only(index)
          writes.synced |= holder
          writes.staleUnsynced = without(writes.staleUnsynced, only(index))
          writes.unblamed = without(writes.unblamed, only(index))
          if (writes.postOp <= serial) writes.syncedPostOp |= holder
          if (this.#isFlushed(writes)) this.#remove(file, writes)
        }
    }
  }

  #isFlushed(writes: Writes): boolean {
    const unsynced = this.#unstored(writes, writes.synced)
    if (unsynced === NO_CHILDREN && !writes.isReduced) return true
    return !this.#isDoubted(writes) && this.#isDurable(writes, writes.syncedPostOp)
  }

  /** One stored replica is not enough: after a blackout, a heal can take another for its source. */
  #isDurable(writes: Writes, stored: ChildMask): boolean {
    const set = this.#set
    if (writes.unblamed !== NO_CHILDREN) return false
    const unstored = this.#unstored(writes, stored)
    if (unstored === NO_CHILDREN) return true
    const isLeftOut = (unstored & this.#connected) === NO_CHILDREN
    return isLeftOut && set.canRestore(stored) && set.hasQuorum(without(writes.holders, unstored))
  }

  /** The bricks that have yet to store the writes. If a data brick lacks them, an arbiter must store its blame. */
  #unstored({ holders, staleUnsynced }: Writes, stored: ChildMask): ChildMask {
    return without(this.#set.dataBricks, stored) === NO_CHILDREN
      ? NO_CHILDREN
      : without(holders | staleUnsynced, stored)
  }

  #cacheLost(index: number): void {
    this.#lostAt[index] = ++this.#serial
    this.#dropWrittenBack()
    for (const [gfid, ofFile] of this.#files)
      for (const writes of ofFile) {
        // A heal can prefer an unblamed replica to one that was dirty when it lost power.
        const safe =
          writes.unblamed === NO_CHILDREN ? this.#repliedLongAfter(writes.at) : NO_CHILDREN
        if (has(without(writes.holders | writes.staleUnsynced, safe), index))
          this.#reduce(gfid, writes, only(index))
      }
  }

  /** Whichever translator has sent that sync, the program's next one would succeed. */
  #syncFailed(index: number, gfid: Gfid): void {
    this.#lostAt[index] = ++this.#serial
    for (const writes of this.#files.get(gfid) ?? [])
      if (has(unsyncedOn(writes), index)) this.#reduce(gfid, writes, only(index))
  }

  #reduce(gfid: Gfid, writes: Writes, rebooted: ChildMask): void {
    const holders = without(writes.holders, rebooted)
    writes.holders = holders
    writes.synced &= holders
    writes.syncedPostOp &= holders
    writes.staleUnsynced = without(writes.staleUnsynced, rebooted)
    if ((writes.unblamed & rebooted) !== NO_CHILDREN)
      writes.unblamedAt = this.#set.self.env.clock.monotonic()
    writes.isReduced = true
    const counted = this.#isDoubted(writes) ? holders & this.#connected : holders
    if (this.#set.canRestore(counted)) this.#noteDoubt(gfid, writes)
    else this.#lose(gfid, writes)
  }

  /** A quorum lacks the writes, and can overrule their holders while those are absent. */
  #isDoubted({ isReduced, holders }: Writes): boolean {
    const set = this.#set
    return isReduced && set.hasQuorum(without(allChildren(set.children.length), holders))
  }

  /** A quorum lacks the writes if the absent holders have lost power. It would then deny that their part exists. */
  #mayHaveVanished({ holders }: Writes): boolean {
    const all = allChildren(this.#set.children.length)
    return holders !== all && this.#set.hasQuorum(without(all, holders & this.#connected))
  }

  #noteDoubt(gfid: Gfid, { file, holders }: Writes): void {
    if (file !== gfid && holders !== allChildren(this.#set.children.length))
      this.#doubtedParts.set(file, (this.#doubtedParts.get(file) ?? new Set<Gfid>()).add(gfid))
  }

  #lose(gfid: Gfid, writes: Writes): void {
    if (!this.#remove(gfid, writes)) return
    this.abandoned.delete(gfid)
    this.#reportLoss(writes.file)
  }

  #reportLoss(file: Gfid): void {
    const { env, inodes } = this.#set.self
    if (this.#lost.record(file))
      env.log.warning(
        'a power failure or a disk error may have undone writes that were not synced',
        {
          gfid: gfidText(file),
        },
      )
    // The descriptors are flagged now, because the file may migrate before their next fsync.
    const inode = inodes.find(file)
    if (inode !== undefined) flagLostWrites(inode)
  }

  /** Returns false if they had been removed before. */
  #remove(gfid: Gfid, writes: Writes): boolean {
    const all = this.#files.get(gfid) ?? []
    const rest = all.filter(each => each !== writes)
    if (rest.length > 0) this.#files.set(gfid, rest)
    else {
      this.#files.delete(gfid)
      const doubted = this.#doubtedParts.get(writes.file)
      if (doubted?.delete(gfid) === true && doubted.size === 0)
        this.#doubtedParts.delete(writes.file)
    }
    return rest.length < all.length
  }

  /** Bounds the table. Call after adding a file. */
  #limit(now: number): void {
    if (now - this.#sweptAt >= SWEEP_MS) {
      this.#sweptAt = now
      // The writes that this fails to verify stay in the table.
      this.abandoned.verify().catch(onBug(this.#set.self.env, 'verifying abandoned writes'))
      this.#dropWrittenBack()
    }
    const { size } = this.#files
    if (size % limitOf(this.#set.self.env, 'unsyncedFiles', size + 1) === 0) this.#syncBricks()
  }

  #syncBricks(): void {
    const { self, children } = this.#set
    for (const index of children.keys())
      this.#syncBrick(index).catch(onBug(self.env, 'syncing a brick'))
  }

  #dropWrittenBack(): void {
    for (const [gfid, all] of this.#files)
      for (const writes of all) {
        const writtenBack = this.#repliedLongAfter(writes.at)
        writes.unblamed = without(writes.unblamed, this.#repliedLongAfter(writes.unblamedAt))
        writes.staleUnsynced = without(writes.staleUnsynced, writtenBack)
        const stored = writes.holders & writtenBack
        if (stored !== NO_CHILDREN && this.#isDurable(writes, stored)) this.#remove(gfid, writes)
      }
  }

  /** The bricks that have had the time to write back what they had at `at`. */
  #repliedLongAfter(at: number): ChildMask {
    const { children } = this.#set
    const repliedAt = (index: number): number => children[index]?.cacheLink?.repliedAt ?? at
    return where(children.length, index =>
      exceeds(this.#set.self.env, 'writebackMs', repliedAt(index) - at),
    )
  }

  /** The link reports a success. After a failure the writes stay in the table. */
  async #syncBrick(index: number): Promise<void> {
    const { self, children } = this.#set
    const fd = self.anonymousFd(self.inodes.root, 0)
    const xdata = new Dict().setInt(SYNC_BATCHED, 1).setInt(SYNC_WHOLE_BRICK, 1)
    await children[index]?.fsync(ROOT_CTX, { fd, datasync: true, xdata })
    fd.unref()
  }

  get #connected(): ChildMask {
    const { children } = this.#set
    return where(children.length, index => children[index]?.cacheLink?.isConnected !== false)
  }
}
