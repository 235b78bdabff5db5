/** The pool procedures of alerts. */

import { alertAttempt } from '@ashlar/contract'
import * as z from 'zod'
import { procedure } from '../../pool/transport/procedure.ts'
import { eventId } from '../events/journal-file.ts'

/** By destination id. */
export const ledgerRecords = z.record(
  z.string(),
  z.object({
    /**
     * By origin: the sequence number of the last event that was delivered or dropped. The key
     * `ORIGIN RECIPIENT` is for a recipient that is ahead of a deferred one.
     */
    cursor: z.record(z.string(), z.number()),
    /** The ids of the latest events that were dropped as false. Their ends are dropped too. */
    withheld: z.array(eventId).default([]),
    lastAttempt: alertAttempt.nullable(),
    /** The last failure of a server without a majority, which may have been cut off from the receiver too. */
    minorityFailure: alertAttempt.nullable().default(null),
  }),
)
export type LedgerRecords = z.infer<typeof ledgerRecords>

/** Each side merges the other's records into its own. */
export const EXCHANGE_LEDGER = procedure('exchangeAlertLedger', {
  request: ledgerRecords,
  reply: ledgerRecords,
})

export const TEST_DESTINATION = procedure('testAlertDestination', {
  request: z.object({ id: z.string() }),
  reply: z.object({ failure: z.string().nullable() }),
})
