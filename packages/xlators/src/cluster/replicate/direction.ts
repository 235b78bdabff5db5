/**
 * Heal direction: finds the heal sources and sinks from the bricks' changelogs. A pure function of
 * the changelogs; direction.test.ts has a table of cases.
 * Source: xlators/cluster/afr/src/afr-self-heal-common.c (`afr_selfheal_find_direction`).
 */

import {
  type BrickChangelog,
  ChangeKind,
  type ChildMask,
  has,
  indices,
  NO_CHILDREN,
  only,
  pendingOf,
  where,
  without,
} from '@ashlar/formats'

export interface Direction {
  /** Heal sources: replicas that no brick blames. */
  readonly sources: ChildMask
  /** Heal sinks: replicas that lack changes which a source has. */
  readonly sinks: ChildMask
  /** Every replica is blamed: there is no source, and none may be guessed. */
  readonly splitBrain: boolean
  /**
   * By child: the number of operations with an unknown outcome that it has witnessed (dirty, plus
   * its blame of others while it blames itself). Among sources that differ, the higher count wins.
   */
  readonly witness: readonly number[]
  /** Some pending counter is not zero. */
  readonly pending: boolean
  /** Some dirty counter is not zero. */
  readonly dirty: boolean
}

/**
 * Finds the direction of a heal of `kind`. `logs` is by child, undefined for a brick that returned
 * none. `members` may be sources or sinks: they replied, and are locked if the caller locks.
 * When every brick is blamed, `isQuorum` decides whether a brick's accusers are authoritative.
 * Every acknowledged fop succeeded on a quorum, so a brick that fewer blame has all acknowledged
 * changes. (GlusterFS only counts accusers, and of two replicas that blame each other takes the
 * larger or newer.)
 */
export function findDirection(
  kind: ChangeKind,
  logs: readonly (BrickChangelog | undefined)[],
  members: ChildMask,
  isQuorum: (accusers: ChildMask) => boolean,
): Direction {
  const count = logs.length
  const matrix = logs.map(log => (log === undefined ? [] : pendingOf(log, kind)))
  const at = (i: number, j: number): number => matrix[i]?.[j] ?? 0
  const selfAccused = (i: number): boolean => at(i, i) !== 0
  // Two directories that blame each other may each have entries of their own, even if one of them
  // also blames itself, as GlusterFS before 3.6 does during a fop.
  const mutual = count === 2 && at(0, 1) !== 0 && at(1, 0) !== 0
  const merges = kind === ChangeKind.ENTRY && mutual && (selfAccused(0) || selfAccused(1))
  const accusers = Array.from({ length: count }, () => NO_CHILDREN)
  const accuses = Array.from({ length: count }, () => 0)
  for (let i = 0; i < count; i++) {
    for (let j = 0; j < count; j++) {
      if (at(i, j) === 0) continue
      if (!selfAccused(i) && !merges) accusers[j] = (accusers[j] as ChildMask) | only(i)
      if (i !== j) accuses[i] = (accuses[i] as number) + 1
    }
  }
  let sources = where(count, i => has(members, i) && accusers[i] === NO_CHILDREN)
  // A replica that blames itself, and not a source beside it, is incomplete: see `NameWorker`.
  const intact = indices(sources).filter(j => !selfAccused(j))
  let sinks = sources & where(count, i => selfAccused(i) && intact.some(j => at(i, j) === 0))
  sources = without(sources, sinks)
  for (let i = 0; i < count; i++) {
    if (!has(sources, i) || selfAccused(i) || merges) continue
    for (let j = 0; j < count; j++) if (at(i, j) !== 0) sinks |= only(j)
  }
  if (sources === NO_CHILDREN) {
    sources = where(count, i => has(members, i) && !isQuorum(accusers[i] as ChildMask))
    if (sources !== NO_CHILDREN) sinks = without(members, sources)
  }
  const splitBrain = sources === NO_CHILDREN
  if (splitBrain) sinks = members
  return {
    sources,
    sinks: sinks & members,
    splitBrain,
    witness: witnesses(kind, logs, matrix, accuses),
    pending: matrix.some(row => row.some(value => value !== 0)),
    dirty: logs.some(log => log !== undefined && log.dirty[kind] !== 0),
  }
}

function witnesses(
  kind: ChangeKind,
  logs: readonly (BrickChangelog | undefined)[],
  matrix: readonly (readonly number[])[],
  accuses: readonly number[],
): number[] {
  const nobodyAccuses = accuses.every(value => value === 0)
  return logs.map((log, i) => {
    const row = matrix[i] ?? []
    const own = row[i] ?? 0
    // A delayed post-op leaves -1 on a file that rebalance has recreated since the pre-op.
    let witness = Math.abs(log?.dirty[kind] ?? 0)
    if (own === 0) return witness
    for (const [j, value] of row.entries()) if (j !== i) witness += value
    if (nobodyAccuses || (accuses[i] as number) > 0) witness += own
    return witness
  })
}

/** Replicas that any brick blames. Reads must not use them. */
export function accusedBy(
  kind: ChangeKind,
  logs: readonly (BrickChangelog | undefined)[],
): ChildMask {
  let accused = NO_CHILDREN
  for (const log of logs) {
    if (log === undefined) continue
    for (const [j, value] of pendingOf(log, kind).entries()) if (value !== 0) accused |= only(j)
  }
  return accused
}

export interface QuorumRule {
  /** 0 without client quorum. */
  readonly quorum: number
  hasQuorum(members: ChildMask): boolean
}

/**
 * Replicas whose data is blamed only by bricks which a quorum blames. Blame recorded by a brick that
 * was partitioned from the others, while they continued, is ignored. GlusterFS also counts accusers,
 * but not when the arbiter, which has no data to copy, is unblamed.
 */
export function blamedOnlyByOutvoted(
  rule: QuorumRule,
  logs: readonly (BrickChangelog | undefined)[],
): ChildMask {
  const accusers = (j: number): ChildMask => accusersOf(ChangeKind.DATA, logs, only(j))
  const outvoted = where(logs.length, j => rule.quorum > 0 && rule.hasQuorum(accusers(j)))
  return where(logs.length, j => without(accusers(j) | only(j), outvoted) === only(j))
}

/** The bricks that blame any of `accused`. */
export function accusersOf(
  kind: ChangeKind,
  logs: readonly (BrickChangelog | undefined)[],
  accused: ChildMask,
): ChildMask {
  return where(logs.length, index => (accusedBy(kind, [logs[index]]) & accused) !== NO_CHILDREN)
}

/**
 * Of the unblamed replicas `good`, those that may have lost unsynced writes in a power loss,
 * provided that another replica is dirty and intact. A torn replica that is not dirty counts too:
 * it may have lost its dirty counter as well.
 */
export function tornAmong(
  good: ChildMask,
  logs: readonly (BrickChangelog | undefined)[],
): ChildMask {
  const torn = good & where(logs.length, index => logs[index]?.torn === true)
  if (torn === NO_CHILDREN) return NO_CHILDREN
  const dirty = where(logs.length, index => (logs[index]?.dirty[ChangeKind.DATA] ?? 0) > 0)
  return without(good & dirty, torn) === NO_CHILDREN ? NO_CHILDREN : torn
}

/** The bricks that returned a changelog. */
export function reporters(logs: readonly (BrickChangelog | undefined)[]): ChildMask {
  return where(logs.length, index => logs[index] !== undefined)
}

/**
 * True if some bricks returned a changelog, and all of `members` among them are blamed for `kind`.
 */
export function noneGood(
  kind: ChangeKind,
  logs: readonly (BrickChangelog | undefined)[],
  members: ChildMask,
): boolean {
  const told = reporters(logs)
  return told !== NO_CHILDREN && without(told & members, accusedBy(kind, logs)) === NO_CHILDREN
}

/** The smallest majority of `count` replicas. */
export function majority(count: number): number {
  return Math.floor(count / 2) + 1
}
