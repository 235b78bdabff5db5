/** The pool procedure behind `volume heal`. */

import { brickCrawls, healCount } from '@ashlar/contract'
import * as z from 'zod'
import { procedure } from '../../pool/transport/procedure.ts'

/** The daemon queries the bricks, which takes as long as the slowest brick. */
export const HEAL_REPLY_MS_MAX = 60_000

/** A request to the callee's self-heal daemon. The reply has every brick of the volume. */
export const HEAL = procedure('heal', {
  request: z.object({
    volume: z.string(),
    operation: z.enum(['INDEX', 'FULL', 'COUNTS', 'STATISTICS']),
  }),
  reply: z.object({ bricks: z.array(healCount.extend(brickCrawls.shape)) }),
})
