/**
 * Chooses the heal source in a split-brain. It is never guessed: only favorite-child-policy or an
 * administrator's resolution picks one. Pure.
 * Source: xlators/cluster/afr/src/afr-self-heal-common.c.
 */

import { Errno, type Iatt, type Reply } from '@ashlar/core'
import { ChangeKind, type ChildMask, has, indices, where } from '@ashlar/formats'
import type { Resolution } from '../../shared/heal/healer.ts'
import type { ReplicaSet } from '../replica-set.ts'
import {
  brickNames,
  type Replicas,
  directionOf,
  isAbsent,
  isReplica,
  present,
  parseReplica,
  sameIdentity,
  statOf,
} from './replicas.ts'
import { type Unhealed, unhealed } from './job.ts'

export type Policy = 'none' | 'size' | 'ctime' | 'mtime' | 'majority'

/** GlusterFS's texts (afr-self-heal-common.c). */
export const Refusal = {
  NOT_SPLIT: 'File not in split-brain',
  NO_BIGGER: 'No bigger file',
  SAME_MTIME: 'No difference in mtime',
  NEEDS_SOURCE: 'Use source-brick option to heal metadata split-brain',
  TYPES_DIFFER: 'Types differ, use source-brick option',
  NO_SUCH_BRICK: 'Invalid brick name',
  BRICK_DOWN: 'Brick is not up',
  GFID_NEEDS_ALL: 'All the bricks should be up to resolve the gfid split brain',
} as const

/** Replicas that are all blamed, or that have different gfids under one name. */
export interface Rivals {
  /** ENTRY means a gfid split-brain. */
  readonly kind: ChangeKind
  readonly replicas: Replicas
  /** The bricks that may win: the data bricks. */
  readonly candidates: ChildMask
  /** The replicas before the data heal, which makes their times identical. */
  readonly before?: Replicas | undefined
}

export interface Split extends Rivals {
  readonly resolution: Resolution | undefined
}

/** The winner's index, or the reason why there is none. */
export function chooseWinner(set: ReplicaSet, split: Split): number | Unhealed {
  if (split.resolution !== undefined) return byResolution(set, split, split.resolution)
  const winner = byPolicy(split, set.options['favorite-child-policy'] as Policy)
  return winner ?? unhealed(Errno.EIO, splitReason(set, split), true)
}

function splitReason(set: ReplicaSet, { kind, candidates }: Split): string {
  const what =
    kind === ChangeKind.DATA ? 'data' : kind === ChangeKind.METADATA ? 'attributes' : 'entries'
  return `split-brain of ${what}: ${brickNames(set, candidates)} blame each other`
}

function byResolution(set: ReplicaSet, split: Split, resolution: Resolution): number | Unhealed {
  const refuse = (reason: string): Unhealed => unhealed(Errno.EINVAL, reason, true)
  if (resolution.policy === 'source-brick') {
    const index = set.children.findIndex(child => child.name === resolution.brick)
    if (index < 0) return refuse(Refusal.NO_SUCH_BRICK)
    if (isAbsent(split.replicas[index])) return refuse(`${resolution.brick} does not have it`)
    if (!isReplica(split.replicas[index])) return refuse(Refusal.BRICK_DOWN)
    if (!has(split.candidates, index)) return refuse(`${resolution.brick} keeps no data`)
    return index
  }
  if (split.kind === ChangeKind.METADATA) return refuse(Refusal.NEEDS_SOURCE)
  const bySize = resolution.policy === 'bigger-file'
  const winner = onlyGreatest(split, bySize ? sizeOf : mtimeOf)
  return winner ?? refuse(bySize ? Refusal.NO_BIGGER : Refusal.SAME_MTIME)
}

/**
 * The replica that the next heal will choose by favorite-child-policy, from the lookups of all
 * bricks. Undefined if there is no winner or no split-brain, and for a directory, which is merged.
 */
export function favoriteOf(
  set: ReplicaSet,
  replies: readonly (Reply<'lookup'> | undefined)[],
): number | undefined {
  const replicas = replies.map(reply => parseReplica(set, reply))
  if (present(replicas) !== set.all || !sameIdentity(replicas)) return undefined
  const kind = [ChangeKind.DATA, ChangeKind.METADATA].find(
    each => directionOf(set, replicas, each).splitBrain,
  )
  if (kind === undefined) return undefined
  const rivals = { kind, replicas, candidates: set.dataBricks }
  if (isDirectory(rivals)) return undefined
  return byPolicy(rivals, set.options['favorite-child-policy'] as Policy)
}

/** Returns undefined if the policy finds no winner. */
export function byPolicy(rivals: Rivals, policy: Policy): number | undefined {
  switch (policy) {
    case 'none':
      return undefined
    case 'size':
      return isDirectory(rivals) ? undefined : onlyGreatest(rivals, sizeOf)
    case 'mtime':
      return latest(rivals, mtimeOf)
    case 'ctime':
      return latest(rivals, ctimeOf)
    case 'majority':
      return byMajority(rivals)
  }
}

/** The size of a directory says nothing of what is in it. */
function isDirectory({ replicas, candidates }: Rivals): boolean {
  return indices(candidates).some(index => statOf(replicas, index).isDirectory)
}

/** In a tie the first brick wins: a user who sets a policy wants no split-brain to remain. */
function latest({ replicas, before, candidates }: Rivals, time: Measure): number | undefined {
  const now = greatest(replicas, candidates, time)
  const known = before !== undefined && (now & present(before)) === now
  return indices(known ? greatest(before, now, time) : now)[0]
}

/**
 * A replica that agrees with more than half of the bricks: by gfid in a gfid split-brain, which two
 * bricks cannot decide, and otherwise by size and mtime in seconds.
 */
function byMajority({ kind, replicas, candidates }: Rivals): number | undefined {
  const named = kind === ChangeKind.ENTRY
  if (named && replicas.length === 2) return undefined
  const likeness = (index: number): string => {
    const { gfid, size: bytes, mtime } = statOf(replicas, index)
    return named ? gfid : `${bytes} ${mtime}`
  }
  const all = indices(present(replicas))
  return indices(candidates).find(index => {
    const same = all.filter(other => likeness(other) === likeness(index))
    return same.length * 2 > replicas.length
  })
}

export type Measure = (stat: Iatt) => bigint

export const sizeOf: Measure = stat => BigInt(stat.size)
export const mtimeOf: Measure = stat => BigInt(stat.mtime) * 1_000_000_000n + BigInt(stat.mtimeNsec)
export const ctimeOf: Measure = stat => BigInt(stat.ctime) * 1_000_000_000n + BigInt(stat.ctimeNsec)

/** The bricks of `among` with the greatest measure. */
export function greatest(replicas: Replicas, among: ChildMask, measure: Measure): ChildMask {
  const measures = new Map(indices(among).map(index => [index, measure(statOf(replicas, index))]))
  const most = [...measures.values()].reduce((a, b) => (a > b ? a : b), 0n)
  return where(replicas.length, index => has(among, index) && measures.get(index) === most)
}

/** The one brick with the greatest measure; undefined in a tie. */
function onlyGreatest({ replicas, candidates }: Rivals, measure: Measure): number | undefined {
  const [winner, ...others] = indices(greatest(replicas, candidates, measure))
  return others.length > 0 ? undefined : winner
}
