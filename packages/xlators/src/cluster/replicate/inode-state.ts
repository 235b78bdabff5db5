/**
 * An inode's readable replicas, derived from the changelogs that lookups return. Valid until a
 * brick goes up or down.
 */

import type { Iatt } from '@ashlar/core'
import {
  type BrickChangelog,
  ChangeKind,
  type ChildMask,
  first,
  groupBy,
  has,
  indices,
  isClean,
  judgeReplicas,
  majority,
  NO_CHILDREN,
  only,
  type ReplicaRule,
  size,
  where,
  without,
} from '@ashlar/formats'
import { withLikeliestLinks } from '../shared/link-changes.ts'

export interface InodeState {
  /** Replicas with good data (of a directory: entries). Never an arbiter. */
  readonly data: ChildMask
  /** Replicas with good metadata. */
  readonly metadata: ChildMask
  /** Replicas that are blamed for data or entries; may include an arbiter. */
  readonly accused: ChildMask
  /** Replicas that are blamed for metadata; may include an arbiter. */
  readonly accusedMetadata: ChildMask
  /** Metadata split-brain: every replica's metadata is blamed, so the permissions are unknown. */
  readonly disputed: boolean
  /** The winner of a split-brain by favorite-child-policy. Reads use it until the heal. */
  readonly favorite?: number | undefined
  /** No replica is good, but one that its brick has failed to inspect may be. */
  readonly hasUnread?: boolean | undefined
  /** A replica had lost its last name. */
  readonly isNameless?: boolean | undefined
  /** `ReplicaSet.generation` at the time of the lookup. */
  readonly generation: number
  /** `InSyncCheck.epoch` at the time of the lookup. */
  readonly epoch: number
  /** The time of the lookup, by the monotonic clock. */
  readonly cachedAt: number
}

/** The parts of one brick's lookup reply that show whether its replica is good. */
export interface ReplicaReply {
  readonly stat: Iatt
  readonly changelog: BrickChangelog
  /** The brick's bit-rot scrubber has marked the replica as bad. */
  readonly bad: boolean
  /** A client holds an inodelk: sizes may differ because a write is in flight. */
  readonly locked: boolean
}

/** The result of `interpret`. */
export interface Interpretation {
  readonly data: ChildMask
  readonly metadata: ChildMask
  readonly accused: ChildMask
  readonly accusedMetadata: ChildMask
  readonly disputed: boolean
  /** As in `InodeState`. */
  readonly favorite?: number | undefined
  readonly hasUnread?: boolean | undefined
  readonly isNameless?: boolean | undefined
  /** A heal is needed: some pending or dirty counter is not zero. */
  readonly needsHeal: boolean
}

/** Finds the good replicas from a lookup on all bricks that are up. `answers` is by child. */
export function interpret(
  rule: ReplicaRule,
  answers: readonly (ReplicaReply | undefined)[],
): Interpretation {
  const logs = answers.map(answer => answer?.changelog)
  const directory = answers.some(answer => answer?.stat.isDirectory === true)
  const content = judgeReplicas(rule, directory ? ChangeKind.ENTRY : ChangeKind.DATA, logs)
  const attributes = judgeReplicas(rule, ChangeKind.METADATA, logs)
  const sound = where(answers.length, index => answers[index]?.bad === false)
  let data = content.readable & sound
  if (!directory) data = without(data, leftOut(answers, data) | wrongSize(answers, data))
  // Rot affects only the data. `rm` needs the attributes of a file that has no intact replica.
  const allRotten = indices(sound).every(index => index === rule.arbiter)
  let metadata = attributes.readable & (allRotten ? content.current : sound)
  if (!directory) {
    const statOf = (index: number): Iatt => (answers[index] as ReplicaReply).stat
    metadata = metadata & withLikeliestLinks(attributes.current, statOf) || metadata
  }
  return {
    data,
    metadata,
    accused: content.stale,
    accusedMetadata: attributes.stale,
    disputed: sound !== NO_CHILDREN && (attributes.current & sound) === NO_CHILDREN,
    isNameless: answers.some(answer => hasNoName(answer?.stat)),
    needsHeal: logs.some(log => log !== undefined && !isClean(log)),
  }
}

export function hasNoName(stat: Iatt | undefined): boolean {
  return stat?.isRegular === true && stat.nlink === 0
}

/**
 * Replicas without a lock while others are locked and dirty. Such a brick has reconnected and may
 * have lost unsynced writes, for which the writer has not blamed it yet. If its lock request is
 * merely still in flight, excluding it from reads does no harm.
 */
function leftOut(answers: readonly (ReplicaReply | undefined)[], good: ChildMask): ChildMask {
  const isWritten = answers.some(
    answer => answer?.locked === true && answer.changelog.dirty[ChangeKind.DATA] !== 0,
  )
  if (!isWritten) return NO_CHILDREN
  const unlocked = where(answers.length, index => answers[index]?.locked === false)
  return without(good, unlocked) === NO_CHILDREN ? NO_CHILDREN : unlocked
}

/**
 * The members that share the size of a majority of the set, if there is one. Empty replicas outvote
 * no data: a file system leaves such files after a crash.
 */
export function sizeMajority(
  count: number,
  members: ChildMask,
  sizeOf: (index: number) => number,
): ChildMask {
  const [equal = NO_CHILDREN] = groupBy(members, sizeOf)
  return size(equal) >= majority(count) && sizeOf(first(equal)) > 0 ? equal : NO_CHILDREN
}

/** As in a heal, the majority decides between sizes that no changelog explains. */
function wrongSize(answers: readonly (ReplicaReply | undefined)[], good: ChildMask): ChildMask {
  const shorter = tooShort(answers, good)
  if (shorter === NO_CHILDREN || answers.some(each => each && !isClean(each.changelog)))
    return shorter
  const equal = sizeMajority(answers.length, good, index => answers[index]?.stat.size ?? 0)
  return equal === NO_CHILDREN ? shorter : without(good, equal)
}

/**
 * Good replicas that are shorter than the longest one, unless a write is in progress. They are not
 * known to be stale, but reading the longest is safe either way.
 */
function tooShort(answers: readonly (ReplicaReply | undefined)[], good: ChildMask): ChildMask {
  let longest = -1
  let shorter = NO_CHILDREN
  for (const [index, answer] of answers.entries()) {
    if (answer === undefined || !has(good, index) || !answer.stat.isRegular) continue
    if (answer.locked) return NO_CHILDREN
    if (answer.stat.size > longest) longest = answer.stat.size
  }
  for (const [index, answer] of answers.entries()) {
    if (answer === undefined || !has(good, index) || !answer.stat.isRegular) continue
    if (answer.stat.size < longest) shorter |= only(index)
  }
  return shorter
}
