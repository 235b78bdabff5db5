/** What md-cache's prefetchers share. */

import { Backoff, type Dict } from '@ashlar/core'
import type { Entry } from '../listing-cache.ts'

/** Size of one readdirp in bytes, as GlusterFS counts them. */
export const PIECE_BYTES = 128 * 1024
/** The pause after a prefetch that went unused. It doubles each time. */
export const BACKOFF_FIRST_MS = 5000
const BACKOFF_MAX_MS = 600_000

export function prefetchBackoff(): Backoff {
  return new Backoff(BACKOFF_FIRST_MS, BACKOFF_MAX_MS)
}

/** An entry with the xattrs that its listing has requested. */
export interface Listed extends Entry {
  readonly dict?: Dict | undefined
  /** How many of md-cache's wanted xattrs were requested. That list only grows at its end. */
  readonly xattrs?: number
}
