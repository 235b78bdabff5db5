/**
 * Undo-pending: clears the changelog after a heal. It subtracts the values that were read under the
 * lock, so that blame which clients have added since is preserved. So is the blame of bricks that
 * took no part in the heal.
 * Source: xlators/cluster/afr/src/afr-self-heal-common.c (`afr_selfheal_undo_pending`).
 */

import {
  Dict,
  errnoText,
  type Failure,
  inodeLoc,
  type Inode,
  type Step,
  Xattrop,
} from '@ashlar/core'
import {
  ChangeKind,
  type ChildMask,
  type Counters,
  countersOf,
  encodeCounters,
  has,
  KEEPS_RECORD,
  NO_CHILDREN,
  only,
  where,
} from '@ashlar/formats'
import { syncInode } from '../../shared/heal/sync.ts'
import { failuresIn } from '../../shared/replies.ts'
import type { ReplicaSet } from '../replica-set.ts'
import { type HealJob, type Unhealed, unhealed } from './job.ts'
import { type Replicas, isReplica, logsOf } from './replicas.ts'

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
  const isUnhealed = (j: number): boolean => has(sinks, j) && !has(healed, j)
  for (const [j, key] of set.pendingKeys.entries()) {
    const found = isReplica(replicas[j]) ? log?.pending[j] : undefined
    const change = (at: ChangeKind): number => (isUnhealed(j) ? 1 : -(found?.[at] ?? 0))
    dict.setBytes(key, encodeCounters(pick(kind, change(kind), full ? change(ChangeKind.DATA) : 0)))
  }
  const dirty = isUnhealed(index) ? 0 : -(log?.dirty[kind] ?? 0)
  const dirtyData = full && !isUnhealed(index) ? -(log?.dirty[ChangeKind.DATA] ?? 0) : 0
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
  xdata?: Dict,
): Step {
  const dict = new Dict()
  for (const [j, key] of set.pendingKeys.entries()) {
    if (has(accused, j)) dict.setBytes(key, encodeCounters(counters))
  }
  return { fop: 'xattrop', args: { loc: inodeLoc(inode), op: Xattrop.ADD_ARRAY, dict, xdata } }
}

/** Evaluates the syncs of a heal. After a failure the changelog must stay. */
export function syncFailure(
  job: HealJob,
  replies: readonly ({ readonly ok: true } | Failure | undefined)[],
): Unhealed | undefined {
  const [failed] = failuresIn(replies)
  if (failed === undefined) return undefined
  const brick = job.brick(replies.indexOf(failed))
  return unhealed(failed.errno, `${brick} failed to sync: ${errnoText(failed.errno)}`)
}

/**
 * Has each of the bricks `on` blame `absent` for `kind`, unless it does already. This must be
 * on the disks before the changelog is cleared.
 */
export async function blameAbsent(
  job: HealJob,
  replicas: Replicas,
  kind: ChangeKind,
  { absent, on }: { readonly absent: ChildMask; readonly on: ChildMask },
): Promise<Unhealed | undefined> {
  if (absent === NO_CHILDREN) return undefined
  const { set, ctx, inode } = job
  // The granular entry index lacks the names that the absent bricks missed: request a full heal.
  const counters = pick(kind, 1, set.options['granular-entry-heal'] ? 1 : 0)
  const logs = logsOf(replicas)
  const xdata = new Dict().setInt(KEEPS_RECORD, 1)
  const failures = await set.onAll(on, async (child, index) => {
    const lacks = (j: number): boolean =>
      counters.some((value, at) => value !== 0 && (logs[index]?.pending[j]?.[at] ?? 0) === 0)
    const accused = absent & where(set.count, lacks)
    if (accused === NO_CHILDREN) return undefined
    const reply = await child.compound(ctx, {
      steps: [blameStep(set, inode, accused, counters, xdata)],
    })
    const last = reply.ok ? reply.replies.at(-1) : reply
    if (last === undefined || last.ok)
      return syncFailure(job, await syncInode(set, only(index), inode))
    const reason = `${child.name} failed to update the changelog: ${errnoText(last.errno)}`
    return unhealed(last.errno, reason)
  })
  return failures.find(each => each !== undefined)
}
