/**
 * The oracle: judges every reply of a history by the guarantees of docs/consistency.md. semantics.ts turns
 * calls into writes and claims, registers.ts decides which claims can be true, and this file adds the
 * allowances for caches and outages.
 */

import { causeOf, Errno, LockType, OpenFlag } from '@ashlar/core'
import { EMPTY } from './cells.ts'
import { isDeleted, MIGRATE_DATA } from './claims.ts'
import {
  type Call,
  type Claim,
  type Finding,
  findingOf,
  type History,
  UNANSWERED,
} from './history.ts'
import { KnownFault } from './known-faults.ts'
import { judgeLocks, mayMeetGrace, reportsLostLock } from './locks.ts'
import { Registers, View } from './registers.ts'

/** A client sees another client's changes within a second. */
export const CACHE_MS = 1000
/** While one brick serves a set's lookups, a client notices another's blame of it within a second. */
const BLAME_MS = 1100
/** No call waits longer while the volume has quorum: a ping timeout of the plan, twice, and a margin. */
const WAIT_MS_MAX = 15_000
/** The locks of shard and distribute add 10 s if their holder has vanished. */
const DEAD_HOLDER_WAIT_MS_MAX = WAIT_MS_MAX + 10_000
/** These wait for the writes that write-behind holds. */
const READS = new Set(['lookup', 'stat', 'fstat', 'readv', 'readdirp', 'fsync', 'seek'])
const REPORTERS = new Set(['writev', 'fsync', 'flush'])
const LOST_FILE = new Set<number>([Errno.ENOENT, Errno.ESTALE, Errno.EBADF, Errno.EBADFD])

/** What the volume's type adds to the guarantees, or takes from them. */
export interface Terms {
  readonly redundancy: 'none' | 'replicas' | 'fragments'
  /** False for replica 2 without quorum, once clients have seen different bricks: any written value is valid. */
  readonly hasQuorum: boolean
  /** Bitrot detection is on. */
  readonly signsFiles?: boolean
}

export function judge(history: History, terms: Terms): Finding[] {
  const oracle = new Oracle(history, terms)
  const findings = history.calls.flatMap(call => oracle.judge(call))
  findings.push(...(terms.hasQuorum ? judgeLocks(history) : []))
  return findings
}

/** After all is healed: the durable files that are not among `found`, and that no call can have deleted. */
export function lostFiles(history: History, found: ReadonlySet<string>): Finding[] {
  const registers = new Registers(history, true)
  const removals = history.calls.filter(({ fop }) => fop === 'unlink' || fop === 'rename')
  const mayRemove = (call: Call, id: string): boolean => {
    // The last write of a rename is its target.
    const entry = [...call.writes.keys()].at(-1) as string
    const sight = {
      call,
      horizon: call.started - CACHE_MS - BLAME_MS,
      seesOwn: false,
      before: true,
    }
    return new View(registers, sight).mayBe(entry, id)
  }
  return registers
    .durableCalls()
    .filter(({ fop, gfid = EMPTY }) => fop === 'create' && !found.has(gfid))
    .filter(({ gfid = EMPTY }) => !removals.some(call => mayRemove(call, gfid)))
    .map(call => ({ ...findingOf(call, 'entries', 'the file is lost'), at: history.now() }))
}

class Oracle {
  readonly #history: History
  readonly #terms: Terms
  readonly #registers: Registers
  readonly #grants: readonly Call[]

  constructor(history: History, terms: Terms) {
    this.#history = history
    this.#terms = terms
    this.#registers = new Registers(history, terms.redundancy === 'none')
    this.#grants = history.calls.filter(
      ({ lock, errno }) => errno === 0 && lock !== undefined && lock.flock.type !== LockType.UNLCK,
    )
  }

  judge(call: Call): Finding[] {
    if (call.errno === UNANSWERED) {
      const isDead = this.#history.deaths.has(call.client)
      return isDead ? [] : [findingOf(call, 'availability', 'it hangs')]
    }
    const refuted = call.claims.flatMap(claim => this.#refute(call, claim) ?? [])
    // A wrong entry makes its file's link count wrong too.
    const hasWrongEntry = refuted.some(({ guarantee }) => guarantee === 'entries')
    const found = refuted.filter(({ guarantee }) => !hasWrongEntry || guarantee !== 'links')
    if (this.#met(call, 'outage', 'old-graph')) return found
    if (call.errno !== 0 && call.claims.length === 0) found.push(...this.#failed(call))
    const waitedMs = call.ended - call.started
    const limitMs = this.#met(call, 'dead-holder') ? DEAD_HOLDER_WAIT_MS_MAX : WAIT_MS_MAX
    if (waitedMs > limitMs && call.lock?.waits !== true && !mayMeetGrace(this.#history, call))
      found.push(findingOf(call, 'availability', 'it has waited too long'))
    return found
  }

  #refute(call: Call, claim: Claim): Finding | undefined {
    if (claim.absence !== undefined && this.#met(call, 'old-graph')) return undefined
    if (claim.absence === 'listing' && this.#met(call, 'outage')) return undefined
    if (claim.absence === 'listing' && call.errno === 0 && this.#met(call, 'migration'))
      return undefined
    const reason = claim.refute(this.#view(call, claim))
    if (reason === undefined) return undefined
    const isUnhealed = claim.guarantee === 'links' && this.#met(call, 'fault', 'outage')
    return {
      ...findingOf(call, claim.guarantee, reason),
      known: isUnhealed ? KnownFault.LINK_COUNT : undefined,
    }
  }

  /** An errno that does not describe the request, outside any outage. */
  #failed(call: Call): Finding[] {
    const { open, client, gfid = EMPTY } = call
    const history = this.#history
    const isWritable = open !== undefined && (open.flags & OpenFlag.ACCMODE) !== OpenFlag.RDONLY
    if (this.#mayReportEarlierWrite(call) || reportsLostLock(history, call)) return []
    if (call.fop === 'fsync' && call.errno === Errno.EIO && this.#registers.mayReportLoss(call))
      return []
    if (this.#reportsDamage(call)) return []
    if (call.errno === Errno.EDQUOT && this.#met(call, 'limit')) return []
    const isUnlinked = open !== undefined && isDeleted(this.#view(call, {}), gfid)
    if (open === undefined || !(isUnlinked || LOST_FILE.has(call.errno)))
      return [findingOf(call, 'availability', 'it has failed although the volume has quorum')]
    // open-behind sends a read-only open 100 ms later.
    if (isUnlinked && !isWritable && call.errno === Errno.ESTALE) return []
    const isCutOff =
      history.during(client, open.at, call.ended, 'fault', 'outage', 'old-graph').length > 0
    const isMigration = (each: Call): boolean =>
      each.gfid === gfid &&
      each.text.includes(MIGRATE_DATA) &&
      each.ended > open.at &&
      each.started < call.ended
    const mayHaveMoved =
      history.calls.some(isMigration) ||
      history.during(client, open.at, call.ended, 'migration').length > 0
    const moved = mayHaveMoved ? KnownFault.MIGRATED_FILE : undefined
    const known = isUnlinked ? (isCutOff ? KnownFault.DELETED_FILE : moved) : undefined
    return [{ ...findingOf(call, 'open-file', 'an open file must stay usable'), known }]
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

  /** write-behind reports a write that an outage has failed to each descriptor that was open then. */
  #mayReportEarlierWrite({ fop, open, client, gfid, started, ended, errno }: Call): boolean {
    if (open === undefined || !REPORTERS.has(fop)) return false
    const history = this.#history
    const onFile = history.calls.filter(each => each.client === client && each.gfid === gfid)
    const synced = onFile.findLast(
      each => each.open === open && each.fop === 'fsync' && each.ended < started,
    )
    const write = onFile.find(
      each => each.buffered && each.started > (synced?.started ?? 0) && each.started < ended,
    )
    if (write === undefined) return false
    const from = Math.max(write.started, open.at)
    const causes = errno === Errno.EDQUOT ? (['limit'] as const) : []
    return history.during(client, from, ended, 'outage', 'old-graph', ...causes).length > 0
  }

  #view(call: Call, { fresh = false, before = false }: Partial<Claim>): View {
    const { redundancy, hasQuorum } = this.#terms
    // A client drops its caches of a file before it grants a lock on it.
    const grant = this.#grants.findLast(
      ({ observer, gfid, ended }) =>
        observer === call.observer && gfid === call.gfid && ended < call.started,
    )
    const isOfFile = call.fop === 'readv' || call.fop === 'fstat'
    const cachedAt = Math.max(call.since - CACHE_MS, isOfFile ? (grant?.started ?? 0) : 0)
    const mayMissBlame = redundancy === 'replicas' && this.#met(call, 'fault', 'outage')
    const horizon = (fresh ? call.since : cachedAt) - (mayMissBlame ? BLAME_MS : 0)
    return new View(this.#registers, {
      call,
      horizon: hasQuorum ? horizon : Number.NEGATIVE_INFINITY,
      seesOwn: READS.has(call.fop),
      before,
    })
  }

  /** A reply can come from a cache that was filled during a disturbance. */
  #met(call: Call, ...kinds: Parameters<History['during']>[3][]): boolean {
    return this.#history.during(call.client, call.since - CACHE_MS, call.ended, ...kinds).length > 0
  }
}
