/** Combines the attributes of a file's pieces into those of the file. */

import { assert, type ChangeReply, type Iatt, isPostdated } from '@ashlar/core'
import { impliedSize } from './geometry.ts'
import type { Pieces } from './stripe-set.ts'

const S_ISVTX = 0o1000

/** `stats` is by piece index. Owner, mode and link count are those of the first child. */
export function mergeStats(pieces: Pieces, stats: readonly Iatt[]): Iatt {
  assert(stats.length === pieces.count, 'the size of a striped file needs that of every piece')
  const merged = (stats[pieces.primary] as Iatt).clone()
  merged.size = Math.max(...stats.map((stat, index) => impliedSize(pieces, index, stat.size)))
  merged.blocks = stats.reduce((sum, stat) => sum + stat.blocks, 0)
  // A write updates only the pieces that it touches. A future mtime from utimes stays on the
  // others, and must not hide that write.
  const written = stats.filter(stat => !isPostdated(stat))
  takeLatest(merged, written.length > 0 ? written : stats, 'mtime')
  takeLatest(merged, stats, 'ctime')
  takeLatest(merged, stats, 'atime')
  return merged
}

function takeLatest(into: Iatt, stats: readonly Iatt[], time: 'atime' | 'mtime' | 'ctime'): void {
  const nsec = `${time}Nsec` as const
  const latest = stats.reduce((a, b) => ((b[time] - a[time] || b[nsec] - a[nsec]) > 0 ? b : a))
  into[time] = latest[time]
  into[nsec] = latest[nsec]
}

export function mergeChanges(pieces: Pieces, replies: readonly ChangeReply[]): ChangeReply {
  const before = replies.map(reply => reply.prestat)
  const after = replies.map(reply => reply.poststat)
  return {
    ok: true,
    prestat: mergeStats(pieces, before),
    poststat: mergeStats(pieces, after),
    xdata: replies[pieces.primary]?.xdata,
  }
}

/**
 * Rebalance sets the sticky bit on a file that it migrates. Distribute must see that in the reply
 * to a read or write, so the attributes of such a file are always collected.
 */
export function hasMigrationMark(stat: Iatt | undefined): boolean {
  return stat !== undefined && (stat.mode & S_ISVTX) !== 0
}
