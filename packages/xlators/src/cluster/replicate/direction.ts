/**
 * Heal direction: the verdict on an inode's replicas, with the counters that break a tie between
 * sources. Pure; direction.test.ts has a table of cases.
 * Source: xlators/cluster/afr/src/afr-self-heal-common.c (`afr_selfheal_find_direction`).
 */

import {
  type BrickChangelog,
  blamedBy,
  type ChangeKind,
  type Changelogs,
  type ChildMask,
  has,
  judgeReplicas,
  NO_CHILDREN,
  pendingOf,
  type ReplicaRule,
  type ReplicaVerdict,
  reporters,
  without,
} from '@ashlar/formats'

export interface Direction extends ReplicaVerdict {
  /** Heal sinks: replicas that are known to lack changes which a source has. */
  readonly sinks: ChildMask
  /** There is no source, and none may be guessed. */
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

export function findDirection(rule: ReplicaRule, kind: ChangeKind, logs: Changelogs): Direction {
  const verdict = judgeReplicas(rule, kind, logs)
  const { sources, unfilled, overruled } = verdict
  const others = without(reporters(logs), sources)
  const blamed = blamedBy(kind, logs)
  const ofSources = logs.map((log, index) => (has(sources, index) ? log : undefined))
  // Beside a source that no brick blames, replicas that only blame each other may be ahead of it.
  const undisputed = without(sources, blamed) !== NO_CHILDREN
  return {
    ...verdict,
    sinks: undisputed ? others & (blamedBy(kind, ofSources) | unfilled | overruled) : others,
    splitBrain: sources === NO_CHILDREN,
    witness: witnesses(kind, logs),
    pending: blamed !== NO_CHILDREN,
    dirty: logs.some(log => log !== undefined && log.dirty[kind] !== 0),
  }
}

function witnesses(kind: ChangeKind, logs: Changelogs): number[] {
  const rowOf = (log: BrickChangelog | undefined): number[] => (log ? pendingOf(log, kind) : [])
  const accuses = logs.map((log, i) => rowOf(log).some((value, j) => j !== i && value !== 0))
  return logs.map((log, i) => {
    const row = rowOf(log)
    const own = row[i] ?? 0
    // A delayed post-op leaves -1 on a file that rebalance has recreated since the pre-op.
    let witness = Math.abs(log?.dirty[kind] ?? 0)
    if (own === 0) return witness
    for (const [j, value] of row.entries()) if (j !== i) witness += value
    if (accuses[i] === true || !accuses.includes(true)) witness += own
    return witness
  })
}
