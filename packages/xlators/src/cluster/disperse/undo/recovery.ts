/**
 * Recovery: repairs the stripes that an interrupted writer has left torn, from the undo logs of the
 * bricks. It is part of taking a file's lock, so every later step sees matching fragments.
 */

import {
  type Ctx,
  Errno,
  errnoText,
  type Failure,
  type Fd,
  gfidText,
  type Inode,
  internalFop,
  limitOf,
  OpenFlag,
} from '@ashlar/core'
import {
  type ChildMask,
  CHUNK_BYTES,
  fragmentBytes,
  has,
  indices,
  NO_CHILDREN,
  only,
  RecordKind,
  size,
  type UndoRecord,
  withTag,
} from '@ashlar/formats'
import { untouched } from '../../shared/heal/context.ts'
import { failuresIn } from '../../shared/replies.ts'
import type { DisperseSet } from '../disperse-set.ts'
import { Change, InodeLock } from '../inode-lock.ts'
import { StripeChooser } from './choose.ts'
import { type Damage, NO_DAMAGE } from './damage.ts'
import { withoutEnded } from './ended-sessions.ts'
import { History, readLog } from './history.ts'
import { validSize } from './lost-appends.ts'
import { overlayOf, type Repair } from './overlay.ts'
import { type Logs, mustInspect, planRecovery, type RecoveryAction } from './plan.ts'
import { undoneXattr } from './undone.ts'

/** Runs that are read or written concurrently. */
const PARALLEL_RUNS = 32
/** Recoveries for one lock. Each further one needs another client to fail in between. */
const RECOVERIES_MAX = 3
const NONE_UNDONE = Number.MAX_SAFE_INTEGER
/** The volume rejects this client's changes. The brick is not at fault. */
const REJECTIONS: ReadonlySet<Errno> = new Set([Errno.EROFS, Errno.EACCES, Errno.EPERM])

/** Takes the inode's lock, after any recovery. `ctx` must have a lock owner of its own. */
export async function takeLock(
  set: DisperseSet,
  ctx: Ctx,
  inode: Inode,
  change: Change,
): Promise<InodeLock | Failure> {
  let failed: Recovery | undefined
  for (let recoveries = 0; ; recoveries++) {
    const lock = await InodeLock.take(set, ctx, inode, change)
    if (!lock.ok || (lock.undo.abandoned & lock.good) === NO_CHILDREN) return lock
    // With other bricks, a recovery that has failed may succeed.
    if (failed?.bricks === lock.good || recoveries === RECOVERIES_MAX) {
      lock.undo.inherited = 'preserve'
      lock.recovered(unrepaired(set, lock, failed))
      return lock
    }
    const recovery = new Recovery(set, lock)
    const outcome = await recovery.run()
    if (typeof outcome !== 'string') {
      lock.recovered(outcome)
      return lock
    }
    if (outcome === 'failed') failed = recovery
    // The lock's record of versions and dirty marks is outdated.
    await lock.release()
  }
}

/** The damage of a file whose recovery is given up. */
function unrepaired(set: DisperseSet, { undo, good }: InodeLock, failed?: Recovery): Damage {
  const awaitsRecovery = (undo.interrupted & good) !== NO_CHILDREN
  const hasRecords = (undo.withRecords & good) !== NO_CHILDREN
  const lost = undo.lost & good
  return {
    torn: failed?.doubtful ?? NO_DAMAGE.torn,
    isUninspected: awaitsRecovery && hasRecords && failed?.isInspected !== true,
    halfZeroed: failed?.intents ?? NO_DAMAGE.halfZeroed,
    awaitsRecovery,
    lostFrom: lost === NO_CHILDREN ? undefined : set.stripeCeiling(undo.syncedSize(lost)),
    overlay: undefined,
  }
}

/** A recovery that returns `Damage` has changed no fragment, so its lock stays valid. */
type Outcome = Damage | 'recovered' | 'failed'

class Recovery {
  /** The file offsets of the stripes that need a repair. */
  readonly torn = new Set<number>()
  /** Those, and the stripes of an interrupted write that cannot be decided. No read may trust them. */
  readonly doubtful = new Set<number>()
  /** See `History.intents`. */
  intents: readonly UndoRecord[] = []
  /** No read of a log has failed, and a quorum has served each logged stripe. */
  isInspected = false
  /** The good bricks at the start. */
  readonly bricks: ChildMask
  readonly #set: DisperseSet
  readonly #lock: InodeLock
  readonly #ctx: Ctx
  readonly #fd: Fd
  readonly #chooser: StripeChooser
  readonly #repairs: Repair[] = []
  #unverified = 0
  /** The first logged write that a stripe's decision undoes. */
  #firstUndone = NONE_UNDONE

  constructor(set: DisperseSet, lock: InodeLock) {
    this.#set = set
    this.#lock = lock
    this.bricks = lock.good
    this.#ctx = { ...lock.ctx, time: untouched() }
    this.#fd = set.self.anonymousFd(lock.inode, OpenFlag.RDWR)
    this.#chooser = new StripeChooser(set.codec)
  }

  async run(): Promise<Outcome> {
    const set = this.#set
    const lock = this.#lock
    const { undo, good } = lock
    const logs: Logs = {
      isInterrupted: (undo.interrupted & good) !== NO_CHILDREN,
      hasRecords: (undo.withRecords & good) !== NO_CHILDREN,
      hasUnlogged: (lock.healing | (undo.unsynced & good)) !== NO_CHILDREN,
      canCompare: size(good) > set.dataCount,
      areAllPresent: (lock.present | lock.lacking) === set.all,
      isFrozen: undo.frozen,
    }
    if (!mustInspect(logs)) return this.#leave(planRecovery(logs, undefined))
    const fileSize = await validSize(set, lock, this.#fd)
    // Where a good brick has lost its records, the stripes have just been compared.
    const synced = undo.syncedSize(undo.lost & lock.good)
    const logged = fragmentBytes(set, Math.min(fileSize ?? lock.size, synced))
    const history = await this.#readHistory(logged)
    const hasAllLogs = lock.good === this.bricks
    this.intents = history.intents
    const runs = history.runs(limitOf(set.env, 'recoveryRunBytes', logged))
    await inBatches(runs, run => this.#inspect(history, run))
    this.isInspected = hasAllLogs && set.hasQuorum(lock.good)
    if (fileSize === undefined) return 'failed'
    const action = planRecovery(logs, {
      isAnyUndecided: this.#unverified > 0,
      isAnyTorn: this.torn.size > 0,
      hasDropped: lock.good !== lock.initial.good,
    })
    if (action === 'overlay')
      return { ...NO_DAMAGE, overlay: overlayOf(this.#repairs, history.intents) }
    return action === 'repair' ? this.#recover(history, fileSize) : this.#leave(action)
  }

  /** Ends without a change of the fragments. */
  #leave(action: RecoveryAction): Outcome {
    const { undo } = this.#lock
    if (action === 'retry') return 'failed'
    if (action === 'discard') undo.inherited = 'discard'
    if (action !== 'defer') return NO_DAMAGE
    undo.inherited = 'preserve'
    return { ...NO_DAMAGE, torn: this.doubtful, halfZeroed: this.intents, awaitsRecovery: true }
  }

  async #recover(history: History, fileSize: number): Promise<Outcome> {
    const set = this.#set
    const lock = this.#lock
    const { undo } = lock
    undo.inherited = 'preserve'
    // A brick that is absent or being rebuilt may have another part of the interrupted writes.
    lock.drop(lock.healing)
    // The pre-op levels the sizes, so no later recovery would see that this one has undone an append.
    let failed = (await this.#tellWriter(fileSize)) ?? (await lock.prepare(Change.DATA))
    if (failed === undefined) {
      lock.changed()
      lock.resize(fileSize)
      failed = (await this.#repair(history)) ?? (await lock.record())
    }
    const gfid = gfidText(lock.inode.gfid)
    if (failed !== undefined) {
      set.env.log.warning('cannot recover an interrupted write', {
        gfid,
        error: errnoText(failed.errno),
      })
      return 'failed'
    }
    if (this.torn.size > 0)
      set.env.log.info('recovered an interrupted write', { gfid, stripes: this.torn.size })
    if (fileSize < lock.initial.size)
      set.env.log.info('cut off the unsynced end of a file', { gfid, size: fileSize })
    undo.inherited = 'discard'
    return 'recovered'
  }

  /** With all bricks, an acknowledged write is undone only if so many have lost it that its writer knows. */
  async #tellWriter(fileSize: number): Promise<Failure | undefined> {
    const set = this.#set
    const { good, states, initial } = this.#lock
    if (!set.hasWriteQuorum(good)) return set.noQuorum
    const shrinks = indices(good).some(index => (states[index]?.size ?? 0) > fileSize)
    if (good === set.all || (this.#firstUndone === NONE_UNDONE && !shrinks)) return undefined
    const dict = undoneXattr({
      version: initial.version[0],
      number: this.#firstUndone,
      size: fileSize,
    })
    const args = { fd: this.#fd, dict, flags: 0, xdata: internalFop() }
    return failuresIn(await set.onAll(good, child => child.fsetxattr(this.#ctx, args)))[0]
  }

  async #readHistory(bytes: number): Promise<History> {
    const set = this.#set
    const lock = this.#lock
    const logs = await Promise.all(
      set.children.map(async (_, index) => {
        if (!has(lock.undo.abandoned & lock.good, index)) return undefined
        const log = await readLog(set, lock, this.#fd, index)
        if (!('ok' in log)) return log
        lock.drop(only(index))
        return undefined
      }),
    )
    const { good, undo } = lock
    // More fragments can be compared, which also confirms the session's end.
    const needed = size(good) > set.dataCount ? logs : withoutEnded(logs, undo.logIds, good)
    return new History(needed, bytes, undo.withGaps)
  }

  /** Decides the stripes of one run, and lists the chunks that differ from the decision. */
  async #inspect(history: History, run: { offset: number; length: number }): Promise<void> {
    const set = this.#set
    const lock = this.#lock
    const args = { fd: this.#fd, offset: run.offset, size: run.length, flags: 0 }
    const replies = await set.onAll(lock.good, child => child.readv(lock.ctx, args))
    for (const [index, reply] of replies.entries()) if (reply?.ok === false) lock.drop(only(index))
    if (!set.hasQuorum(lock.good)) return
    const open: (Repair | undefined)[] = []
    for (let at = 0; at < run.length; at += CHUNK_BYTES) {
      const offset = run.offset + at
      const witnesses = replies.map((reply, index) => {
        if (reply?.ok !== true || !has(lock.good, index)) return undefined
        const chunk = reply.data.subarray(at, at + CHUNK_BYTES)
        return history.witness(index, offset, chunk.length === CHUNK_BYTES ? chunk : undefined)
      })
      const { data, number: kept = NONE_UNDONE } = this.#chooser.decide(witnesses)
      for (const { number } of witnesses.flatMap(each =>
        each?.complete === true ? each.writes : [],
      ))
        if (number > kept) this.#firstUndone = Math.min(this.#firstUndone, number)
      if (data === undefined) this.#unverified += 1
      if (data === undefined && (lock.undo.interrupted & lock.good) !== NO_CHILDREN)
        this.doubtful.add(offset * set.dataCount)
      const chunks = witnesses.map(each => data && each && Buffer.allocUnsafe(CHUNK_BYTES))
      if (data !== undefined) set.codec.encode(data, chunks)
      for (const [index, chunk] of chunks.entries()) {
        if (chunk === undefined || witnesses[index]?.current?.equals(chunk) === true) {
          open[index] = undefined
          continue
        }
        if (open[index] === undefined)
          this.#repairs.push((open[index] = { index, offset, chunks: [] }))
        open[index].chunks.push(chunk)
        for (const stripes of [this.torn, this.doubtful]) stripes.add(offset * set.dataCount)
      }
    }
  }

  /** Drops the bricks that fail. Returns the error if the volume rejects the repair. */
  async #repair(history: History): Promise<Failure | undefined> {
    const set = this.#set
    const lock = this.#lock
    const fd = this.#fd
    const xdata = withTag(internalFop(), history.repairTag)
    let rejected: Failure | undefined
    await inBatches(this.#repairs, async ({ index, offset, chunks }) => {
      if (!has(lock.good, index)) return
      const data = Buffer.concat(chunks)
      const reply = await set.child(index).writev(this.#ctx, { fd, data, offset, flags: 0, xdata })
      if (!reply.ok && REJECTIONS.has(reply.errno)) rejected = reply
      else if (!reply.ok || reply.written < data.length) lock.drop(only(index))
    })
    for (const { kind, offset, length } of history.intents) {
      const end = Math.min(offset + length, fragmentBytes(set, lock.size))
      if (end <= offset) continue
      const args = { fd, offset, length: end - offset, flags: 0, xdata }
      const fop = kind === RecordKind.DISCARD ? 'discard' : 'zerofill'
      const replies = await set.onAll(lock.good, child => child[fop](this.#ctx, args))
      // Bricks that do not support the fop have not applied it the first time either.
      const unsupported = indices(lock.good).every(index => {
        const reply = replies[index]
        return reply?.ok === false && reply.errno === Errno.EOPNOTSUPP
      })
      for (const [index, reply] of unsupported ? [] : replies.entries()) {
        if (reply?.ok !== false) continue
        if (REJECTIONS.has(reply.errno)) rejected = reply
        else lock.drop(only(index))
      }
    }
    return rejected
  }
}

async function inBatches<T>(
  items: readonly T[],
  action: (item: T) => Promise<void>,
): Promise<void> {
  for (let at = 0; at < items.length; at += PARALLEL_RUNS)
    await Promise.all(items.slice(at, at + PARALLEL_RUNS).map(action))
}
