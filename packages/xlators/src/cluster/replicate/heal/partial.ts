/**
 * Partial heals, which run among a quorum while other bricks are down. Pure.
 *
 * Every acknowledged change is recorded on a quorum, and so on a member of the heal. A current
 * member is therefore a heal source. Everything else waits for the absent bricks, whose
 * changelogs may decide it.
 */

import { Errno } from '@ashlar/core'
import {
  blamedBy,
  ChangeKind,
  type ChildMask,
  has,
  indices,
  judgeReplicas,
  NO_CHILDREN,
  size,
  where,
  without,
} from '@ashlar/formats'
import type { ReplicaSet } from '../replica-set.ts'
import { type Unhealed, unhealed } from './job.ts'
import { brickNames, logsOf, present, type Replicas } from './replicas.ts'

/**
 * True if `members` may heal each other. Any two such groups share a brick, so that their locks
 * exclude each other, also on a volume without quorum.
 */
export function canHealAmong(set: ReplicaSet, members: ChildMask): boolean {
  if (members === set.all) return true
  if (size(members) < 2 || !set.hasQuorum(members)) return false
  return size(members) * 2 > set.count || !set.hasQuorum(without(set.all, members))
}

/** The outcome of a heal that needs bricks other than `members`. */
export function waitsForAbsent(set: ReplicaSet, members: ChildMask): Unhealed {
  const absent = without(set.all, members)
  const reason = `waits for ${brickNames(set, absent)}, which ${size(absent) > 1 ? 'are' : 'is'} down`
  return { ...unhealed(Errno.ENOTCONN, reason), waiting: true }
}

/**
 * Returns the outcome if the replicas, one from each member, allow no heal of `kind` without the
 * absent bricks. An arbiter alone is a source of metadata only: it would replace the last reachable
 * data by empty files.
 */
export function lacksSource(
  set: ReplicaSet,
  replicas: Replicas,
  kind: ChangeKind,
): Unhealed | undefined {
  const members = present(replicas)
  if (members === set.all) return undefined
  const eligible = kind === ChangeKind.METADATA ? members : set.dataBricks
  return (judgeReplicas(set, kind, logsOf(replicas)).current & eligible) === NO_CHILDREN
    ? waitsForAbsent(set, members)
    : undefined
}

/**
 * The absent bricks that all members must blame after the heal of `sinks`, or the outcome if the
 * heal has to wait.
 *
 * The sinks take over the sources' blame. Otherwise a sink and a stale brick could later form a
 * quorum in which no changelog shows that the brick is stale. If the heal chooses between unblamed
 * replicas, as after an interrupted fop, all absent bricks are blamed: they may differ from the
 * choice.
 */
export function absentToBlame(
  set: ReplicaSet,
  replicas: Replicas,
  kind: ChangeKind,
  sinks: ChildMask,
): ChildMask | Unhealed {
  const members = present(replicas)
  const absent = without(set.all, members)
  if (absent === NO_CHILDREN) return NO_CHILDREN
  const logs = logsOf(replicas)
  const sources = judgeReplicas(set, kind, logs).current
  const ofSources = logs.map((log, index) => (has(sources, index) ? log : undefined))
  const blamed = absent & blamedBy(kind, ofSources)
  if (blamed === absent) return blamed
  const torn =
    kind === ChangeKind.DATA ? where(set.count, index => logs[index]?.torn === true) : NO_CHILDREN
  const chooses =
    (sinks & sources) !== NO_CHILDREN ||
    indices(sources).some(index => logs[index]?.dirty[kind] !== 0)
  // An absent brick may have the only replica of writes that a member lost in a power failure, or
  // of changes that were acknowledged without any member.
  const mayBeAhead = chooses
    ? torn !== NO_CHILDREN || set.hasQuorum(absent)
    : (torn & sources) !== NO_CHILDREN
  // Blaming the other data brick for the arbiter's sake would only cost redundancy.
  const isPointless = sources === members && size(members & set.dataBricks) < 2
  if (mayBeAhead || isPointless) return waitsForAbsent(set, members)
  return chooses ? absent : blamed
}
