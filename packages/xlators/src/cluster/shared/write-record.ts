/**
 * The record of a file's unsynced writes, and the rules that change it. The functions are pure:
 * unsynced-writes.ts stores the records, reads the clock and talks to the bricks.
 *
 * Invariant: **if a record ends as `stored`, or lets an fsync succeed, no power failure can undo
 * its writes.** Enough disks have them, and no replica that lacks them can become a heal's source.
 *
 * 1. A sync counts only for the writes that were acknowledged before the sync was sent.
 * 2. An fdatasync does not count for an xattr. A flush counts for appends of disperse only if it
 *    commits them, or follows the end of their session.
 * 3. A brick that loses its cache, or fails a sync, is no longer a holder.
 * 4. A replica that the client believes to be stale is no holder, but must sync the writes too.
 * 5. A flush without an absent holder counts only after the post-op, which has blamed that holder.
 *    The flush must reach a quorum.
 * 6. The record stays while a replica has neither stored the writes nor been blamed by a quorum.
 * 7. A brick has written the data back only if it has replied long after the write.
 * 8. If the bricks that lack the writes can serve the file, only connected holders count. A replica
 *    that has lost the writes has caught up only when a holder has been connected too.
 * 9. If such a replica is unblamed, a blamed holder does not count: a heal can overwrite it.
 * 10. After a loss, or without a holder, an fsync needs a replica that is still current.
 *
 * write-record.test.ts checks the invariant on a model of the disks, with and without each rule.
 */

import { allChildren, type ChildMask, NO_CHILDREN } from '@ashlar/formats'

export interface SetRules {
  readonly children: { readonly length: number }
  /** All but an arbiter. */
  readonly dataBricks: ChildMask
  /** A brick that has lost a write passes for current unless it is blamed. */
  readonly needsBlame?: boolean
  hasQuorum(members: ChildMask): boolean
  /** Whether a write survives if only these bricks have it. */
  canRestore(holders: ChildMask): boolean
}

/**
 * The writes to one file that have the same holders. Serial numbers order the writes, post-ops and
 * syncs of one client, and times are monotonic.
 */
export interface WriteRecord {
  /** Any other fate than `unsynced` ends the record. `obsolete`: the file has been deleted. */
  readonly fate: 'unsynced' | 'stored' | 'lost' | 'obsolete'
  /** The writes change an xattr. */
  readonly isXattr: boolean
  /** The bricks that have the writes, in their cache or on their disk. */
  readonly holders: ChildMask
  /** The holders that have synced all of the writes. */
  readonly synced: ChildMask
  /** The holders that have synced since the post-op. */
  readonly syncedPostOp: ChildMask
  /** The stale replicas that have yet to sync the writes. */
  readonly staleUnsynced: ChildMask
  /** The replicas that have not stored the writes, and that no quorum blames. */
  readonly unblamed: ChildMask
  /** When an unblamed replica was last written, or returned without its cache to catch up. */
  readonly unblamedAt: number
  /** The holders that have been blamed since the last write. A heal will overwrite them. */
  readonly sinks: ChildMask
  /** A sync that is sent before this serial number counts only if it commits appends. */
  readonly flushableFrom: number
  /** The serial number of the post-op. */
  readonly postOp: number
  /** A brick has lost the writes. */
  readonly isReduced: boolean
  /** The serial number and the time of the last write. */
  readonly serial: number
  readonly at: number
}

/** Returns the bricks that have had the time to write back the data that they had at `at`. */
export type WrittenBack = (at: number) => ChildMask

/** `sent` is the last serial number before a request, and `serial` is the event's own. */
interface Events {
  /** The holders and the `stale` replicas have made another write. */
  written: { stale: ChildMask; serial: number; at: number }
  /** The last write belongs to an appending session of disperse. */
  appended: unknown
  sessionEnded: { sent: number; serial: number }
  /** Only `bricks` have made a change of the file. A heal will overwrite the others. */
  changedOn: { bricks: ChildMask }
  /** A quorum has recorded that `bricks` lack changes of the file. */
  blamed: { bricks: ChildMask }
  /** The lock has ended, or the set has finished with the file and will send no post-op. */
  postOpDone: { serial: number }
  synced: { brick: ChildMask; sent: number; isFull: boolean; commits: boolean } & Connected
  timePassed: { writtenBack: WrittenBack } & Connected
  /** The bricks have lost their cache, or failed a sync, between their reply and `written`. */
  lostInFlight: Loss
  cacheLost: Loss & { writtenBack: WrittenBack }
  syncFailed: Loss
  /** The file leaves the set, whose connected bricks have just been asked to sync. */
  leftSet: unknown
  /** The same set in the next graph has taken the record over. */
  inherited: unknown
  /** The file is a shard, and this client has deleted it. */
  partDeleted: unknown
  /** A lookup has not found the shard: another client or a power failure has removed it. */
  partMissing: Connected
  /** An fsync of the whole file has succeeded without the shard. */
  partSkipped: Connected
}
type Connected = { connected: ChildMask }
export type Loss = { bricks: ChildMask; at: number } & Connected

export type WriteEvent = { [K in keyof Events]: Readonly<{ kind: K } & Events[K]> }[keyof Events]
export type EventOf<K extends keyof Events> = Extract<WriteEvent, { kind: K }>

const NOT_YET = Number.POSITIVE_INFINITY

/** A record to which the first `written` is applied. */
export function emptyRecord(holders: ChildMask, isXattr: boolean): WriteRecord {
  return {
    fate: 'unsynced',
    isXattr,
    holders,
    synced: NO_CHILDREN,
    syncedPostOp: NO_CHILDREN,
    staleUnsynced: NO_CHILDREN,
    unblamed: NO_CHILDREN,
    unblamedAt: 0,
    sinks: NO_CHILDREN,
    flushableFrom: 0,
    postOp: 0,
    isReduced: false,
    serial: 0,
    at: 0,
  }
}

/** Returns the record after the event. */
export function nextRecord(record: WriteRecord, event: WriteEvent, set: SetRules): WriteRecord {
  switch (event.kind) {
    case 'written': {
      const { stale, serial, at } = event
      const needsBlame = set.needsBlame === true && !record.isXattr
      const replicas = needsBlame ? (record.holders | stale) & set.dataBricks : NO_CHILDREN
      return {
        ...record,
        synced: NO_CHILDREN,
        syncedPostOp: NO_CHILDREN,
        staleUnsynced: record.staleUnsynced | stale,
        unblamed: record.unblamed | replicas,
        unblamedAt: at,
        sinks: NO_CHILDREN,
        postOp: record.isXattr ? 0 : NOT_YET,
        serial,
        at,
      }
    }
    case 'appended':
      return { ...record, flushableFrom: NOT_YET }
    case 'sessionEnded':
      if (record.serial > event.sent || record.flushableFrom <= event.sent) return record
      return { ...record, flushableFrom: event.serial }
    case 'changedOn':
      return withSinks(record, ~event.bricks, set)
    case 'blamed':
      return withSinks({ ...record, unblamed: record.unblamed & ~event.bricks }, event.bricks, set)
    case 'postOpDone':
      return record.postOp <= event.serial ? record : { ...record, postOp: event.serial }
    case 'synced':
      return afterSync(record, event, set)
    case 'timePassed':
      return afterWriteback(record, event, set)
    case 'lostInFlight':
      return reduced(record, event, set)
    case 'cacheLost': {
      // A heal can prefer an unblamed replica to one that was dirty when it lost power.
      const safe = record.unblamed === NO_CHILDREN ? event.writtenBack(record.at) : NO_CHILDREN
      const exposed = (record.holders | record.staleUnsynced) & ~safe
      return (exposed & event.bricks) === NO_CHILDREN ? record : reduced(record, event, set)
    }
    case 'syncFailed':
      if ((unsyncedOn(record) & event.bricks) === NO_CHILDREN) return record
      return reduced(record, event, set)
    case 'leftSet': {
      // An earlier sync has not stored the blame of the holder that has missed it.
      const { syncedPostOp, isReduced, unblamed } = record
      const isStored = set.canRestore(syncedPostOp) && set.hasQuorum(syncedPostOp)
      if (!isStored || isReduced || unblamed !== NO_CHILDREN) return record
      return { ...record, fate: 'stored' }
    }
    case 'inherited': {
      // The writes precede every sync of the new graph, including one in flight.
      const flushableFrom = record.flushableFrom === NOT_YET ? NOT_YET : 0
      return { ...record, serial: 0, postOp: 0, flushableFrom }
    }
    case 'partDeleted':
      return isDoubted(record, set) ? record : { ...record, fate: 'obsolete' }
    case 'partMissing':
      return mayHaveVanished(record, event, set) ? record : { ...record, fate: 'obsolete' }
    case 'partSkipped':
      return mayHaveVanished(record, event, set) ? { ...record, fate: 'lost' } : record
  }
}

function afterSync(record: WriteRecord, event: EventOf<'synced'>, set: SetRules): WriteRecord {
  const { brick, sent } = event
  if (record.serial > sent || ((record.holders | record.staleUnsynced) & brick) === NO_CHILDREN)
    return record
  if (record.isXattr && !event.isFull) return record
  if (record.flushableFrom > sent && !event.commits) return record
  const holder = record.holders & brick
  const next: WriteRecord = {
    ...record,
    synced: record.synced | holder,
    syncedPostOp: record.syncedPostOp | (record.postOp <= sent ? holder : NO_CHILDREN),
    staleUnsynced: record.staleUnsynced & ~brick,
    unblamed: record.unblamed & ~brick,
  }
  const isStored =
    (!next.isReduced && unstoredOn(next, next.synced, set) === NO_CHILDREN) ||
    (!isDoubted(next, set) && isDurable(next, next.syncedPostOp, event, set))
  return isStored ? { ...next, fate: 'stored' } : next
}

function afterWriteback(
  record: WriteRecord,
  event: EventOf<'timePassed'>,
  set: SetRules,
): WriteRecord {
  const writtenBack = event.writtenBack(record.at)
  const settled = event.writtenBack(record.unblamedAt)
  // An arbiter admits a replica that has lost the writes, but cannot show it that they are missing.
  const hasCaughtUp = set.canRestore(record.holders & settled)
  const cleared = hasCaughtUp ? settled : settled & (record.holders | record.staleUnsynced)
  const next: WriteRecord = {
    ...record,
    staleUnsynced: record.staleUnsynced & ~writtenBack,
    unblamed: record.unblamed & ~cleared,
  }
  const stored = record.holders & writtenBack
  const isStored = stored !== NO_CHILDREN && isDurable(next, stored, event, set)
  return isStored ? { ...next, fate: 'stored' } : next
}

function reduced(record: WriteRecord, { bricks, at, connected }: Loss, set: SetRules): WriteRecord {
  const holders = record.holders & ~bricks
  const next: WriteRecord = {
    ...record,
    holders,
    synced: record.synced & holders,
    syncedPostOp: record.syncedPostOp & holders,
    staleUnsynced: record.staleUnsynced & ~bricks,
    unblamedAt: (record.unblamed & bricks) === NO_CHILDREN ? record.unblamedAt : at,
    isReduced: true,
  }
  const counted = isDoubted(next, set) ? holders & connected : holders
  return set.canRestore(counted) ? withSinks(next, NO_CHILDREN, set) : { ...next, fate: 'lost' }
}

/** Adds sinks. The writes are lost if a heal can overwrite every holder that could restore them. */
function withSinks(record: WriteRecord, bricks: ChildMask, set: SetRules): WriteRecord {
  const sinks = record.holders & (record.sinks | bricks)
  const isLost = isLostUnblamed(record) && !set.canRestore(record.holders & ~sinks)
  return { ...record, sinks, fate: isLost ? 'lost' : record.fate }
}

/** One stored replica is not enough: after a blackout, a heal can choose another as its source. */
function isDurable(
  record: WriteRecord,
  stored: ChildMask,
  { connected }: Connected,
  set: SetRules,
): boolean {
  if (record.unblamed !== NO_CHILDREN) return false
  const unstored = unstoredOn(record, stored, set)
  if (unstored === NO_CHILDREN) return true
  const isLeftOut = (unstored & connected) === NO_CHILDREN
  return isLeftOut && set.canRestore(stored) && set.hasQuorum(record.holders & ~unstored)
}

/**
 * The bricks that have yet to store the writes. If a data brick lacks the writes, an arbiter must
 * store that brick's blame.
 */
function unstoredOn(record: WriteRecord, stored: ChildMask, set: SetRules): ChildMask {
  if ((set.dataBricks & ~stored) === NO_CHILDREN) return NO_CHILDREN
  return (record.holders | record.staleUnsynced) & ~stored
}

/** The bricks that have the writes only in their cache. */
export function unsyncedOn({ holders, synced, staleUnsynced }: WriteRecord): ChildMask {
  return (holders & ~synced) | staleUnsynced
}

/** A replica that has lost the writes passes for current, at least while the holders are absent. */
function isLostUnblamed({ holders, staleUnsynced, unblamed }: WriteRecord): boolean {
  return (unblamed & ~(holders | staleUnsynced)) !== NO_CHILDREN
}

/** A quorum lacks the writes, and can overrule the holders while those are absent. */
function isDoubted({ isReduced, holders }: WriteRecord, set: SetRules): boolean {
  return isReduced && set.hasQuorum(allChildren(set.children.length) & ~holders)
}

/**
 * A quorum lacks the writes if the absent holders have lost power. That quorum would then deny
 * that the shard exists.
 */
function mayHaveVanished({ holders }: WriteRecord, event: Connected, set: SetRules): boolean {
  const all = allChildren(set.children.length)
  return holders !== all && set.hasQuorum(all & ~(holders & event.connected))
}

/** `unreachable`: only absent bricks have the writes. The fsync fails, and the record stays. */
export type Verdict = 'stored' | 'lost' | 'unreachable'

/** The verdict depends on whether one of `bricks` has the file's current data. */
export interface Question {
  readonly about: 'synced holders' | 'connected bricks'
  readonly bricks: ChildMask
}

/** Decides whether an fsync may succeed, after a quorum of the set has synced the file. */
export function verdictOnSync(
  record: WriteRecord,
  connected: ChildMask,
  set: SetRules,
): Verdict | Question {
  const { isReduced, synced } = record
  if (!isReduced)
    return set.canRestore(synced) ? 'stored' : { about: 'connected bricks', bricks: connected }
  const counted = isDoubted(record, set) || isLostUnblamed(record) ? synced & connected : synced
  return set.canRestore(counted) ? { about: 'synced holders', bricks: synced } : 'lost'
}

/** `isCurrent` answers the question. A set that syncs only current bricks gives no answer. */
export function verdictOnAnswer(
  record: WriteRecord,
  connected: ChildMask,
  set: SetRules,
  { about }: Question,
  isCurrent: boolean | undefined,
): Verdict {
  if (isCurrent === undefined) return 'stored'
  // A later change without the remaining holders has made them sinks of the next heal.
  if (about === 'synced holders') return isCurrent ? 'stored' : 'lost'
  if (!isCurrent) return 'unreachable'
  // A heal has copied the file from an absent holder, which may have lost power before that.
  return record.isXattr || set.canRestore(record.holders & connected) ? 'stored' : 'lost'
}
