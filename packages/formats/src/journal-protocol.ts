/**
 * The commands by which a consumer on another server reads a brick's journal. They travel as JSON in
 * `ipc` fops, and only a client with the volume's password may send them.
 */

/** The `ipc` op: "JRNL" in ASCII. */
export const IPC_JOURNAL = 0x4a524e4c
export const JOURNAL_REQUEST = 'journal.request'
export const JOURNAL_RESULT = 'journal.result'
/** In the reply to `read`: the records, encoded as on the disk. */
export const JOURNAL_RECORDS = 'journal.records'

/** Where a consumer is in one brick's journal. */
export interface JournalCursor {
  /** The journal's id. Positions mean something only together with it. */
  readonly journal: string
  readonly position: number
  /** Every change before this position is complete, and can be read. */
  readonly limit: number
  /** The consumer's text from its last `advance`. Null after `subscribe`. */
  readonly note: string | null
  /** The time of the record at the cursor, in ms since 1970. Null if there is none. */
  readonly oldest: number | null
}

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
