/** What a check process is given, and what it reports and saves. */

import type { Finding } from '@ashlar/xlators'

export interface CheckJob {
  readonly repair: boolean
  /** This server's sets, by their position in the volume. A brick without redundancy is a set. */
  readonly sets: readonly number[]
  /** Consecutive sets that form one stripe; 1 without striping. */
  readonly stripeWidth: number
}

export interface CheckCounts {
  scanned: number
  bytes: number
  /** Objects that differ, but have a pending changelog. */
  pending: number
  repaired: number
  /** Findings that are not repaired. */
  open: number
}

export interface CheckCheckpoint {
  /** The sets that are finished, and the last finished gfid of the next one. */
  readonly sets: number
  readonly after: string | null
  readonly counts: CheckCounts
  readonly seconds: number
  readonly findings: readonly Finding[]
}
