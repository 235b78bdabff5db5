/** The pool procedure behind the history of throughput. */

import { HISTORY_SECONDS_MAX } from '@ashlar/contract'
import { z } from 'zod'

export const METRIC_PROCEDURES = {
  /** The rates of the callee's bricks: bytes read, bytes written and fops per second. */
  rateHistory: {
    open: false,
    request: z.object({
      /** A volume's id, or POOL. */
      key: z.string(),
      firstSlot: z.number().int().min(0),
      count: z.number().int().min(0).max(HISTORY_SECONDS_MAX),
    }),
    reply: z.object({ rates: z.array(z.array(z.number().nullable())) }),
  },
} as const

export type MetricProcedure = keyof typeof METRIC_PROCEDURES
