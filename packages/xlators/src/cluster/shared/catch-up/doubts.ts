/** Decides from the bricks' standings which bricks must be compared, and which of two is trusted. Pure. */

import { assert } from '@ashlar/core'
import { type ChildMask, has, indices, NO_CHILDREN, only, where, without } from '@ashlar/formats'

export interface BrickStanding {
  /** The bricks whose changes this one may have lost, and with which it has not been compared. */
  readonly behind: ChildMask
  /** The bricks without which this one has lately changed or synced something. */
  readonly outlived: ChildMask
}

/** A brick that may have lost changes, and the connected bricks with which it must be compared. */
export interface Doubt {
  readonly brick: number
  /** They have kept the changes that `brick` may have lost. */
  readonly witnesses: ChildMask
  /** The witnesses that have changed or synced something without `brick`. */
  readonly survivors: ChildMask
  /** They have lost their caches too, so that neither side may overrule the other. */
  readonly equals: ChildMask
}

/** `standings` is by child, and has an entry for each of `members`. */
export function doubtOf(
  brick: number,
  standings: readonly (BrickStanding | undefined)[],
  members: ChildMask,
): Doubt {
  const own = standings[brick]
  assert(own !== undefined, 'a doubted brick has reported its standing')
  const peers = without(own.behind & members, only(brick))
  const witnesses = where(standings.length, index => {
    const other = standings[index]
    if (other === undefined || !has(peers, index)) return false
    return !has(other.behind, brick) || (has(other.outlived, brick) && !has(own.outlived, index))
  })
  const survivors =
    witnesses & where(standings.length, index => has(standings[index]?.outlived ?? 0, brick))
  return { brick, witnesses, survivors, equals: without(peers, witnesses) }
}

/** Those of `waiting` that may serve beside `up`: a brick and its witness may not. Witnesses go first. */
export function admissible(doubts: readonly Doubt[], up: ChildMask, waiting: ChildMask): ChildMask {
  const rank = (index: number): number =>
    indices(doubts.find(({ brick }) => brick === index)?.witnesses ?? 0).length
  let serving = up
  for (const index of indices(waiting).sort((one, other) => rank(one) - rank(other))) {
    const conflicts = doubts.some(({ brick, witnesses }) =>
      brick === index ? (witnesses & serving) !== 0 : has(serving, brick) && has(witnesses, index),
    )
    if (!conflicts) serving |= only(index)
  }
  return without(serving, up)
}

export function bricksOf(doubts: readonly Doubt[]): ChildMask {
  return doubts.reduce((bricks, { brick }) => bricks | only(brick), NO_CHILDREN)
}
