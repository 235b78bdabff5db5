/**
 * Registers: the state of the volume, as the values that each of its parts can have for a call. A part is
 * an entry, an attribute, a cell of data, or the fact that a file reaches a cell.
 *
 * Each is a multi-writer regular register (Lamport): a call sees a value that some call has written, and
 * none that a visible write has replaced. A failed write may or may not take effect. Of two reads during
 * a write the first may see it and the second not, because replicas are read without locks.
 * Once the volume has healed, the first read decides which of the doubtful writes have taken effect.
 */

import { Errno, LockType, OpenFlag } from '@ashlar/core'
import { EMPTY } from './cells.ts'
import { type Call, callText, DURABLE_AFTER_MS, type History, UNANSWERED } from './history.ts'

/** The value of an entry after a failed rename, whose source the client does not know for sure. */
export const ANY = '*'
/** Precedes a register's name, in place of a value: whichever that register had for the writing call. */
export const COPY_OF = 'copy of '
/** An fsync of the file makes these durable. */
// biome-ignore format: a list of names
const DATA_FOPS = new Set([
  'create', 'open', 'writev', 'truncate', 'ftruncate', 'fallocate', 'discard', 'zerofill',
  'copy_file_range',
])
/** An fsync of the file makes these durable too, but an fdatasync does not. */
// biome-ignore format: a list of names
const ATTRIBUTE_FOPS = new Set([
  'setattr', 'fsetattr', 'setxattr', 'fsetxattr', 'removexattr', 'fremovexattr',
])
/** write-behind has sent a write by then, and during a fault by the second time. */
const SENT_AFTER_MS = { calm: 1000, fault: 30_000 }
/** No cache has an entry by then that a refused call has created for a moment. */
const ROLLED_BACK_MS = 3000
const NEVER = Number.POSITIVE_INFINITY

/** When a call's changes have reached the bricks, and whether they stay there. */
interface Fate {
  readonly call: Call
  /** They take effect before this time, or never. */
  settled: number
  /** No process can still be working on them after this time, unless a fault delays it. */
  abandoned: number
  /** They have taken effect. */
  sure: boolean
  /** A sync has covered them by this time. */
  synced: number
  /** A power failure may have undone them at this time. */
  lost: number
  /** A rollback, or the restore of an earlier snapshot, has undone them at this time. */
  undone: number
}

interface Write {
  readonly value: string
  readonly fate: Fate
}

/** A register had this value at some time between `from` and `to`, on a healed volume. */
interface Observation {
  readonly value: string
  readonly from: number
  readonly to: number
}

/** What one call may see. */
export interface Sight {
  readonly call: Call
  /** It must see the changes that had settled by this time. */
  readonly horizon: number
  /** It must also see the earlier changes of its own client, settled or not. */
  readonly seesOwn: boolean
  /** It must not see its own. */
  readonly before: boolean
  /** Replicas may have diverged, so that even its own client's changes can be missing. */
  readonly isSplit?: boolean
  /** True for the objects whose entries it may miss. */
  readonly mayMiss?: ((id: string) => boolean) | undefined
}

export class Registers {
  readonly history: History
  readonly #writes = new Map<string, Write[]>()
  readonly #byValue = new Map<string, Set<string>>()
  readonly #fates: Fate[] = []
  readonly #observations = new Map<string, Observation[]>()
  readonly #fenced: ReadonlySet<Call>

  /**
   * `isLate`: a request can reach a brick after it has failed, because no lock fences it.
   * `fenced`: the writes that must not leave their client.
   */
  constructor(history: History, isLate: boolean, fenced: ReadonlySet<Call> = new Set()) {
    this.#fenced = fenced
    this.history = history
    for (const call of history.calls) {
      // An allocation that keeps the size changes no register, but a sync reports its loss.
      if (call.writes.size === 0 && call.fop !== 'fallocate') continue
      const settled = isLate && call.errno === Errno.ENOTCONN ? NEVER : call.ended
      const fate = {
        call,
        settled,
        abandoned: Math.min(call.ended, history.deaths.get(call.client) ?? NEVER),
        sure: call.errno === 0,
        synced: NEVER,
        lost: NEVER,
        undone: NEVER,
      }
      this.#fates.push(fate)
      for (const [register, value] of call.writes) {
        this.#of(register).push({ value, fate })
        this.#byValue.set(value, (this.#byValue.get(value) ?? new Set<string>()).add(register))
      }
    }
    const byFile = groupBy(history.calls, ({ client, gfid }) => `${client} ${gfid}`)
    for (const fate of this.#fates)
      this.#follow(fate, byFile.get(`${fate.call.client} ${fate.call.gfid}`) ?? [], isLate)
  }

  /** The registers that were ever written, and whose names begin so. */
  named(prefix: string): string[] {
    return [...this.#writes.keys()].filter(register => register.startsWith(prefix))
  }

  /** The registers that have ever been given one of these values. */
  given(...values: string[]): string[] {
    return [...new Set(values.flatMap(value => [...(this.#byValue.get(value) ?? [])]))]
  }

  /** The calls whose changes have taken effect and survive any power failure. */
  durableCalls(): Call[] {
    return this.#fates.filter(({ sure, lost }) => sure && lost === NEVER).map(({ call }) => call)
  }

  /** The calls whose changes a power failure or a restore may have undone. */
  undoneCalls(before = NEVER): Call[] {
    return this.#fates.filter(({ lost }) => lost < before).map(({ call }) => call)
  }

  /** Later calls must see this value, or that of a later write. Call it in the order of `to`. */
  observe(register: string, observation: Observation): void {
    this.#observations.set(register, [...(this.#observations.get(register) ?? []), observation])
  }

  /** True if the first register's only write has taken effect before the second's began. */
  isOrdered(first: string, second: string): boolean {
    const [one, other] = [first, second].map(register => this.#writes.get(register)?.[0]?.fate)
    return one !== undefined && other !== undefined && one.sure && precedes(one, other)
  }

  /**
   * True if a power failure has come between a change of the file and its sync, in this call's client. So it
   * may have if the client has lost its bricks, and the file has meanwhile left its subvolume, or a disk has failed before.
   */
  mayReportLoss({ client, gfid, ended }: Call): boolean {
    const { history } = this
    return this.#fates.some(({ call, synced }) => {
      if (call.client !== client || call.gfid !== gfid || !DATA_FOPS.has(call.fop)) return false
      const until = Math.min(synced, ended)
      if (history.powerFailures.some(at => at > call.started && at < until)) return true
      const meets = (kind: 'outage' | 'migration'): boolean =>
        history.during(client, call.started, until, kind).length > 0
      const hasFailedSync = (): boolean =>
        history.during(client, 0, until, 'outage').some(({ errnos }) => errnos?.includes(Errno.EIO))
      return meets('outage') && (meets('migration') || hasFailedSync())
    })
  }

  /** `followed`: the copies whose values the caller has already. Concurrent copies can form a cycle. */
  values(register: string, sight: Sight, followed = new Set<Write>()): Set<string> {
    const { writes, visible } = this.#seen(register, sight)
    const seen = this.#lastObservation(register, sight)
    const values = new Set(visible.length === 0 ? [seen?.value ?? EMPTY] : [])
    const isOutdated = visible.some(({ fate }) => fate.call.started > (seen?.to ?? NEVER))
    const add = (write: Write): void => {
      for (const value of this.#written(write, followed)) values.add(value)
    }
    for (const write of writes) {
      const { fate } = write
      if (visible.some(later => precedes(fate, later.fate))) continue
      if (!fate.sure && fate.call.observer === sight.call.observer && readsPages(sight.call))
        add(write)
      if (seen === undefined || fate.abandoned >= seen.from) add(write)
      else if (!isOutdated) values.add(seen.value)
    }
    if (sight.mayMiss !== undefined && [...values].some(sight.mayMiss)) values.add(EMPTY)
    return values
  }

  /** A copy reads no cache, and follows its client's earlier writes. */
  #written(write: Write, followed: Set<Write>): Iterable<string> {
    const {
      value,
      fate: { call },
    } = write
    if (!value.startsWith(COPY_OF)) return [value]
    if (followed.has(write)) return []
    const sight = { call, horizon: call.started, seesOwn: true, before: true }
    return this.values(value.slice(COPY_OF.length), sight, followed.add(write))
  }

  /** A power failure or a restore can undo what a read has returned, the first only until the disks have it. */
  #lastObservation(register: string, { call, horizon }: Sight): Observation | undefined {
    const seen = this.#observations
      .get(register)
      ?.findLast(each => each.to < horizon && !this.#isStillWritten(register, each, call))
    if (seen === undefined) return undefined
    const { powerFailures, restores, disturbances } = this.history
    const mayStayCached = disturbances.some(({ errnos }) => errnos?.includes(Errno.EIO))
    const early = powerFailures.filter(at => mayStayCached || at < seen.to + DURABLE_AFTER_MS)
    const losses = [...early, ...restores.map(({ at }) => at)]
    return losses.some(at => at > seen.from && at < call.ended) ? undefined : seen
  }

  /** True if the observed write had not returned when the call began. Some replicas can then still lack it. */
  #isStillWritten(register: string, seen: Observation, { started }: Call): boolean {
    return (this.#writes.get(register) ?? []).some(
      ({ value, fate: { call, abandoned } }) =>
        call.fop === 'writev' &&
        value === seen.value &&
        call.started < seen.to &&
        Math.min(call.ended, abandoned) > started,
    )
  }

  /** True if another client has taken this entry from the object so recently that a cached link count can include it. */
  isJustUnlinked(entry: string, gfid: string, { call, horizon }: Sight): boolean {
    const writes = (this.#writes.get(entry) ?? []).filter(
      ({ fate }) => fate.call.started < call.ended,
    )
    return writes.some(
      ({ value, fate }) =>
        value !== gfid &&
        fate.sure &&
        fate.settled >= horizon &&
        fate.call.observer !== call.observer &&
        this.values(entry, {
          call: fate.call,
          horizon: fate.call.started,
          seesOwn: false,
          before: true,
        }).has(gfid),
    )
  }

  /** The last write that the call must see, for a message. */
  lastVisible(register: string, sight: Sight): string {
    const last = this.#seen(register, sight).visible.at(-1)
    const seen = this.#lastObservation(register, sight)
    const read = seen === undefined ? '' : `, and a read of ${seen.value} at ${seen.to.toFixed(1)}`
    return `${last === undefined ? 'no visible write' : callText(last.fate.call)}${read}`
  }

  #seen(register: string, sight: Sight): { writes: Write[]; visible: Write[] } {
    const { call, horizon, seesOwn, before, isSplit = false } = sight
    const writes = (this.#writes.get(register) ?? []).filter(
      ({ fate }) =>
        fate.call.started < call.ended &&
        fate.undone >= call.ended &&
        (fate.call.client === call.client || !this.#fenced.has(fate.call)) &&
        !(before && fate.call === call),
    )
    const isOwn = ({ observer, ended, buffered }: Call): boolean =>
      observer === call.observer && ended < call.since && (seesOwn || !buffered)
    const visible = writes.filter(
      ({ fate }) =>
        fate.sure &&
        fate.lost > call.ended &&
        !fate.call.doubtful.has(register) &&
        (fate.settled < horizon || (!isSplit && isOwn(fate.call))),
    )
    return { writes, visible }
  }

  /** Derives a call's fate from its client's later calls on the same file. */
  #follow(fate: Fate, onFile: readonly Call[], isLate: boolean): void {
    const { call } = fate
    const later = onFile.filter(({ started }) => started > call.ended)
    if (call.buffered) {
      // The next write, fsync or close reports a failure, and a success of the last two confirms.
      const own = onFile.filter(({ open, ended }) => open === call.open && ended > call.started)
      const following = own.filter(({ started }) => started > call.ended)
      const flush = following.find(({ fop }) => fop === 'flush' || fop === 'fsync')
      // A lock request waits for the writes too, but does not report their failure. A signal ends such a wait.
      const sent = following.find(
        ({ fop, lock, errno }) =>
          errno !== Errno.EINTR && (fop === 'flush' || fop === 'fsync' || lock !== undefined),
      )
      const failed = own.some(each => each.errno !== 0 && each.started <= (flush?.ended ?? NEVER))
      const dueAt = this.#dueAt(call, onFile)
      const isSent = dueAt < NEVER && !own.some(each => each.errno !== 0 && each.started < dueAt)
      fate.sure &&= (flush !== undefined && !failed) || isSent
      fate.settled = sent === undefined || (isLate && !fate.sure) ? NEVER : sent.ended
      if (isSent) fate.settled = Math.min(fate.settled, dueAt)
      // An error stays until a sync has reported it, whatever a write or a close has returned.
      const vouching = [vouchingClose(call, onFile), vouchingSync(call, onFile)]
      fate.sure ||= call.errno === 0 && vouching.some(Boolean)
      fate.settled = Math.min(fate.settled, ...vouching.map(each => each?.ended ?? NEVER))
      const death = this.history.deaths.get(call.client) ?? NEVER
      fate.abandoned = Math.min(fate.settled, flush?.ended ?? NEVER, death)
    }
    const isData = DATA_FOPS.has(call.fop)
    if (isSynchronousWrite(call)) fate.synced = call.ended
    else if (isData)
      fate.synced = later.find(each => each.fop === 'fsync' && each.errno === 0)?.ended ?? NEVER
    else if (ATTRIBUTE_FOPS.has(call.fop))
      fate.synced =
        later.find(each => each.fop === 'fsync' && each.errno === 0 && each.datasync !== true)
          ?.ended ?? NEVER
    const stored = Math.min(
      call.fop === 'create' ? this.#neededAt(call) : NEVER,
      fate.synced,
      this.#entriesSyncedAt(call),
      fate.settled + DURABLE_AFTER_MS,
    )
    const durable = isData && this.#hasFailedWriteback(fate, stored) ? NEVER : stored
    fate.lost = this.history.powerFailures.find(at => at > call.started && at < durable) ?? NEVER
    // A handover forgets the unsynced writes to closed files (docs/consistency.md).
    const vouchedAt = vouchingSync(call, onFile)?.ended ?? NEVER
    const mayForget =
      this.history.during(call.client, call.started, vouchedAt, 'handover').length > 0
    const openBy = mayForget ? fate.lost : NEVER
    if (isData && call.fop !== 'create' && vouchingSync(call, onFile, openBy)) fate.lost = NEVER
    if (call.errno === UNANSWERED || fate.settled === NEVER) fate.settled = this.#drainedAt(fate)
    const refusal = { started: call.started, ended: call.ended + ROLLED_BACK_MS }
    if (call.errno === Errno.EEXIST && !this.history.isDisturbed(refusal))
      fate.undone = refusal.ended
    for (const { cutFrom, cutTo, at } of this.history.restores) {
      if (call.started > at || fate.settled < cutFrom) continue
      fate.lost = Math.min(fate.lost, at)
      if (call.started > cutTo) fate.undone = Math.min(fate.undone, at)
    }
  }

  /** No request is in flight once its sender has given it up, and the faults of that time are over. */
  #drainedAt({ call: { client }, abandoned }: Fate): number {
    const faults = this.history.during(client, abandoned, abandoned, 'fault', 'outage')
    const diesWithBricks =
      this.history.deaths.get(client) === abandoned &&
      faults.some(({ keepsLocks, from }) => keepsLocks === true && abandoned - from < 1)
    const ends = diesWithBricks ? [] : faults.map(({ to }) => to)
    return Math.max(abandoned, ...ends) + SENT_AFTER_MS.calm
  }

  /**
   * A sync that fails on a disk leaves data that is readable, but that no later sync stores. If the client has sent it
   * by itself, the program's next fsync reports that, however late it comes.
   */
  #hasFailedWriteback({ call: { client, gfid, started }, synced }: Fate, until: number): boolean {
    const { history } = this
    return history.calls.some(
      each =>
        each.gfid === gfid &&
        each.errno !== 0 &&
        (each.fop === 'fsync' || DATA_FOPS.has(each.fop)) &&
        each.ended > started &&
        each.started < (each.fop === 'fsync' && each.client === client ? synced : until) &&
        history
          .during(
            each.client,
            each.fop === 'fsync' ? started : each.started,
            each.started < until ? each.ended : until,
            'outage',
          )
          .some(({ errnos = [] }) => errnos.includes(Errno.EIO)),
    )
  }

  /** When write-behind has sent a write of its own accord. Never if the write may have failed by then. */
  #dueAt({ client, started, ended: repliedAt }: Call, onFile: readonly Call[]): number {
    const { history } = this
    // It queues behind a running sync or read, which a rival's lock or a slow link can prolong.
    const ahead = onFile.filter(
      each => ['fsync', 'readv'].includes(each.fop) && each.started < started,
    )
    const ended = Math.max(repliedAt, ...ahead.map(each => each.ended))
    const isCalm = !history.isDisturbed({ started, ended: ended + SENT_AFTER_MS.calm })
    const dueAt = ended + SENT_AFTER_MS[isCalm ? 'calm' : 'fault']
    const mayFail =
      history.during(client, started, dueAt, 'outage', 'old-graph', 'limit').length > 0
    return mayFail || (history.deaths.get(client) ?? NEVER) < dueAt ? NEVER : dueAt
  }

  /** A power failure must not take away a file with synced data, or a locked one, whose successor a rival could lock. */
  #neededAt({ gfid }: Call): number {
    const needsFile = (each: Call): boolean =>
      each.gfid === gfid &&
      each.errno === 0 &&
      (isSynchronousWrite(each) || (each.lock?.flock.type ?? LockType.UNLCK) !== LockType.UNLCK)
    return this.history.calls.find(needsFile)?.ended ?? NEVER
  }

  /** When the client has synced each directory whose entries the call has changed. */
  #entriesSyncedAt({ client, writes, ended }: Call): number {
    const directories = [...writes.keys()].flatMap(register => /^(\S+)\//.exec(register)?.[1] ?? [])
    const syncOf = (directory: string): number =>
      this.history.calls.find(
        each =>
          each.fop === 'fsyncdir' &&
          each.client === client &&
          each.gfid === directory &&
          each.errno === 0 &&
          each.started > ended,
      )?.ended ?? NEVER
    return directories.length === 0 ? NEVER : Math.max(...directories.map(syncOf))
  }

  #of(register: string): Write[] {
    const writes = this.#writes.get(register) ?? []
    this.#writes.set(register, writes)
    return writes
  }
}

/** The registers as one call may see them. */
export class View {
  readonly registers: Registers
  /** The values that claims have stated, and that can be true. */
  readonly confirmed = new Map<string, string>()
  readonly #sight: Sight

  constructor(registers: Registers, sight: Sight) {
    this.registers = registers
    this.#sight = sight
  }

  get horizon(): number {
    return this.#sight.horizon
  }

  values(register: string): Set<string> {
    return this.registers.values(register, this.#sight)
  }

  mayBe(register: string, value: string): boolean {
    const values = this.values(register)
    return values.has(value) || (value !== EMPTY && values.has(ANY))
  }

  mustBe(register: string, value: string): boolean {
    return [...this.values(register)].every(each => each === value)
  }

  /** True if the register has only one possible value. */
  isSettled(register: string): boolean {
    return this.values(register).size === 1
  }

  /** Returns why the register cannot have the value, or undefined. */
  refute(register: string, value: string): string | undefined {
    if (!this.mayBe(register, value)) return `${this.describe(register)}, not ${value}`
    this.confirmed.set(register, value)
    return undefined
  }

  describe(register: string): string {
    const values = [...this.values(register)].join(' or ')
    return `${register} is ${values} after [${this.registers.lastVisible(register, this.#sight)}]`
  }

  /** The fewest and the most entries that can lead to an object. */
  links(gfid: string): { readonly least: number; readonly most: number } {
    const entries = this.registers.given(gfid, ANY)
    return {
      least: entries.filter(entry => this.mustBe(entry, gfid)).length,
      most: entries.filter(
        entry => this.mayBe(entry, gfid) || this.registers.isJustUnlinked(entry, gfid, this.#sight),
      ).length,
    }
  }
}

/** As after a failed writeback on a local disk, the kernel's pages keep a write that has failed after its reply. */
export function readsPages({ fop, owner }: Call): boolean {
  return fop === 'readv' && owner !== undefined
}

/** As on Linux, it can report the loss of earlier writes in place of an fsync. */
export function isSynchronousWrite({ fop, open }: Call): boolean {
  return fop === 'writev' && ((open?.flags ?? 0) & OpenFlag.DSYNC) !== 0
}

/** The first fsync after a call, through a descriptor that was open by `openBy`. Undefined if an earlier one has failed. */
function vouchingSync(call: Call, onFile: readonly Call[], openBy = NEVER): Call | undefined {
  const syncs = onFile.filter(
    each => (each.fop === 'fsync' || isSynchronousWrite(each)) && each.ended > call.started,
  )
  const success = syncs.find(
    ({ fop, started, errno, open }) =>
      fop === 'fsync' && errno === 0 && started > call.ended && (open?.at ?? 0) < openBy,
  )
  const hasFailed = ({ errno, started }: Call): boolean =>
    errno !== 0 && started < (success?.ended ?? 0)
  return syncs.some(hasFailed) ? undefined : success
}

/** On a mount, each process's close of the descriptor reports a failed write, until a sync has. */
function vouchingClose(call: Call, onFile: readonly Call[]): Call | undefined {
  const own = onFile.filter(({ open, ended }) => open === call.open && ended > call.started)
  const success = own.find(
    ({ fop, started, errno }) => fop === 'flush' && errno === 0 && started > call.ended,
  )
  const mayHaveConsumed = ({ fop, errno, started }: Call): boolean =>
    fop !== 'flush' && errno !== 0 && started < (success?.ended ?? 0)
  return call.owner === undefined || own.some(mayHaveConsumed) ? undefined : success
}

/** A client's calls take effect in their order, even if write-behind holds them. */
function precedes(one: Fate, other: Fate): boolean {
  const inOrder = one.call.buffered && one.call.observer === other.call.observer
  return (inOrder ? one.call.ended : one.settled) < other.call.started
}

function groupBy<T>(items: readonly T[], keyOf: (item: T) => string): Map<string, T[]> {
  const groups = new Map<string, T[]>()
  for (const item of items) {
    const group = groups.get(keyOf(item)) ?? []
    groups.set(keyOf(item), group)
    group.push(item)
  }
  return groups
}
