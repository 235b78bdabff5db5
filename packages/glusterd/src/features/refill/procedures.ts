/** The pool procedures behind the progress of refills. */

import { refillProgress } from '@ashlar/contract'
import * as z from 'zod'
import { procedure } from '../../pool/transport/procedure.ts'

const brickOf = z.object({ volume: z.string(), path: z.string() })

/** What a brick of the callee holds, for the refill `id`. Null until that is known. */
export const REFILL_CENSUS = procedure('refill-census', {
  request: brickOf.extend({ id: z.string() }),
  reply: z.object({ totals: z.object({ files: z.number(), bytes: z.number() }).nullable() }),
})

const refillReport = brickOf.extend({ progress: refillProgress, hasEnded: z.boolean() })
export type RefillReport = z.infer<typeof refillReport>

/** The refills of the callee's bricks, including those that have ended since its glusterd started. */
export const REFILLS = procedure('refills', {
  request: z.object({}),
  reply: z.object({ refills: z.array(refillReport) }),
})
