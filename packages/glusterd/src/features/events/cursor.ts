/**
 * Event ids and cursors. An id is `ORIGIN-SEQUENCE`: a hash of the recording server's UUID, and a
 * number that only grows on that server. A cursor lists the id of the last event read from each
 * origin, so it is valid on every server, in whatever order events have arrived there.
 */

import { createHash } from 'node:crypto'
import { ManagementError } from '@ashlar/contract'

export interface EventId {
  readonly origin: string
  readonly sequence: number
}

/** The last sequence number read, by origin. */
export type Cursor = Map<string, number>

/** Reads from the oldest stored event, without reporting the evicted ones as missed. */
export const START = 'start'
/** The cursor of a pool that has had no event. */
const EMPTY = '0'
export const ID_PATTERN = /^([0-9a-f]{10})-([0-9a-z]{1,10})$/

export function originOf(serverId: string): string {
  return createHash('sha256').update(serverId).digest('hex').slice(0, 10)
}

export function idText({ origin, sequence }: EventId): string {
  return `${origin}-${sequence.toString(36)}`
}

/** Throws REQUEST_INVALID. */
export function parseId(text: string): EventId {
  const [, origin, digits] = ID_PATTERN.exec(text) ?? []
  if (origin !== undefined && digits !== undefined) {
    return { origin, sequence: Number.parseInt(digits, 36) }
  }
  throw new ManagementError(
    'REQUEST_INVALID',
    `The cursor is malformed. Pass the cursor of an earlier reply, or '${START}'.`,
  )
}

export function cursorText(cursor: Cursor): string {
  const ids = [...cursor].map(([origin, sequence]) => idText({ origin, sequence }))
  return ids.length === 0 ? EMPTY : ids.sort().join('.')
}

/** Throws REQUEST_INVALID. */
export function parseCursor(text: string): Cursor {
  const ids = text === EMPTY ? [] : text.split('.').map(parseId)
  return new Map(ids.map(({ origin, sequence }) => [origin, sequence]))
}
