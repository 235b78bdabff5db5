/** The pool procedures of alerts. */

import { alertAttempt } from '@ashlar/contract'
import * as z from 'zod'
import { procedure } from '../../pool/transport/procedure.ts'

/** By destination id. */
export const ledgerRecords = z.record(
  z.string(),
  z.object({
    /** By origin: the sequence number of the last event that was delivered or dropped. */
    cursor: z.record(z.string(), z.number()),
    lastAttempt: alertAttempt.nullable(),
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
