/** The pool procedures behind the history of throughput. */

import { HISTORY_SECONDS_MAX } from '@ashlar/contract'
import * as z from 'zod'
import { procedure } from '../../pool/transport/procedure.ts'

const slots = {
  firstSlot: z.number().int().min(0),
  count: z.number().int().min(0).max(HISTORY_SECONDS_MAX),
}
const columns = z.array(z.array(z.number().nullable()))

/** The rates of the callee's bricks: bytes read, bytes written and fops per second. */
export const RATE_HISTORY = procedure('rateHistory', {
  request: z.object({
    /** A volume's id, or POOL. */
    key: z.string(),
    ...slots,
  }),
  reply: z.object({ rates: columns }),
})

/** The same for the pool and all volumes, by key. Unlike RATE_HISTORY, it does not keep sampling on. */
export const ALL_RATES = procedure('allRates', {
  request: z.object(slots),
  reply: z.object({ rates: z.record(z.string(), columns) }),
})
