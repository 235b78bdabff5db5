/**
 * The oracle: judges every reply of a history by the guarantees of docs/consistency.md. semantics.ts turns
 * calls into writes and claims, registers.ts decides which claims can be true, and this file adds the
 * allowances for caches and outages.
 */

import { causeOf, Errno, LockType, OpenFlag } from '@ashlar/core'
import { EMPTY } from './cells.ts'
import { isDeleted } from './claims.ts'
import {
  type Call,
  type Claim,
  type Disturbance,
  DURABLE_AFTER_MS,
  type Finding,
  findingOf,
  type History,
  UNANSWERED,
} from './history.ts'
import { GRACE_MS, judgeLocks, mayMeetGrace, reportsLostLock, writesWithoutLock } from './locks.ts'
import { findLostFiles } from './lost-files.ts'
import { isSynchronousWrite, readsPages, Registers, type Sight, View } from './registers.ts'
import { judgeWaits } from './waits.ts'

/** A client sees another client's changes within a second. */
export const CACHE_MS = 1000
/** While one brick serves a set's lookups, a client notices another's blame of it within a second. */
const BLAME_MS = 1100
/** A mount that is cut off without a connection error drops its cache within this time. */
const SILENCE_MS = 10_000
/** `server.tcp-user-timeout`: bricks keep the files of a client that has been cut off for less. */
const RETAINED_MS = 42_000
/** open-behind sends a read-only open after 100 ms, and it has reached the bricks by this time. */
const DEFERRED_OPEN_MS = 200
/** These wait for the writes that write-behind holds. */
const READS = new Set(['lookup', 'stat', 'fstat', 'readv', 'readdirp', 'fsync', 'seek'])
const REPORTERS = new Set(['writev', 'fsync', 'flush'])
const LOST_FILE = new Set<number>([Errno.ENOENT, Errno.ESTALE, Errno.EBADF, Errno.EBADFD])
/** With these a call may fail during an outage, besides the errors of a failing disk. */
const UNAVAILABLE = new Set<number>([Errno.ENOTCONN, Errno.EIO, ...LOST_FILE])

/** What the volume's type adds to the guarantees, or takes from them. */
export interface Terms {
  readonly redundancy: 'none' | 'replicas' | 'fragments'
  /** False for replica 2 without quorum, once its servers have been cut off from each other: any value written since is valid. */
  readonly hasQuorum: boolean
  /** When that began. */
  readonly splitAt?: number | undefined
  /** A brick that has served alone since then may lack the changes from this time on. */
  readonly staleSince?: number | undefined
  /** The objects that `heal info` has then listed for good. Calls on them may fail with EIO. */
  readonly splitBrains?: ReadonlySet<string>
  /** The kernel's timeouts on a mount that gets no notifications. They add to those of the graph's caches. */
  readonly kernelCacheMs?: number
  /** With stripe or shard, a write can go to another set than its file's lock. */
  readonly splitsFiles?: boolean
  /** Bitrot detection is on. */
  readonly signsFiles?: boolean
}

export function judge(history: History, terms: Terms): Finding[] {
  const oracle = new Oracle(history, terms)
  // A reply can settle a doubt for the later ones.
  const calls = history.calls.toSorted((one, other) => Math.sign(one.ended - other.ended) || 0)
  const findings = calls.flatMap(call => oracle.judge(call))
  const splitAt = splitAtOf(terms)
  findings.push(...judgeLocks(history).filter(({ at }) => at < splitAt))
  return [...findings, ...judgeWaits(history)]
}

/** After all is healed: the durable files that are not among `found`, and that no call can have deleted. */
export function lostFiles(history: History, found: ReadonlySet<string>): Finding[] {
  return findLostFiles(history, found, CACHE_MS + BLAME_MS)
}

function splitAtOf({ hasQuorum, splitAt = 0 }: Terms): number {
  return hasQuorum ? Number.POSITIVE_INFINITY : splitAt
}

class Oracle {
  readonly #history: History
  readonly #terms: Terms
  readonly #registers: Registers
  readonly #grants: readonly Call[]

  constructor(history: History, terms: Terms) {
    this.#history = history
    this.#terms = terms
    const fenced =
      terms.splitsFiles === true || !terms.hasQuorum ? undefined : writesWithoutLock(history)
    this.#registers = new Registers(history, terms.redundancy === 'none', fenced)
    this.#grants = history.calls.filter(
      ({ lock, errno }) => errno === 0 && lock !== undefined && lock.flock.type !== LockType.UNLCK,
    )
  }

  judge(call: Call): Finding[] {
    if (call.errno === UNANSWERED) {
      const death = this.#history.deaths.get(call.client)
      return death !== undefined && !this.#isStuck(call, death)
        ? []
        : [findingOf(call, 'hang', 'it hangs')]
    }
    const views: View[] = []
    const refuted = call.claims.flatMap(claim => this.#refute(call, claim, views) ?? [])
    if (refuted.length === 0 && !readsPages(call)) this.#settle(call, views)
    // A wrong entry makes its file's link count wrong too.
    const hasWrongEntry = refuted.some(({ guarantee }) => guarantee === 'entries')
    const found = refuted.filter(({ guarantee }) => !hasWrongEntry || guarantee !== 'links')
    const outages = this.#outagesOf(call)
    if (outages.length > 0) {
      if (this.#isStuck(call, call.ended))
        found.push(findingOf(call, 'availability', 'it has waited long after its outage'))
      const isExpected =
        UNAVAILABLE.has(call.errno) ||
        // The workload aborts a request that still waits on an old graph.
        (call.errno === Errno.EINTR && call.lock?.waits === true) ||
        outages.some(({ errnos }) => errnos?.includes(call.errno))
      const hasFailed = call.errno !== 0 && call.claims.length === 0
      return hasFailed && !isExpected ? [...found, ...this.#failed(call)] : found
    }
    if (call.errno !== 0 && call.claims.length === 0) found.push(...this.#failed(call))
    // waits.ts judges the calls on a mount.
    const waitedMs = call.owner === undefined ? call.ended - call.started : 0
    const limitMs = this.#history.waitLimit(call.client, call.since - CACHE_MS, call.ended)
    if (waitedMs > limitMs && call.lock?.waits !== true && !mayMeetGrace(this.#history, call))
      found.push(findingOf(call, 'availability', 'it has waited too long'))
    return found
  }

  /** True if no outage and no grace period explains a wait until this time. */
  #isStuck({ client, started, lock }: Call, until: number): boolean {
    const history = this.#history
    const ends = history.during(client, started, until, 'outage', 'old-graph').map(({ to }) => to)
    const waitedMs = until - Math.max(started, ...ends)
    return lock?.waits !== true && waitedMs > history.waitLimit(client, started, until) + GRACE_MS
  }

  #refute(call: Call, claim: Claim, views: View[]): Finding | undefined {
    const isListing = claim.absence === 'listing'
    const hiding = [
      ...(claim.absence === undefined ? [] : this.#meeting(call, 'old-graph')),
      ...(isListing && call.errno !== 0 ? this.#meeting(call, 'outage') : []),
      ...(isListing && call.errno === 0 ? this.#meeting(call, 'migration') : []),
    ]
    // The claim of a failure does not say which object is missing.
    if (hiding.length > 0 && claim.guarantee === 'errno') return undefined
    const mayMiss = (id: string): boolean => hiding.some(({ spares }) => spares?.(id) !== true)
    const view = this.#view(call, claim, hiding.length > 0 ? mayMiss : undefined)
    const reason = claim.refute(view)
    views.push(view)
    return reason === undefined ? undefined : findingOf(call, claim.guarantee, reason)
  }

  /** Before a heal, replicas may still disagree on a doubtful write. */
  #settle({ ended }: Call, views: readonly View[]): void {
    for (const { confirmed, horizon: from } of views) {
      if (ended > splitAtOf(this.#terms) || this.#history.isDisturbed({ started: from, ended }))
        continue
      for (const [register, value] of confirmed)
        this.#registers.observe(register, { value, from, to: ended })
    }
  }

  /** An errno that does not describe the request, outside any outage. */
  #failed(call: Call): Finding[] {
    const { open, gfid = EMPTY } = call
    const history = this.#history
    const isWritable = open !== undefined && (open.flags & OpenFlag.ACCMODE) !== OpenFlag.RDONLY
    if (this.#mayReportEarlierWrite(call) || reportsLostLock(history, call)) return []
    const isSync = call.fop === 'fsync' || isSynchronousWrite(call)
    if (isSync && call.errno === Errno.EIO && this.#registers.mayReportLoss(call)) return []
    if (this.#reportsDamage(call) || (isSync && this.#repeatsFailedSync(call))) return []
    const isSplit = call.ended > splitAtOf(this.#terms) && this.#terms.splitBrains?.has(gfid)
    if (call.errno === Errno.EIO && isSplit === true) return []
    if (call.errno === Errno.EDQUOT && this.#met(call, 'limit')) return []
    const isUnlinked = open !== undefined && isDeleted(this.#view(call, {}), gfid)
    if (open === undefined || !(isUnlinked || LOST_FILE.has(call.errno)))
      return [
        findingOf(
          call,
          'availability',
          this.#outagesOf(call).length > 0
            ? 'no fault explains this errno'
            : 'it has failed although the volume has quorum',
        ),
      ]
    if (
      isUnlinked &&
      !isWritable &&
      call.errno === Errno.ESTALE &&
      this.#wasOvertaken(call, open.at)
    )
      return []
    if (isUnlinked && UNAVAILABLE.has(call.errno) && this.#wasAbandoned(call, open.at)) return []
    if (isUnlinked && call.errno === Errno.ESTALE && this.#mayLackCreation(call)) return []
    return [findingOf(call, 'open-file', 'an open file must stay usable')]
  }

  /** A power failure has come before the file's creation was durable. */
  #mayLackCreation({ gfid, ended }: Call): boolean {
    return this.#registers
      .undoneCalls(ended)
      .some(each => each.fop === 'create' && each.gfid === gfid)
  }

  /** The file may have been deleted before its deferred open reached the bricks. A fault can delay that open. */
  #wasOvertaken(call: Call, openedAt: number): boolean {
    const dueAt = openedAt + DEFERRED_OPEN_MS
    const delays = this.#history.during(call.client, openedAt, dueAt, 'fault', 'outage')
    const ended = Math.min(call.ended, Math.max(dueAt, ...delays.map(({ to }) => to)))
    const opening = { ...call, since: openedAt, started: openedAt, ended }
    return isDeleted(this.#view(opening, {}), call.gfid ?? EMPTY)
  }

  /** Running bricks have not heard of the client for so long that they have closed its files. */
  #wasAbandoned({ client, ended, gfid = EMPTY }: Call, openedAt: number): boolean {
    return this.#history
      .during(client, openedAt, ended, 'outage')
      .some(
        ({ from, to, cutOffMs, spares }) =>
          (cutOffMs?.(to - from) ?? 0) >= RETAINED_MS && spares?.(gfid) !== true,
      )
  }

  /** A disk has failed a sync of the file since this descriptor's last. The brick and the client each report that once. */
  #repeatsFailedSync({ errno, gfid, open, started, ended }: Call): boolean {
    const history = this.#history
    const syncs = history.calls.filter(
      each => each.gfid === gfid && (each.fop === 'fsync' || isSynchronousWrite(each)),
    )
    const last = syncs.findLast(
      each =>
        each.open === open && each.fop === 'fsync' && each.errno === 0 && each.ended < started,
    )
    const hasMetDisk = (each: Call): boolean =>
      history
        .during(each.client, each.started, each.ended, 'outage')
        .some(({ errnos = [] }) => errnos.includes(each.errno))
    const failed = syncs.findLast(
      each => each.ended > (last?.started ?? 0) && each.started < ended && hasMetDisk(each),
    )
    if (errno !== Errno.EIO || failed === undefined) return false
    const isReport = (each: Call): boolean =>
      each.open === open &&
      each.errno === errno &&
      each.started > failed.ended &&
      each.ended < started
    return syncs.filter(isReport).length < 2
  }

  /** A failed writeback has damaged the file's only copy, and bitrot detection has noticed that. */
  #reportsDamage({ fop, errno, gfid, started }: Call): boolean {
    const { redundancy, signsFiles = false } = this.#terms
    if (fop !== 'readv' || errno !== Errno.EIO || redundancy !== 'none' || !signsFiles) return false
    return this.#history.calls.some(
      each =>
        each.fop === 'fsync' &&
        each.gfid === gfid &&
        each.ended < started &&
        each.errno > 0 &&
        causeOf('fsync', each.errno) === 'disk',
    )
  }

  /**
   * A write that an outage has failed is reported to each open descriptor, and to new ones until a sync has (core/lost-writes.ts).
   * So is a failure of the client's own sync before a graph switch or a handover.
   */
  #mayReportEarlierWrite({ fop, open, client, gfid, started, ended, errno, owner }: Call): boolean {
    if (open === undefined || !REPORTERS.has(fop)) return false
    const history = this.#history
    const onFile = history.calls.filter(each => each.client === client && each.gfid === gfid)
    // In the library's history, a file that has moved to a new graph is another descriptor.
    const isMoved =
      owner === undefined && history.during(client, open.at, open.at, 'switch').length > 0
    const syncedAt =
      onFile.findLast(
        each =>
          each.fop === 'fsync' &&
          each.errno !== Errno.EINTR &&
          // A mount keeps the error of a file that it could not open again.
          (owner === undefined || (each.errno !== Errno.ENOTCONN && each.errno !== Errno.EBADF)) &&
          (each.open === open ? each.ended < started : each.ended < open.at && !isMoved),
      )?.started ?? 0
    const causes = errno === Errno.EDQUOT ? (['limit'] as const) : []
    const mayFail = (from: number, to: number): boolean =>
      history.during(client, from, to, 'outage', 'old-graph', ...causes).length > 0
    const write = onFile.find(
      each => each.buffered && each.ended > syncedAt && each.started < ended,
    )
    const switches = history.during(client, syncedAt, ended, 'switch', 'handover')
    return (
      (write !== undefined && mayFail(write.started, ended)) ||
      switches.some(({ from, to }) => mayFail(from, to))
    )
  }

  #view(
    call: Call,
    { fresh = false, before = false }: Partial<Claim>,
    mayMiss?: Sight['mayMiss'],
  ): View {
    const { redundancy } = this.#terms
    const splitAt = splitAtOf(this.#terms)
    const { staleSince = splitAt } = this.#terms
    const isSplit = call.ended > splitAt
    // A client drops its caches of a file before it grants a lock on it.
    const grant = this.#grants.findLast(
      ({ observer, gfid, ended }) =>
        observer === call.observer && gfid === call.gfid && ended < call.started,
    )
    const isOfFile = call.fop === 'readv' || call.fop === 'fstat'
    const cachedAt = Math.max(
      call.since - this.#cacheMsOf(call),
      isOfFile ? (grant?.started ?? 0) : 0,
    )
    const mayMissBlame = redundancy === 'replicas' && this.#met(call, 'fault', 'outage')
    const horizon = (fresh ? call.since : cachedAt) - (mayMissBlame ? BLAME_MS : 0)
    return new View(this.#registers, {
      call,
      horizon: isSplit ? Math.min(horizon, staleSince - DURABLE_AFTER_MS) : horizon,
      isSplit,
      mayMiss,
      seesOwn: READS.has(call.fop),
      before,
    })
  }

  /** A mount serves its cache while its process is paused, and until it notices that its bricks are silent. */
  #cacheMsOf({ owner, client, since, ended }: Call): number {
    if (owner === undefined) return CACHE_MS
    const outages = this.#history.during(client, since - CACHE_MS, ended, 'outage')
    const deafMs = outages.map(({ from, client: victim, hasOnlyStops }) => {
      const isPaused =
        victim === client &&
        this.#history.during(client, from, from + 1, 'paused-holder').length > 0
      return hasOnlyStops?.() === true ? 0 : Math.min(since - from, isPaused ? since : SILENCE_MS)
    })
    return CACHE_MS + (this.#terms.kernelCacheMs ?? 0) + Math.max(0, ...deafMs)
  }

  /** A reply can come from a cache that was filled during a disturbance. */
  #meeting(call: Call, ...kinds: Disturbance['kind'][]): Disturbance[] {
    return this.#history.during(
      call.client,
      call.since - this.#cacheMsOf(call),
      call.ended,
      ...kinds,
    )
  }

  #met(call: Call, ...kinds: Disturbance['kind'][]): boolean {
    return this.#meeting(call, ...kinds).length > 0
  }

  /** An open file that is on other sets keeps working, unless it migrates or the client switches graphs. */
  #outagesOf(call: Call): Disturbance[] {
    const outages = this.#meeting(call, 'outage', 'old-graph')
    // A create needs the sets of its directory, wherever the file is.
    const isOnOpenFile = call.open !== undefined && call.fop !== 'create'
    if (!isOnOpenFile || this.#met(call, 'migration', 'switch', 'handover')) return outages
    return outages.filter(({ spares }) => spares?.(call.gfid ?? EMPTY) !== true)
  }
}
