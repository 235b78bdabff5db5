/**
 * Chooses the heal source and the sinks of a data heal from the replicas and their changelogs.
 * Pure.
 * Source: xlators/cluster/afr/src/afr-self-heal-data.c.
 */

import { Errno } from '@ashlar/core'
import {
  accusersOf,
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
import { sizeMajority } from '../inode-state.ts'
import type { Direction } from '../direction.ts'
import type { ReplicaSet } from '../replica-set.ts'
import { type Replicas, directionOf, logsOf, marked, present, statOf } from './replicas.ts'
import { type Unhealed, unhealed } from './job.ts'
import { lacksSource } from './partial.ts'
import { chooseWinner, ctimeOf, greatest, mtimeOf, Refusal, sizeOf } from './split-brain.ts'

export interface Plan {
  /** Index of the heal source. */
  readonly source: number
  readonly sinks: ChildMask
}

export const NO_INTACT_SOURCE: Unhealed = unhealed(
  Errno.EIO,
  'the only current replica does not match its signature',
)

/**
 * Plans a data heal; there may be no sinks. Requires a replica from each brick of the heal.
 * `damaged`: the replicas that have failed their signatures.
 */
export function planData(
  set: ReplicaSet,
  replicas: Replicas,
  resolution: Resolution | undefined,
  damaged: ChildMask = marked(replicas),
): Plan | Unhealed {
  const plan = planByChangelogs(set, replicas, resolution, damaged)
  if ('kind' in plan || !has(damaged, plan.source)) return plan
  // The heal would truncate the sinks to the damaged size before its first read fails.
  return (plan.sinks & set.dataBricks) === NO_CHILDREN ? plan : NO_INTACT_SOURCE
}

/**
 * The sinks that may hold the right data: no other brick blames them, and no interrupted write
 * explains the difference. On replica 2, only GlusterFS before 3.6 lets a replica blame itself.
 */
export function unblamedSinks(set: ReplicaSet, replicas: Replicas, plan: Plan): ChildMask {
  if (isInterrupted(replicas)) return NO_CHILDREN
  const logs = logsOf(replicas)
  return where(replicas.length, index => {
    if (!has(plan.sinks & set.dataBricks, index)) return false
    const { size } = statOf(replicas, index)
    const accusers = accusersOf(ChangeKind.DATA, logs, only(index))
    if (accusers === NO_CHILDREN) return size !== statOf(replicas, plan.source).size
    return accusers === only(index) && set.count === 2
  })
}

/** A change of data may have reached only some of the replicas. */
export function isInterrupted(replicas: Replicas): boolean {
  return logsOf(replicas).some(
    log => log && (log.torn === true || log.dirty[ChangeKind.DATA] !== 0),
  )
}

/** If only the arbiter is unblamed, every replica may lack writes. Only an operator who names one can accept that. */
export function needsChoice(direction: Direction, resolution: Resolution | undefined): boolean {
  return (
    direction.splitBrain ||
    (resolution?.policy === 'source-brick' && direction.contentSources === NO_CHILDREN)
  )
}

function planByChangelogs(
  set: ReplicaSet,
  replicas: Replicas,
  resolution: Resolution | undefined,
  damaged: ChildMask,
): Plan | Unhealed {
  const waiting = lacksSource(set, replicas, ChangeKind.DATA)
  if (waiting !== undefined) return waiting
  const members = present(replicas)
  const data = members & set.dataBricks
  const direction = directionOf(set, replicas, ChangeKind.DATA)
  if (needsChoice(direction, resolution)) return planSplit(set, replicas, data, resolution)
  if (resolution !== undefined) return unhealed(Errno.EINVAL, Refusal.NOT_SPLIT)
  if (direction.contentSources === NO_CHILDREN) return arbiterOnly(set, replicas, direction.sinks)
  const current = confirmed(replicas, direction.contentSources, direction.sinks)
  const candidates = without(current, damaged) || current
  const sources = settleSources(replicas, candidates, direction.witness)
  // Unless it may have missed a write, a damaged replica waits for a repair that verifies its source.
  const spared = where(
    replicas.length,
    index => has(without(current, candidates), index) && (direction.witness[index] ?? 0) === 0,
  )
  // An arbiter has no data that could differ. If it is dirty it becomes a sink, which clears that.
  const arbiter = where(
    replicas.length,
    index =>
      has(direction.sources & ~set.dataBricks, index) && (direction.witness[index] ?? 0) === 0,
  )
  return { source: choose(replicas, sources), sinks: without(members, sources | arbiter | spared) }
}

/**
 * Leaves out a source that neither blames a sink nor has the mtime of a source that does. A partial
 * heal may have filled it from that sink, while the only brick that blamed the sink was down.
 */
function confirmed(replicas: Replicas, sources: ChildMask, sinks: ChildMask): ChildMask {
  const accusers = sources & accusersOf(ChangeKind.DATA, logsOf(replicas), sinks)
  if (accusers === NO_CHILDREN) return sources
  const times = new Set(indices(accusers).map(index => mtimeOf(statOf(replicas, index))))
  return where(
    replicas.length,
    index => has(sources, index) && times.has(mtimeOf(statOf(replicas, index))),
  )
}

function planSplit(
  set: ReplicaSet,
  replicas: Replicas,
  candidates: ChildMask,
  resolution: Resolution | undefined,
): Plan | Unhealed {
  const members = present(replicas)
  const empty = indices(candidates).every(index => statOf(replicas, index).size === 0)
  const winner = empty
    ? first(candidates)
    : chooseWinner(set, { kind: ChangeKind.DATA, replicas, candidates, resolution })
  if (typeof winner !== 'number') return winner
  return { source: winner, sinks: without(members, only(winner)) }
}

/** Only the arbiter is unblamed, and it has no data to copy. */
function arbiterOnly(set: ReplicaSet, replicas: Replicas, sinks: ChildMask): Plan | Unhealed {
  const members = present(replicas)
  const empty = indices(members).every(index => statOf(replicas, index).size === 0)
  if (empty) return { source: set.arbiter, sinks }
  return unhealed(Errno.EIO, 'only the arbiter is up to date: no brick has the data', false)
}

/**
 * Breaks the tie between sources whose data may differ (by size, or after a fop with an unknown
 * outcome). Without such a fop, the size of a majority wins. Otherwise the largest replica does,
 * then the highest witness count, then the newest ctime.
 */
export function settleSources(
  replicas: Replicas,
  sources: ChildMask,
  witness: readonly number[],
): ChildMask {
  const positions = indices(sources)
  const sizes = new Set(positions.map(index => statOf(replicas, index).size))
  const witnessed = positions.some(index => (witness[index] ?? 0) > 0)
  if (sizes.size <= 1 && !witnessed) return sources
  const equal = sizeMajority(replicas.length, sources, index => statOf(replicas, index).size)
  if (equal !== NO_CHILDREN && !witnessed) return equal
  const largest = greatest(replicas, sources, sizeOf)
  const most = Math.max(...indices(largest).map(index => witness[index] ?? 0))
  const seen = where(
    replicas.length,
    index => has(largest, index) && (witness[index] ?? 0) === most,
  )
  return only(first(greatest(replicas, seen, ctimeOf)))
}

/** Picks the heal source by gfid, to spread the reads. */
function choose(replicas: Replicas, sources: ChildMask): number {
  const positions = indices(sources)
  const { gfid } = statOf(replicas, positions[0] as number)
  return positions[gfid.charCodeAt(15) % positions.length] as number
}
