/** The `Redundancy` of a disperse set. */

import { type LookupReply, S_IFDIR } from '@ashlar/core'
import {
  BAD_INODE,
  type ChildMask,
  decodeState,
  fragmentBytes,
  groupBy,
  has,
  isZeroPair,
  NO_CHILDREN,
  only,
  requestState,
  resolveFragments,
  size,
  where,
  without,
  ZERO_PAIR,
} from '@ashlar/formats'
import type { Redundancy } from '../../shared/heal/redundancy.ts'
import { failuresIn } from '../../shared/replies.ts'
import { decodeVerified } from '../code/verify.ts'
import type { DisperseSet } from '../disperse-set.ts'
import { healInode } from './inode.ts'
import { NameHealer } from './name.ts'
import { locked } from './outcome.ts'

/** A dirty mark of 1 would pass for a change in progress. One on data would make every read suspect. */
const LASTING_MARK = [0, 2] as const

export function disperseRedundancy(set: DisperseSet): Redundancy {
  /** The members whose fragments have the length that the file's size requires. */
  function complete(
    lengthOf: (index: number) => number | undefined,
    members: ChildMask,
    replies: readonly LookupReply[] | undefined,
  ): ChildMask {
    if (groupBy(members, lengthOf)[0] === members) return members
    if (replies === undefined) return NO_CHILDREN
    const expected = fragmentBytes(set, decodeState(replies[0]?.xdata).size)
    return members & where(set.count, index => lengthOf(index) === expected)
  }

  return {
    set,
    coded: true,
    dataBricks: set.all,
    majority: set.dataCount,
    sources: set.dataCount,
    request: () => requestState(),
    standing(replies) {
      const states = replies.map(({ xdata }) => decodeState(xdata))
      if (states.some(({ dirty }) => !isZeroPair(dirty))) return 'pending'
      return without(set.all, resolveFragments(set, states)?.good ?? NO_CHILDREN)
    },
    outliers(windows, members, replies) {
      const readable = where(set.count, index => typeof windows[index]?.digest === 'string')
      const usable = readable & complete(index => windows[index]?.size, members, replies)
      if (size(usable) < set.dataCount) return undefined
      const folds = windows.map((window, index) =>
        has(usable, index) ? Buffer.from(window?.digest as string, 'base64') : undefined,
      )
      const differing = decodeVerified(set.codec, folds, Buffer.allocUnsafe(set.stripeBytes))
      return differing?.reduce((all, index) => all | only(index), without(members, usable))
    },
    lacksIntactSource(replies) {
      const states = replies.map(({ xdata }) => decodeState(xdata))
      const good = resolveFragments(set, states)?.good ?? set.all
      const marked = where(set.count, index => replies[index]?.xdata?.has(BAD_INODE) === true)
      return size(without(good, marked)) < set.dataCount
    },
    // Self-heal compares attributes by itself, and takes the most common ones.
    async blame(ctx, inode, aspect, bricks) {
      const rebuilt = aspect === 'data' ? bricks : NO_CHILDREN
      const flagged = await set.addTo(rebuilt, ctx, inode, () => ({
        version: ZERO_PAIR,
        healing: 1,
      }))
      const failed = failuresIn(flagged)[0]
      if (failed !== undefined) return failed
      return failuresIn(await set.addTo(set.all, ctx, inode, () => ({ dirty: LASTING_MARK })))[0]
    },
    async heal(gfid) {
      const outcome = await healInode(set, gfid, { thorough: false, stopped: () => false })
      if (outcome.kind === 'busy') return 'another process is changing or healing it'
      return outcome.kind === 'failed' ? outcome.reason : undefined
    },
    async healName(directory, name) {
      const failed = await set.withInode(directory, S_IFDIR, inode =>
        locked(set, inode, lock => new NameHealer(set).heal(lock, name)),
      )
      return failed?.reason
    },
  }
}
