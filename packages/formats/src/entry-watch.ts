/**
 * The ipc call by which a healer learns which entries of a directory clients have changed since it
 * began, so that it need not list the directory again while it holds the lock.
 */

import * as z from 'zod/mini'
import { JsonCall } from './json-call.ts'

/** Names that a brick records for one watch. A further one ends the watch. */
export const WATCHED_NAMES_MAX = 262_144
/** Names in one reply. A shorter reply is the last. */
export const WATCHED_NAMES_PER_REPLY = 512

/**
 * `begin` needs the directory's lock, because a brick records a name before it changes the entry.
 * `take` removes and returns names. It fails with ESTALE if the watch has ended, as on a disconnect.
 */
export const entryWatchCall = new JsonCall(
  'ENTW',
  {
    key: 'request',
    schema: z.object({ action: z.enum(['begin', 'take', 'end']), directory: z.string() }),
  },
  { key: 'names', schema: z.array(z.string()) },
)
