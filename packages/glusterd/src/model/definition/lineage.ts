/**
 * Lineage: the ids of a definition's latest commits. A server that is restored from a backup can
 * commit a generation that the pool has used before; the two copies then differ in that generation's id.
 */

import type { Env } from '@ashlar/core'

export interface Lineage {
  /** The generation of the last id. */
  readonly generation: number
  /** Oldest first, `ID_LENGTH` characters each. */
  readonly ids: string
}

const ID_LENGTH = 6
/** A fork is found as long as one side has made fewer changes than this since. */
const COMMITS_MAX = 1000
/** The id of a generation that an earlier release has committed. */
const UNKNOWN = '.'.repeat(ID_LENGTH)

export function lineageId(random: Env['random']): string {
  return random.bytes(ID_LENGTH).toString('base64url').slice(0, ID_LENGTH)
}

export function withCommit(lineage: Lineage | undefined, generation: number, id: string): Lineage {
  const gap = lineage === undefined ? 0 : Math.min(generation - lineage.generation - 1, COMMITS_MAX)
  const earlier = lineage === undefined || gap < 0 ? '' : lineage.ids + UNKNOWN.repeat(gap)
  return { generation, ids: (earlier + id).slice(-COMMITS_MAX * ID_LENGTH) }
}

/** Undefined if it is not known. */
export function commitAt(lineage: Lineage | undefined, generation: number): string | undefined {
  if (lineage === undefined || generation > lineage.generation) return undefined
  const end = lineage.ids.length - (lineage.generation - generation) * ID_LENGTH
  const id = end < ID_LENGTH ? UNKNOWN : lineage.ids.slice(end - ID_LENGTH, end)
  return id === UNKNOWN ? undefined : id
}

/** True if each has a commit that the other lacks, so that neither supersedes the other. */
export function isFork(one: Lineage | undefined, other: Lineage | undefined): boolean {
  const newest = Math.min(one?.generation ?? 0, other?.generation ?? 0)
  for (let generation = newest; generation > Math.max(0, newest - COMMITS_MAX); generation--) {
    const [ours, theirs] = [commitAt(one, generation), commitAt(other, generation)]
    if (ours !== undefined && theirs !== undefined) return ours !== theirs
  }
  return false
}
