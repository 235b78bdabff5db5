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
 *
 * write-record.ts has the rules. This class stores the records, and passes the events to them.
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
import { allChildren, type ChildMask, has, NO_CHILDREN, only, where } from '@ashlar/formats'
import { type AbandonedLock, AbandonedWrites } from './abandoned-writes.ts'
import { NO_QUORUM } from './replies.ts'
import {
  emptyRecord,
  type Loss,
  nextRecord,
  type SetRules,
  unsyncedOn,
  verdictOnAnswer,
  verdictOnSync,
  type WriteEvent,
  type WriteRecord,
  type WrittenBack,
} from './write-record.ts'

/** The least time between two searches for writes that have been written back. */
const SWEEP_MS = 60_000
/** From a blame, or from the end of a client's last appending session, to the flush that stores it. */
const LAST_FLUSH_MS = 200

export interface HolderRules extends SetRules {
  readonly self: Pick<XlatorSelf, 'env' | 'graph' | 'inodes' | 'anonymousFd'>
  readonly children: readonly CachingBrick[]
}

/** Whether one of the bricks has the file's current data. A set that syncs only such bricks needs none. */
export type IsCurrent = (gfid: Gfid, bricks: ChildMask) => Promise<boolean>

/** A place in the table. A call that waits finds the newest record here. */
interface Writes {
  readonly gfid: Gfid
  /** The file that reports the loss: the written one, or the one of which that is a block. */
  readonly file: Gfid
  record: WriteRecord
}

const NO_WRITES: readonly Writes[] = []

export class UnsyncedWrites implements WriteKeeper {
  readonly graph: number
  readonly leaves: readonly string[]
  readonly abandoned: AbandonedWrites
  readonly #set: HolderRules
  readonly #files = new Map<Gfid, readonly Writes[]>()
  /** By file: the parts whose writes some brick lacks. One more power failure can remove such a part unnoticed. */
  readonly #doubtedParts = new Map<Gfid, Set<Gfid>>()
  readonly #lost: LostWrites
  /** By brick: the serial number of its last loss of a cache, or of its last failed sync. */
  readonly #lostAt: number[] = []
  /** The largest number of `#lostAt`. */
  #lastLoss = 0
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
    const set = this.#set
    let reportsLoss = false
    for (const { cacheLink } of set.children) reportsLoss ||= cacheLink?.reportsLoss === true
    if (!reportsLoss) return
    const at = set.self.env.clock.monotonic()
    const all = this.#files.get(gfid)
    let writes: Writes | undefined
    for (const each of all ?? NO_WRITES) {
      const { record } = each
      if (record.holders === holders && record.isXattr === isXattr && !record.isReduced)
        writes ??= each
    }
    if (writes === undefined) {
      const file = this.#lost.wholeOf(set.self.inodes.find(gfid)) ?? gfid
      writes = { gfid, file, record: emptyRecord(holders, isXattr) }
      this.#insert(writes)
    }
    const written = { kind: 'written', stale, serial: ++this.#serial, at } as const
    writes.record = nextRecord(writes.record, written, set)
    if (all === undefined) this.#limit(at)
    if (this.#lastLoss <= sent) return
    const bricks = (holders | stale) & this.lostSince(sent)
    if (bricks !== NO_CHILDREN)
      this.#apply(writes, { kind: 'lostInFlight', bricks, at, connected: this.#connected })
  }

  /**
   * Call after `wrote` in an appending session of disperse. Recovery can cut such writes off although they have been
   * flushed, until the session's end is on the disks too.
   */
  appended(gfid: Gfid): void {
    for (const writes of this.#files.get(gfid) ?? NO_WRITES)
      if (writes.record.serial === this.#serial)
        writes.record = nextRecord(writes.record, { kind: 'appended' }, this.#set)
  }

  /** A session's end is being sent. Call the result when its bricks have replied. */
  endingSession(gfid: Gfid): () => void {
    const sent = this.#serial
    return () => {
      for (const writes of this.#files.get(gfid) ?? NO_WRITES)
        if (this.#apply(writes, { kind: 'sessionEnded', sent, serial: ++this.#serial }))
          this.#flushSoon()
    }
  }

  /** Call when only `bricks` have made a change of the file. A heal will overwrite the others. */
  changedOn(gfid: Gfid, bricks: ChildMask): void {
    this.#applyToFile(gfid, { kind: 'changedOn', bricks })
  }

  /** Call when a quorum has recorded that `bricks` lack changes of the file. */
  blamed(gfid: Gfid, bricks: ChildMask): void {
    this.#applyToFile(gfid, { kind: 'blamed', bricks })
  }

  /**
   * Call when a lock ends. A flush without the holders that have left under it counts only from now on: if a power
   * failure undid their blame, they would pass for current and could overrule the writes.
   */
  postOpDone(gfid: Gfid): void {
    for (const writes of this.#files.get(gfid) ?? NO_WRITES) {
      const isNew = this.#apply(writes, { kind: 'postOpDone', serial: ++this.#serial })
      if (isNew && writes.record.synced !== NO_CHILDREN) this.#flushSoon()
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
      if (all.some(each => each.record.flushableFrom > this.#serial)) return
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

  hasUnsynced(gfid?: Gfid): boolean {
    if (gfid === undefined) return this.#files.size > 0 || !this.abandoned.isEmpty
    return this.#files.has(gfid) || this.abandoned.has(gfid)
  }

  /** The files with writes that `bricks` have received, and can lose or may have lost. */
  filesAtRiskOn(bricks: ChildMask): Gfid[] {
    const isAtRisk = ({ record }: Writes): boolean =>
      record.isReduced || (unsyncedOn(record) & bricks) !== NO_CHILDREN
    return [...this.#files].filter(([, all]) => all.some(isAtRisk)).map(([gfid]) => gfid)
  }

  async settle(gfid: Gfid): Promise<void> {
    for (const writes of await this.#syncAndList(gfid)) this.#lose(writes)
    if (this.abandoned.has(gfid) && (await this.abandoned.verify(gfid)) !== undefined)
      this.abandoned.lose(gfid)
  }

  loseDoubtedParts(file: Gfid, before: number): void {
    for (const part of this.#doubtedParts.get(file) ?? [])
      for (const writes of this.#files.get(part) ?? NO_WRITES)
        if (writes.record.at <= before)
          this.#apply(writes, { kind: 'partSkipped', connected: this.#connected })
  }

  loseUnsynced(): void {
    this.abandoned.lose()
    this.#dropWrittenBack()
    for (const all of this.#files.values()) for (const writes of all) this.#lose(writes)
  }

  dropPart(part: Gfid, fate: PartFate): void {
    this.abandoned.delete(part)
    if (fate === 'deleted') this.#applyToFile(part, { kind: 'partDeleted' })
    else this.#applyToFile(part, { kind: 'partMissing', connected: this.#connected })
  }

  async retire(heir: WriteKeeper | undefined): Promise<void> {
    for (const writes of await this.#syncAndList())
      if (heir instanceof UnsyncedWrites && heir.#inherit(this, writes)) this.#remove(writes)
      else this.#lose(writes)
    if (this.abandoned.isEmpty) return
    if (heir instanceof UnsyncedWrites) this.abandoned.passTo(heir.abandoned)
    else if ((await this.abandoned.verify()) !== undefined) this.abandoned.lose()
  }

  /** Syncs the connected bricks. Returns the earlier writes, to one file or to all, that may still be lost. */
  async #syncAndList(gfid?: Gfid): Promise<Writes[]> {
    if (this.#files.size === 0) return []
    const serial = this.#serial
    const connected = this.#connected
    const files = gfid === undefined ? Array.from(this.#files.keys()) : [gfid]
    // This set has finished with these files, so no post-op will follow.
    for (const file of files) this.#applyToFile(file, { kind: 'postOpDone', serial })
    await Promise.all(
      this.#set.children.map(async (_, index) => has(connected, index) && this.#syncBrick(index)),
    )
    this.#dropWrittenBack()
    const undecided: Writes[] = []
    for (const file of files)
      for (const writes of this.#files.get(file) ?? NO_WRITES)
        if (writes.record.serial <= serial && !this.#apply(writes, { kind: 'leftSet' }))
          undecided.push(writes)
    return undecided
  }

  /** Returns false if a holder has lost its cache without the knowledge of `earlier`. */
  #inherit(earlier: UnsyncedWrites, { gfid, file, record }: Writes): boolean {
    const isIntact = this.#set.children.every(({ cacheLink }, index) => {
      const before = earlier.#set.children[index]?.cacheLink
      if (!has(record.holders, index)) return true
      return before !== undefined && cacheLink?.continueFrom(before) === true
    })
    if (isIntact)
      this.#insert({ gfid, file, record: nextRecord(record, { kind: 'inherited' }, this.#set) })
    return isIntact
  }

  /**
   * Settles the writes up to `serial`, after a sync of the set has succeeded. Fails with ENOTCONN if
   * only absent bricks have one of them.
   */
  async #judge(gfid: Gfid, serial: number, isCurrent?: IsCurrent): Promise<Failure | undefined> {
    const set = this.#set
    for (const writes of this.#files.get(gfid) ?? NO_WRITES) {
      if (writes.record.serial > serial) continue
      let verdict = verdictOnSync(writes.record, this.#connected, set)
      if (typeof verdict !== 'string') {
        const answer = isCurrent && (await isCurrent(gfid, verdict.bricks))
        verdict = verdictOnAnswer(writes.record, this.#connected, set, verdict, answer)
      }
      if (verdict === 'unreachable') return NO_QUORUM
      if (verdict === 'lost') this.#lose(writes)
      else if (writes.record.serial <= serial) this.#remove(writes)
    }
    return undefined
  }

  #syncing(index: number, gfid: Gfid | undefined, isFull: boolean, commits = false): () => void {
    const sent = this.#serial
    return () => {
      if (gfid !== undefined && !this.#files.has(gfid)) return
      const connected = this.#connected
      const event = {
        kind: 'synced',
        brick: only(index),
        sent,
        isFull,
        commits,
        connected,
      } as const
      if (gfid === undefined) this.#applyToAll(event)
      else this.#applyToFile(gfid, event)
    }
  }

  #cacheLost(index: number): void {
    const loss = this.#noteLoss(index)
    this.#dropWrittenBack()
    this.#applyToAll({ kind: 'cacheLost', ...loss, writtenBack: this.#repliedLongAfter })
  }

  /** Whichever translator has sent that sync, the program's next one would succeed. */
  #syncFailed(index: number, gfid: Gfid): void {
    this.#applyToFile(gfid, { kind: 'syncFailed', ...this.#noteLoss(index) })
  }

  #noteLoss(index: number): Loss {
    this.#lastLoss = this.#lostAt[index] = ++this.#serial
    const at = this.#set.self.env.clock.monotonic()
    return { bricks: only(index), at, connected: this.#connected }
  }

  #applyToAll(event: WriteEvent): void {
    for (const all of this.#files.values()) for (const writes of all) this.#apply(writes, event)
  }

  #applyToFile(gfid: Gfid, event: WriteEvent): void {
    for (const writes of this.#files.get(gfid) ?? NO_WRITES) this.#apply(writes, event)
  }

  /** Returns false if the event has left the record alone. */
  #apply(writes: Writes, event: WriteEvent): boolean {
    const before = writes.record
    const record = nextRecord(before, event, this.#set)
    writes.record = record
    if (record.fate === 'lost') this.#lose(writes)
    else if (record.fate !== 'unsynced') this.#remove(writes)
    else if (record.holders !== before.holders) this.#noteDoubt(writes)
    return record !== before
  }

  #insert(writes: Writes): void {
    this.#files.set(writes.gfid, [...(this.#files.get(writes.gfid) ?? NO_WRITES), writes])
    if (writes.file !== writes.gfid) this.#noteDoubt(writes)
  }

  #noteDoubt({ gfid, file, record }: Writes): void {
    if (file !== gfid && record.holders !== allChildren(this.#set.children.length))
      this.#doubtedParts.getOrInsertComputed(file, () => new Set()).add(gfid)
  }

  #lose(writes: Writes): void {
    if (!this.#remove(writes)) return
    this.abandoned.delete(writes.gfid)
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
  #remove(writes: Writes): boolean {
    const { gfid } = writes
    const all = this.#files.get(gfid) ?? NO_WRITES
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
    const connected = this.#connected
    this.#applyToAll({ kind: 'timePassed', writtenBack: this.#repliedLongAfter, connected })
  }

  readonly #repliedLongAfter: WrittenBack = at => {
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
    let connected = NO_CHILDREN
    for (let index = 0; index < children.length; index++)
      if (children[index]?.cacheLink?.isConnected !== false) connected |= 1 << index
    return connected
  }
}
