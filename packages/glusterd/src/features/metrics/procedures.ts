/** The pool procedure behind the history of throughput. */

import { HISTORY_SECONDS_MAX } from '@ashlar/contract'
import { z } from 'zod'
import { procedure } from '../../pool/transport/procedure.ts'

/** The rates of the callee's bricks: bytes read, bytes written and fops per second. */
export const RATE_HISTORY = procedure('rateHistory', {
  request: z.object({
    /** A volume's id, or POOL. */
    key: z.string(),
    firstSlot: z.number().int().min(0),
    count: z.number().int().min(0).max(HISTORY_SECONDS_MAX),
  }),
  reply: z.object({ rates: z.array(z.array(z.number().nullable())) }),
})
