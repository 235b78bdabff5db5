/** What deleting snapshots would free: the figures of `snapshot status volume`, and the advice of health. It does no I/O. */

import type { HeldSpan } from '@ashlar/brick'
import type { Capacity } from '@ashlar/contract'

/** Deleting snapshots is not advised for less than this share of the file system. */
const HELPFUL_SHARE = 0.02
/** If no deletion ends the warning, the advice frees at least this share of what all snapshots hold. */
const MOST = 0.9

/** For each of `count` snapshots: the bytes that deleting it and all older ones would free. */
export function freedUpTo(spans: readonly HeldSpan[], count: number, from = 0): number[] {
  const freed = Array<number>(count).fill(0)
  for (const { first, last, bytes } of spans)
    if (first >= from) freed[last] = (freed[last] ?? 0) + bytes
  let sum = 0
  return freed.map(bytes => (sum += bytes))
}

/**
 * The fewest consecutive snapshots whose deletion brings the file system below `percent`, or else frees
 * most of what can be freed. Of equally long runs it takes the oldest. Undefined if no deletion helps.
 */
export function bestDeletion(
  spans: readonly HeldSpan[],
  count: number,
  { usedBytes, freeBytes }: Pick<Capacity, 'usedBytes' | 'freeBytes'>,
  percent: number,
): HeldSpan | undefined {
  const size = usedBytes + freeBytes
  const least = size * HELPFUL_SHARE
  const all = freedUpTo(spans, count).at(-1) ?? 0
  if (all < least) return undefined
  // The margin keeps the warning from returning with the next write.
  const enough = Math.max(0, usedBytes - (size * percent) / 100) + least
  const wanted = enough <= all ? enough : all * MOST
  let best: HeldSpan | undefined
  for (let first = 0; first < count; first++) {
    const freed = freedUpTo(spans, count, first)
    const last = freed.findIndex(bytes => bytes >= wanted)
    if (last < 0) break
    if (best === undefined || last - first < best.last - best.first)
      best = { first, last, bytes: freed[last] ?? 0 }
  }
  return best
}
