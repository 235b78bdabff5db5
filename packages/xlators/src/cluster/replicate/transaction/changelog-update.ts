/**
 * The changelog updates of transactions (pre-op, blame, post-op), as xattrops.
 */

import {
  type Ctx,
  Dict,
  encodeMissedRange,
  type Fd,
  type Loc,
  type MissedRange,
  type Reply,
  type Step,
  Xattrop,
} from '@ashlar/core'
import {
  addCounters,
  type BrickChangelog,
  type ChildMask,
  type Counters,
  encodeCounters,
  indices,
  isZero,
  NO_CHILDREN,
  ZERO_COUNTERS,
} from '@ashlar/formats'
import type { ReplicaSet } from '../replica-set.ts'

const ENTRY_CREATE = 'glusterfs.xattrop-entry-create'
const ENTRY_DELETE = 'glusterfs.xattrop-entry-delete'

/** An addition to the changelog of one inode. */
export interface ChangelogUpdate {
  readonly loc: Loc
  /** An open fd, through which even an unlinked file is reachable. */
  readonly fd?: Fd | undefined
  /** The bricks whose pending counters change, and the amount, which is negative for a rollback. */
  readonly blamed: ChildMask
  readonly blame: Counters
  readonly dirty: Counters
  /**
   * Adds zero to the other pending keys, so that the reply has the whole changelog. A rollback
   * needs it too: a brick removes an inode from its heal index when all counters in one request are
   * zero.
   */
  readonly readsAll?: boolean
  /** The bytes of a change that the blamed bricks have just failed. */
  readonly missed?: MissedRange | undefined
  /** With granular entry heal: the name to add to the index, or to remove from it. */
  readonly name?: { readonly value: string; readonly pending: boolean } | undefined
}

/** The update as a step that runs as `ctx`; undefined when there is nothing to write. */
export function changelogStep(
  set: ReplicaSet,
  ctx: Ctx,
  update: ChangelogUpdate,
): Step | undefined {
  const dict = new Dict()
  if (update.blamed !== NO_CHILDREN && !isZero(update.blame)) {
    for (const index of indices(update.blamed)) {
      dict.setBytes(set.pendingKeys[index] as string, encodeCounters(update.blame))
    }
  }
  if (!isZero(update.dirty)) dict.setBytes(set.dirtyKey, encodeCounters(update.dirty))
  if (update.readsAll === true) {
    for (const key of set.pendingKeys) {
      if (!dict.has(key)) dict.setBytes(key, encodeCounters(ZERO_COUNTERS))
    }
  }
  if (dict.size === 0) return undefined
  const xdata =
    update.name === undefined || !set.options['granular-entry-heal']
      ? update.missed && encodeMissedRange(update.missed)
      : new Dict().setString(update.name.pending ? ENTRY_CREATE : ENTRY_DELETE, update.name.value)
  const { fd } = update
  if (fd !== undefined) {
    return { fop: 'fxattrop', ctx, args: { fd, op: Xattrop.ADD_ARRAY, dict, xdata } }
  }
  return { fop: 'xattrop', ctx, args: { loc: update.loc, op: Xattrop.ADD_ARRAY, dict, xdata } }
}

/** The changelogs, by child, that the xattrop at position `step` of a compound returned. */
export function changelogsOf(
  set: ReplicaSet,
  answers: readonly (Reply<'compound'> | undefined)[],
  step = 0,
): (BrickChangelog | undefined)[] {
  return answers.map(answer => {
    const preOp = answer?.ok === true ? (answer.replies[step] as Reply<'xattrop'>) : undefined
    return preOp?.ok === true ? set.changelog(preOp.dict) : undefined
  })
}

/** The steps of several updates, without those that write nothing. */
export function changelogSteps(
  set: ReplicaSet,
  ctx: Ctx,
  updates: readonly ChangelogUpdate[],
): Step[] {
  return updates
    .map(update => changelogStep(set, ctx, update))
    .filter((step): step is Step => step !== undefined)
}

/**
 * The counters that blame a brick which lacks a new inode: metadata, plus data for a file or
 * entries for a directory. With granular entry heal a directory also gets the data counter, which
 * requests a full entry heal.
 */
export function newObjectBlame(set: ReplicaSet, kind: 'file' | 'directory' | 'other'): Counters {
  const attributes: Counters = [0, 1, 0]
  if (kind === 'file') return addCounters(attributes, [1, 0, 0])
  if (kind === 'other') return attributes
  const whole: Counters = set.options['granular-entry-heal'] ? [1, 0, 0] : ZERO_COUNTERS
  return addCounters(addCounters(attributes, [0, 0, 1]), whole)
}
