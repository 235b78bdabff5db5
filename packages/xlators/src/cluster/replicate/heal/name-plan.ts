/**
 * Plans the heal of one name: on which bricks it is created, replaced or removed. Pure.
 * Source: xlators/cluster/afr/src/afr-self-heal-entry.c.
 */

import { Errno, hasLinktoMode, NULL_GFID } from '@ashlar/core'
import {
  ChangeKind,
  type ChildMask,
  first,
  has,
  indices,
  NO_CHILDREN,
  only,
  where,
  without,
} from '@ashlar/formats'
import type { Resolution } from '../../shared/heal/healer.ts'
import { identityOf } from '../../shared/heal/identity.ts'
import type { Direction } from '../direction.ts'
import type { ReplicaSet } from '../replica-set.ts'
import {
  brickNames,
  type Replicas,
  type Replica,
  isAbsent,
  isReplica,
  present,
  statOf,
} from './replicas.ts'
import { type Unhealed, unhealed } from './job.ts'
import { waitsForAbsent } from './partial.ts'
import { chooseWinner, ctimeOf } from './split-brain.ts'

export type NameAction =
  /** The brick does not have the name. */
  | { readonly kind: 'create'; readonly on: number; readonly from: number }
  /** The brick has another inode under the name. `isTieBreak`: that directory may have acknowledged entries. */
  | {
      readonly kind: 'replace'
      readonly on: number
      readonly from: number
      readonly isTieBreak?: boolean
    }
  /** `stale`: another brick with the file, which only `on` blames. Its replica is set aside. */
  | { readonly kind: 'remove'; readonly on: number; readonly stale?: number }

/** The heal source of a directory's entries; −1 means a conservative merge. */
export interface EntrySource {
  readonly source: number
  /** In a merge, the bricks whose entries are kept; if empty, all bricks. */
  readonly sources: ChildMask
  readonly sinks: ChildMask
  /** Every brick is blamed: each may have acknowledged changes that no other has. */
  readonly disputed?: boolean
}

/**
 * Chooses the heal source of a directory, or a merge of all bricks if there is none. After a fop
 * with an unknown outcome, only the unblamed bricks are merged: an entry that they all lack is one
 * whose removal the others missed.
 */
export function entrySource(direction: Direction, members: ChildMask): EntrySource {
  const sinks = without(members, direction.sources)
  const witnessed = indices(direction.sources).some(index => (direction.witness[index] ?? 0) > 0)
  if (direction.splitBrain) {
    return { source: -1, sources: NO_CHILDREN, sinks: members, disputed: true }
  }
  if (sinks === NO_CHILDREN) {
    return { source: -1, sources: NO_CHILDREN, sinks: members }
  }
  if (witnessed) return { source: -1, sources: direction.sources, sinks: members }
  // The blamed bricks only blame each other. The source has recorded none of their changes, so it
  // may have missed them, and removing the entries that it lacks would lose data.
  if (direction.sinks === NO_CHILDREN) return { source: -1, sources: NO_CHILDREN, sinks: members }
  return { source: first(direction.sources), sources: direction.sources, sinks }
}

/** Plans the heal of a name from its lookup on each brick of the heal. */
export function planName(
  set: ReplicaSet,
  where: EntrySource,
  replicas: Replicas,
  resolution?: Resolution,
): readonly NameAction[] | Unhealed {
  const broken = replicas.findIndex(
    replica => replica !== undefined && !isReplica(replica) && !isAbsent(replica),
  )
  if (broken >= 0) {
    const errno = (replicas[broken] as { errno?: Errno } | undefined)?.errno ?? Errno.ENOTCONN
    return unhealed(errno, `${set.child(broken).name} failed the lookup`)
  }
  const nameless = replicas.findIndex(
    replica => isReplica(replica) && replica.stat.gfid === NULL_GFID,
  )
  if (nameless >= 0) return unhealed(Errno.EIO, `has no gfid on ${set.child(nameless).name}`)
  const holders = present(replicas)
  if (where.source >= 0 && (holders & where.sources) === NO_CHILDREN) {
    return indices(where.sinks & holders).map(on => ({ kind: 'remove', on }))
  }
  if (where.source >= 0) return fromSource(where, replicas)
  return merge(set, where, replicas, resolution)
}

/**
 * In a gfid mismatch, the bricks that agree and form a quorum, if any. No brick blames them, so
 * they have every acknowledged change; the minority's inode is left from a failed operation that
 * could not be rolled back.
 */
export function quorumOf(set: ReplicaSet, replicas: Replicas, holders: ChildMask): ChildMask {
  if (set.quorum === 0) return NO_CHILDREN
  const identity = (index: number): string => identityOf(statOf(replicas, index))
  const alike = indices(holders).map(index =>
    where(replicas.length, other => has(holders, other) && identity(other) === identity(index)),
  )
  const enough = new Set(alike.filter(members => set.hasQuorum(members)))
  const [one] = enough
  return enough.size === 1 && one !== undefined ? one : NO_CHILDREN
}

/**
 * In a gfid mismatch among unblamed bricks without a quorum for any file, picks the file with the
 * latest ctime. These bricks have every acknowledged change, so the mismatch comes from renames
 * that failed half way. The renamed file may have no other link left, whereas the replaced one was
 * meant to be deleted. A linkto file has no data and its target may have been rolled back, so it
 * never wins against a data file. Undefined in volumes without a quorum, where an acknowledgement
 * proves less.
 */
function latestFile(set: ReplicaSet, replicas: Replicas, holders: ChildMask): number | undefined {
  if (set.quorum === 0 || !set.hasQuorum(holders)) return undefined
  const candidates = indices(holders & set.dataBricks)
  if (candidates.some(index => statOf(replicas, index).isDirectory)) return undefined
  const files = candidates.filter(index => !hasLinktoMode(statOf(replicas, index)))
  const changed = (index: number): bigint => ctimeOf(statOf(replicas, index))
  return (files.length > 0 ? files : candidates).toSorted((one, other) =>
    changed(one) > changed(other) ? -1 : 1,
  )[0]
}

function fromSource({ source, sources, sinks }: EntrySource, replicas: Replicas): NameAction[] {
  const from = isReplica(replicas[source]) ? source : first(present(replicas) & sources)
  // A source that lacks an entry which another source has is treated as a sink.
  const lacking = sources & ~present(replicas)
  return towards(replicas, from, sinks | lacking)
}

/** The actions that give all `targets` the entry of brick `from`. */
export function towards(replicas: Replicas, from: number, targets: ChildMask): NameAction[] {
  const wanted = statOf(replicas, from)
  return indices(without(targets, only(from))).flatMap((on): NameAction[] => {
    const replica = replicas[on]
    if (!isReplica(replica)) return [{ kind: 'create', on, from }]
    const same = identityOf(replica.stat) === identityOf(wanted)
    return same ? [] : [{ kind: 'replace', on, from }]
  })
}

/** The actions that give all `targets` the directory of `winner`. The caller must check them with `mayDeleteEntries`. */
export function breakTie(replicas: Replicas, winner: number, targets: ChildMask): NameAction[] {
  return towards(replicas, winner, targets).map(action => ({ ...action, isTieBreak: true }))
}

/**
 * Conservative merge of the entries of `judges`, or of all bricks if that is empty. None of those
 * entries is removed, except the loser of a gfid mismatch.
 */
function merge(
  set: ReplicaSet,
  { sources: judges, disputed }: EntrySource,
  replicas: Replicas,
  resolution: Resolution | undefined,
): readonly NameAction[] | Unhealed {
  const all = where(replicas.length, index => replicas[index] !== undefined)
  const anywhere = present(replicas)
  const holders = judges === NO_CHILDREN ? anywhere : anywhere & judges
  if (holders === NO_CHILDREN) return indices(anywhere).map(on => ({ kind: 'remove', on }))
  const from = first(holders)
  const wanted = statOf(replicas, from)
  const found = indices(holders).map(index => replicas[index] as Replica)
  const sameType = found.every(replica => replica.stat.type === wanted.type)
  const sameGfid = found.every(replica => replica.stat.gfid === wanted.gfid)
  if (sameType && sameGfid) return towards(replicas, from, all)
  const open = resolution !== undefined || disputed === true
  const majority = open ? NO_CHILDREN : quorumOf(set, replicas, holders)
  if (majority !== NO_CHILDREN) return towards(replicas, first(majority), all)
  if (all !== set.all) return waitsForAbsent(set, all)
  // Any of them will do: distribute replaces a linkto file that does not lead to its file.
  if (resolution === undefined && found.every(({ stat }) => hasLinktoMode(stat) && stat.size === 0))
    return towards(replicas, from, all)
  // Size and time cannot decide between different file types: the user must name a source brick.
  if (!sameType && resolution?.policy !== 'source-brick') {
    const reason = `split-brain: ${brickNames(set, holders)} have different file types under that name`
    return unhealed(Errno.EIO, reason, true)
  }
  const latest = open || judges === NO_CHILDREN ? undefined : latestFile(set, replicas, holders)
  if (latest !== undefined) return towards(replicas, latest, all)
  // A blamed brick breaks the tie between unblamed directories.
  const seconded =
    open || !wanted.isDirectory ? NO_CHILDREN : holders & quorumOf(set, replicas, anywhere)
  if (seconded !== NO_CHILDREN) return breakTie(replicas, first(seconded), all)
  const winner = chooseWinner(set, {
    kind: ChangeKind.ENTRY,
    replicas,
    candidates: holders & set.dataBricks,
    resolution,
  })
  if (typeof winner === 'number') return towards(replicas, winner, all)
  if (resolution !== undefined) return winner
  return unhealed(
    Errno.EIO,
    `split-brain: ${brickNames(set, holders)} have different files of that name (gfid mismatch)`,
    true,
  )
}
