/**
 * The commands by which a consumer on another server reads a brick's journal. They travel as JSON in
 * `ipc` fops, and only a client with the volume's password may send them.
 */

import * as z from 'zod/mini'
import { JsonCall } from './json-call.ts'

const NOTE_LENGTH_MAX = 1024

const request = z.object({
  name: z.string(),
  /** A remote consumer is named `KIND:ID`, which keeps it from the cursors of the brick's own. */
  consumer: z.string().check(z.regex(/^[a-z-]{1,32}:.{1,255}$/s)),
  journal: z.optional(z.string()),
  position: z.optional(z.int()),
  limit: z.optional(z.int()),
  note: z.optional(z.string().check(z.maxLength(NOTE_LENGTH_MAX))),
})
export type JournalRequest = z.infer<typeof request>

/** In the reply to `read`: the records, encoded as on the disk. */
export const JOURNAL_RECORDS = 'journal.records'

/** Where a consumer is in one brick's journal. */
const cursor = z.object({
  /** The journal's id. Positions mean something only together with it. */
  journal: z.string(),
  position: z.int(),
  /** Every change before this position is complete, and can be read. */
  limit: z.int(),
  /** The consumer's text from its last `advance`. Null after `subscribe`. */
  note: z.nullable(z.string()),
  /** The time of the record at the cursor, in ms since 1970. Null if there is none. */
  oldest: z.nullable(z.number()),
})
export type JournalCursor = Readonly<z.infer<typeof cursor>>

const result = z.union([cursor, z.object({ next: z.int() }), z.string(), z.literal([true, null])])
export type JournalResult = z.infer<typeof result>

export const journalCall = new JsonCall(
  'JRNL',
  { key: 'journal.request', schema: request },
  { key: 'journal.result', schema: result },
)

type OfConsumer = { readonly consumer: string }
type At = OfConsumer & { readonly journal: string; readonly position: number }

/** Arguments and result of each command. A null result means that the consumer has no such cursor. */
export interface JournalCommands {
  cursor: [OfConsumer, JournalCursor | null]
  /** Sets the cursor to the present. */
  subscribe: [OfConsumer, JournalCursor | null]
  unsubscribe: [OfConsumer, true]
  /** Changes when the brick's directory is filled from scratch; empty if it has none. Needs no cursor. */
  incarnation: [OfConsumer, string]
  /** Returns some of the records from `position` to `limit`. The cursor does not move. */
  read: [At & { readonly limit: number }, { readonly next: number } | null]
  /** Frees the records before `position`. */
  advance: [At & { readonly note: string }, true | null]
}
