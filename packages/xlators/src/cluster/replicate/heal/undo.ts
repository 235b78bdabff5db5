/**
 * Undo-pending: clears the changelog after a heal. It subtracts the values that were read under the
 * lock, so that blame which clients have added since is preserved.
 * Source: xlators/cluster/afr/src/afr-self-heal-common.c (`afr_selfheal_undo_pending`).
 */

import { Dict, inodeLoc, type Inode, type Step, Xattrop } from '@ashlar/core'
import { ChangeKind, type Counters, countersOf, encodeCounters } from '../../../afr-changelog.ts'
import { type ChildMask, has } from '../../shared/child-mask.ts'
import type { ReplicaSet } from '../replica-set.ts'
import { type Replicas, isReplica } from './replicas.ts'

export interface UndoPending {
  readonly kind: ChangeKind
  /** As they were read under the lock. */
  readonly replicas: Replicas
  readonly sinks: ChildMask
  /** Sinks of which the heal has succeeded. */
  readonly healed: ChildMask
  /** A full entry heal: the data counter that requested it is cleared too. */
  readonly full?: boolean
}

/** The amounts that brick `index` adds to its counters, by key. Pure. */
export function undoCounters(set: ReplicaSet, undone: UndoPending, index: number): Dict {
  const { replicas, kind, sinks, healed, full = false } = undone
  const replica = replicas[index]
  const log = isReplica(replica) ? replica.log : undefined
  const dict = new Dict()
  const unhealed = (j: number): boolean => has(sinks, j) && !has(healed, j)
  for (const [j, key] of set.pendingKeys.entries()) {
    const found = log?.pending[j]
    const change = (at: ChangeKind): number => (unhealed(j) ? 1 : -(found?.[at] ?? 0))
    dict.setBytes(key, encodeCounters(pick(kind, change(kind), full ? change(ChangeKind.DATA) : 0)))
  }
  const dirty = unhealed(index) ? 0 : -(log?.dirty[kind] ?? 0)
  const dirtyData = full && !unhealed(index) ? -(log?.dirty[ChangeKind.DATA] ?? 0) : 0
  return dict.setBytes(set.dirtyKey, encodeCounters(pick(kind, dirty, dirtyData)))
}

function pick(kind: ChangeKind, amount: number, data: number): Counters {
  const counters = countersOf(kind, amount)
  return kind === ChangeKind.ENTRY ? [data, counters[1], counters[2]] : counters
}

/** The xattrop that clears the healed counters on brick `index`. */
export function undoStep(
  set: ReplicaSet,
  inode: Inode,
  undone: UndoPending,
  index: number,
  xdata?: Dict,
): Step {
  const dict = undoCounters(set, undone, index)
  return {
    fop: 'xattrop',
    args: { loc: inodeLoc(inode), op: Xattrop.ADD_ARRAY, dict, xdata },
  }
}

/**
 * An xattrop that adds zero, which removes a clean inode from the index. `xdata` requests xattrs.
 */
export function touchCounters(set: ReplicaSet, inode: Inode, xdata?: Dict): Step {
  const zero = encodeCounters([0, 0, 0])
  const dict = new Dict().setBytes(set.dirtyKey, zero)
  for (const key of set.pendingKeys) dict.setBytes(key, zero)
  return { fop: 'xattrop', args: { loc: inodeLoc(inode), op: Xattrop.ADD_ARRAY, dict, xdata } }
}

/** Blames bricks on `inode`: `counters` are added for each of `accused`. */
export function blameStep(
  set: ReplicaSet,
  inode: Inode,
  accused: ChildMask,
  counters: Counters,
): Step {
  const dict = new Dict()
  for (const [j, key] of set.pendingKeys.entries()) {
    if (has(accused, j)) dict.setBytes(key, encodeCounters(counters))
  }
  return { fop: 'xattrop', args: { loc: inodeLoc(inode), op: Xattrop.ADD_ARRAY, dict } }
}
