/**
 * Limits the file content returned with lookups. It is optional for the client, so it is omitted
 * when replies are queued up or a compound requests too much. This bounds the brick's memory, as
 * `ReadBudget` does for reads.
 */

import type { Dict } from '@ashlar/core'
import { LOOKUP_CONTENT } from '@ashlar/formats'

/** Limit for all lookups of one compound. */
export const COMPOUND_CONTENT_BYTES = 1024 * 1024
/** With more unsent output than this, no content is added. */
const QUEUED_BYTES_MAX = 4 * 1024 * 1024

/** Returns a lookup's xdata with its content request capped at `bytes`. */
export function withContentUpTo(xdata: Dict | undefined, bytes: number): Dict | undefined {
  const asked = xdata?.getNumber(LOOKUP_CONTENT)
  if (xdata === undefined || asked === undefined || asked <= bytes) return xdata
  const limited = xdata.clone()
  if (bytes > 0) limited.setUint(LOOKUP_CONTENT, bytes)
  else limited.delete(LOOKUP_CONTENT)
  return limited
}

/** The content limit for a connection with `queued` unsent bytes. */
export function contentLeft(queued: number): number {
  return queued > QUEUED_BYTES_MAX ? 0 : Number.POSITIVE_INFINITY
}

/** Bytes of content in a reply. */
export function contentIn(xdata: Dict | undefined): number {
  return xdata?.getBytes(LOOKUP_CONTENT)?.length ?? 0
}
