/**
 * The one rule for which replicas are good. Reads, writes, heals, catching up and snapshots all take
 * their answer from `judgeReplicas`, and may only narrow it.
 *
 * It rests on two facts:
 *
 *   - Before a change is acknowledged, a quorum blames every brick that missed it. Other blame can be
 *     obsolete, or belong to a change that failed.
 *   - A replica that blames itself is incomplete: a heal has created it, and not yet filled it.
 *
 * current-replicas.test.ts checks every pattern of blame with every set of reachable bricks.
 * Facts: xlators/cluster/afr/src/afr-self-heal-common.c (`afr_selfheal_find_direction`).
 */

import { type BrickChangelog, ChangeKind } from './afr-changelog.ts'
import {
  allChildren,
  type ChildMask,
  has,
  indices,
  NO_CHILDREN,
  only,
  where,
  without,
} from './child-mask.ts'

/** By brick. Undefined for a brick that is unreachable or lacks the inode. */
export type Changelogs = readonly (BrickChangelog | undefined)[]

export interface ReplicaRule {
  readonly count: number
  /** The index of the arbiter; -1 without one. */
  readonly arbiter: number
  /** Whether a change on `members` alone can be acknowledged. */
  hasQuorum(members: ChildMask): boolean
}

export interface ReplicaVerdict {
  /**
   * The replicas that have every acknowledged change, provided that the bricks which returned a
   * changelog include one of every quorum.
   */
  readonly current: ChildMask
  /** The current replicas that can serve reads: not an arbiter, and not torn. */
  readonly readable: ChildMask
  /** The bricks that are blamed or overruled, and not current, including unreachable ones. */
  readonly stale: ChildMask
  /** The replicas that blame themselves. */
  readonly unfilled: ChildMask
  /** The stale replicas that have accepted a change which the retained ones have refused. */
  readonly overruled: ChildMask
  /**
   * The replicas that a heal may copy: the current ones or, if there are none, those between which
   * a heal of all bricks may still choose. None means split-brain.
   */
  readonly sources: ChildMask
  /** The sources that hold the content: not an arbiter, and not torn. */
  readonly contentSources: ChildMask
}

/** One inode's changelogs for one kind of change. */
interface Blame {
  readonly count: number
  /** The bricks that returned a changelog. */
  readonly present: ChildMask
  /** By brick: the other bricks that blame it. */
  readonly accusers: readonly ChildMask[]
  readonly unfilled: ChildMask
}

export function judgeReplicas(
  rule: ReplicaRule,
  kind: ChangeKind,
  logs: Changelogs,
): ReplicaVerdict {
  const blame = blameIn(rule, kind, logs)
  const { present, unfilled } = blame
  const blamed = blamedBy(kind, logs)
  const arbiter = rule.arbiter < 0 ? NO_CHILDREN : only(rule.arbiter)
  const overruled = kind === ChangeKind.DATA ? overruledByRetention(rule, logs) : NO_CHILDREN
  let current = without(present, overruled || blamed)
  if (without(current, arbiter) === NO_CHILDREN) current |= exonerated(rule, blame)
  const sources = current === NO_CHILDREN ? lastResort(rule, kind, blame) : current
  const holders = without(sources, arbiter)
  const contentSources = kind === ChangeKind.DATA ? withoutTorn(holders, logs) : holders
  const stale = without(blamed | overruled, current)
  const readable = contentSources & current
  return { current, readable, stale, unfilled, overruled, sources, contentSources }
}

/**
 * The current replicas, and those whose blame is obsolete. An unblamed replica is preferred to the latter, but
 * it can have lost their unsynced changes in a power failure.
 */
export function completeReplicas(rule: ReplicaRule, kind: ChangeKind, logs: Changelogs): ChildMask {
  const { current, overruled } = judgeReplicas(rule, kind, logs)
  return current | without(exonerated(rule, blameIn(rule, kind, logs)), overruled)
}

/**
 * The replicas of a WORM file that have missed its commit, and accepted a change since. It requires that
 * those with the commit share a brick with every quorum, and that none blames another. They then have
 * every acknowledged change, so the others' blame or dirty mark stands for one that was refused.
 */
function overruledByRetention(rule: ReplicaRule, logs: Changelogs): ChildMask {
  const retained = where(logs.length, index => logs[index]?.retained === true)
  if (retained === NO_CHILDREN) return NO_CHILDREN
  const logsOf = (bricks: ChildMask): Changelogs => indices(bricks).map(index => logs[index])
  const rest = without(reporters(logs), retained)
  const decides =
    rule.hasQuorum(retained) &&
    !rule.hasQuorum(without(allChildren(rule.count), retained)) &&
    indices(retained).some(index => index !== rule.arbiter)
  const agree =
    logsOf(retained).every(log => log?.torn !== true) &&
    (blamedBy(ChangeKind.DATA, logsOf(retained)) & retained) === NO_CHILDREN
  const hasMissed = without(rest, blamedBy(ChangeKind.METADATA, logsOf(retained))) === NO_CHILDREN
  const hasChanged =
    (blamedBy(ChangeKind.DATA, logsOf(rest)) & retained) !== NO_CHILDREN ||
    logsOf(rest).some(log => log?.dirty[ChangeKind.DATA] !== 0)
  return decides && agree && hasMissed && hasChanged ? rest : NO_CHILDREN
}

function blameIn({ count }: ReplicaRule, kind: ChangeKind, logs: Changelogs): Blame {
  const all = Array.from({ length: count }, (_, index) => accusersOf(kind, logs, only(index)))
  return {
    count,
    present: reporters(logs),
    accusers: all.map((accusers, index) => without(accusers, only(index))),
    unfilled: where(count, index => has(all[index] as ChildMask, index)),
  }
}

/** The replicas that do not blame themselves, and whose accusers pass `test`. */
function accusedOnlyBy(
  { count, present, accusers, unfilled }: Blame,
  test: (accusers: ChildMask) => boolean,
): ChildMask {
  return without(present, unfilled) & where(count, index => test(accusers[index] as ChildMask))
}

/**
 * The replicas that only incomplete bricks blame, as after a server was cut off with a mount of its
 * own. An unreachable brick may have the same blame, so it counts towards the accusers' quorum.
 */
function exonerated(rule: ReplicaRule, blame: Blame): ChildMask {
  const { count, present, unfilled } = blame
  const absent = without(allChildren(count), present)
  const outvoted = where(count, index => rule.hasQuorum(blame.accusers[index] as ChildMask))
  return accusedOnlyBy(
    blame,
    accusers =>
      without(accusers, outvoted | unfilled) === NO_CHILDREN && !rule.hasQuorum(accusers | absent),
  )
}

/** The sources of an inode that has no current replica. Clients fail with EIO until it is healed. */
function lastResort(rule: ReplicaRule, kind: ChangeKind, blame: Blame): ChildMask {
  const { count, present, accusers, unfilled } = blame
  const withoutQuorum = accusedOnlyBy(blame, bricks => !rule.hasQuorum(bricks))
  if (withoutQuorum !== NO_CHILDREN) return withoutQuorum
  // Two directories that blame each other may each have entries of their own.
  const mutual = count === 2 && accusers.every(bricks => bricks !== NO_CHILDREN)
  if (kind === ChangeKind.ENTRY && mutual) return NO_CHILDREN
  // During a fop, GlusterFS before 3.6 lets each brick blame all, itself too. That only means dirty.
  const others = (index: number): ChildMask => accusers[index] as ChildMask
  const unblamed = present & where(count, i => without(others(i), unfilled) === NO_CHILDREN)
  const intact = indices(without(unblamed, unfilled))
  const incomplete = where(count, i => intact.some(other => !has(others(other), i)))
  return without(unblamed, unfilled & incomplete)
}

/**
 * Leaves out the replicas that may have lost unsynced writes in a power failure, provided that another
 * one is dirty and intact. A torn replica that is not dirty may have lost its dirty counter as well.
 */
function withoutTorn(holders: ChildMask, logs: Changelogs): ChildMask {
  const intact = holders & where(logs.length, index => logs[index]?.torn !== true)
  const dirty = where(logs.length, index => (logs[index]?.dirty[ChangeKind.DATA] ?? 0) > 0)
  return (intact & dirty) === NO_CHILDREN ? holders : intact
}

/** The bricks that returned a changelog. */
export function reporters(logs: Changelogs): ChildMask {
  return where(logs.length, index => logs[index] !== undefined)
}

/** The bricks that any of `logs` blames. That does not decide which are good. */
export function blamedBy(kind: ChangeKind, logs: Changelogs): ChildMask {
  let blamed = NO_CHILDREN
  for (const log of logs) {
    if (log !== undefined) blamed |= where(log.pending.length, j => log.pending[j]?.[kind] !== 0)
  }
  return blamed
}

/** The bricks that blame any of `accused`. */
export function accusersOf(kind: ChangeKind, logs: Changelogs, accused: ChildMask): ChildMask {
  return where(logs.length, index => (blamedBy(kind, [logs[index]]) & accused) !== NO_CHILDREN)
}

/** The smallest majority of `count` replicas. */
export function majority(count: number): number {
  return Math.floor(count / 2) + 1
}
