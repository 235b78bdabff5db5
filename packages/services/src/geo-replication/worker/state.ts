/** The progress of a session, which the receiver stores on the secondary's root with each commit. */

import type { CrawlPath } from '@ashlar/core'
import { STATE_BYTES_MAX } from '../protocol.ts'

/** Times are in seconds since 1970. */
export interface SessionState {
  session: string
  /** The id of the primary volume. */
  primary: string
  /** Counts the commits. A cursor that a later commit has advanced reveals a restored secondary. */
  serial: number
  /**
   * A digest of the primary's bricks or the snapshot, and of the secondary's bricks. A brick that has
   * left may have had unread records, or replicated files.
   */
  bricks: string
  /** Every change before this time has been replicated, apart from the failures. */
  syncedAt: number | null
  /** The same without exceptions, less the tolerated difference between clocks. */
  trustedBefore: number
  /** `crawled`: only the objects that renames have hidden from the crawl remain. */
  comparison: { after: CrawlPath | null; crawled: boolean; since: number } | null
  /** `GFID` or `GFID/NAME`. Null if there are too many to store. */
  failures: readonly string[] | null
  checkpoint: { id: string; completedAt: number } | null
  /** A WORM secondary has files that are still to be sealed. Null in a state of release 0.2.0. */
  unsealed: boolean | null
}

export const NEW_STATE: Readonly<SessionState> = {
  session: '',
  primary: '',
  serial: 0,
  bricks: '',
  syncedAt: null,
  trustedBefore: 0,
  comparison: null,
  failures: [],
  checkpoint: null,
  unsealed: null,
}

/** A state that is missing or damaged is that of no session. */
export function decodeState(bytes: Buffer): SessionState {
  try {
    const state = { ...NEW_STATE, ...(JSON.parse(bytes.toString()) as object) }
    const valid =
      [state.serial, state.trustedBefore, state.syncedAt ?? 0].every(Number.isFinite) &&
      [...(state.failures ?? []), ...(state.comparison?.after ?? [])].every(
        each => typeof each === 'string',
      )
    return valid ? state : { ...NEW_STATE }
  } catch {
    return { ...NEW_STATE }
  }
}

/** An ancestor of the crawl's checkpoint is an earlier checkpoint, and is shorter. */
export function encodeState(state: SessionState): Buffer {
  const bytes = Buffer.from(JSON.stringify(state))
  if (bytes.length <= STATE_BYTES_MAX) return bytes
  const { comparison, failures } = state
  if (failures !== null && failures.length > 0) return encodeState({ ...state, failures: null })
  const after = comparison?.after ?? []
  if (comparison === null || after.length === 0) return bytes
  return encodeState({
    ...state,
    comparison: { ...comparison, after: after.slice(0, after.length >> 1) },
  })
}
