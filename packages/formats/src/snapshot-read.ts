/** The ipc call by which a server reads a snapshot from the other bricks of a set, to heal its own. */

import * as z from 'zod/mini'
import { commandResult, JsonCall } from './json-call.ts'

const request = z.object({
  /**
   * `describe`: attributes. `list`: a page of entries. `read`: a chunk of data. `log`: a page of
   * undo records. `absolve`: removes the blame of `brick`, whose tree is being rebuilt.
   */
  action: z.enum(['describe', 'list', 'read', 'log', 'absolve']),
  snapshot: z.guid(),
  gfid: z.guid(),
  /** In entries, bytes or records. */
  offset: z.optional(z.int().check(z.nonnegative())),
  /** For `read`: the checksum of the chunk that the caller has. */
  unless: z.optional(z.string()),
  brick: z.optional(z.string()),
})
export type SnapshotRead = z.infer<typeof request>

export const snapshotReadCall = new JsonCall(
  'SNAP',
  { key: 'snapshot.request', schema: request },
  { key: 'snapshot.result', schema: commandResult },
)
export const SNAPSHOT_DATA_KEY = 'snapshot.data'
