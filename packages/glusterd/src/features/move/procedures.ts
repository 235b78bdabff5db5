/** The pool procedure behind brick moves. */

import * as z from 'zod'
import { positionSchema } from '../../model/definition/epoch.ts'
import { procedure } from '../../pool/transport/procedure.ts'

/** A step of `replace-brick commit`: seal the source brick, or restart the destination brick. */
export const MOVE_STEP = procedure('moveStep', {
  request: z.object({
    position: positionSchema,
    volume: z.string(),
    job: z.string(),
    operation: z.string(),
    step: z.enum(['seal', 'restart']),
  }),
  reply: z.object({}),
})
